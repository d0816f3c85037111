//! Finds the questions that two devices answer differently, by comparing their twin files.

use std::collections::BTreeSet;

use strongroom_model::Profile;

use crate::names::named;
use crate::{Answer, Answers, Keyword, Question, Subject};

/// The result of [`compare`].
#[derive(Debug, Default)]
pub struct Comparison {
    /// The number of questions that both devices answer.
    pub compared: usize,
    /// The differences, sorted by their kind.
    pub differences: Vec<Difference>,
}

/// A question that the two devices answer differently.
#[derive(Debug)]
pub struct Difference {
    /// How the answers differ.
    pub kind: DifferenceKind,
    /// The table that contains the question.
    pub subject: Subject,
    /// The question that both devices were asked.
    pub question: Question,
    /// The answers of the first and the second device.
    pub answers: [Answer; 2],
}

named! {
    /// The ways in which two answers can differ, with the most important first.
    DifferenceKind {
        OnlyFirstRejects = "only-first-refuses",
        OnlySecondRejects = "only-second-refuses",
        Values = "values",
        Codes = "codes",
    }
}

impl DifferenceKind {
    /// Returns how two answers differ, or `None` if they're equivalent.
    fn between(first: &Answer, second: &Answer) -> Option<Self> {
        match (first.code(), second.code()) {
            (Some(_), None) => Some(Self::OnlyFirstRejects),
            (None, Some(_)) => Some(Self::OnlySecondRejects),
            (None, None) if first != second => Some(Self::Values),
            (Some(first_code), Some(second_code)) if first_code != second_code => Some(Self::Codes),
            _ => None,
        }
    }
}

/// Compares the answers of two devices.
///
/// A file can omit a question that the other file answers:
///
/// - If the file is handwritten, the answer of the `standard` profile applies, as it does in the file's twin.
/// - If the probe wrote the file, it couldn't ask the question, so the question isn't compared.
///
/// A handwritten rejection is compared even if the other side has no answer, because the twin of the
/// handwritten file does reject the call. The other side's answer to `plain` then stands in.
pub fn compare(first: &Answers, second: &Answers) -> Comparison {
    let standard = Answers::of_profile(Profile::Standard);
    let questions: BTreeSet<_> =
        first.iter().chain(second.iter()).map(|(subject, question, _)| (subject, question)).collect();

    let mut comparison = Comparison::default();
    for (subject, question) in questions {
        let Some(answers) = comparable_answers([first, second], &standard, subject, question) else {
            continue;
        };

        comparison.compared += 1;
        if let Some(kind) = DifferenceKind::between(&answers[0], &answers[1]) {
            comparison.differences.push(Difference { kind, subject, question, answers });
        }
    }

    comparison.differences.sort_by_key(|difference| difference.kind);
    comparison
}

/// Returns the answers of both files to a question, or `None` if the question can't be compared.
fn comparable_answers(
    [first, second]: [&Answers; 2],
    standard: &Answers,
    subject: Subject,
    question: Question,
) -> Option<[Answer; 2]> {
    let answers = [first, second].map(|file| match stated_answer(file, subject, question) {
        None if !file.is_probed() => stated_answer(standard, subject, question),
        answer => answer,
    });

    match answers {
        [Some(first_answer), Some(second_answer)] => Some([first_answer, second_answer]),
        [Some(answer), None] if has_handwritten_rejection(first, subject, question) => {
            Some([answer, plain_answer(second, subject)])
        }
        [None, Some(answer)] if has_handwritten_rejection(second, subject, question) => {
            Some([plain_answer(first, subject), answer])
        }
        _ => None,
    }
}

/// Returns a file's answer to a question, or `None` if the file omits the question.
fn stated_answer(file: &Answers, subject: Subject, question: Question) -> Option<Answer> {
    match subject {
        // The probe writes these two flags only if they're true, so a missing flag is false.
        Subject::Token if matches!(question, Question::Keyword(Keyword::Removable | Keyword::PinPad)) => {
            Some(file.get(subject, question).cloned().unwrap_or(Answer::Bool(false)))
        }
        Subject::Token | Subject::Mechanisms => file.effective(subject, question).cloned(),
        _ => file.get(subject, question).cloned(),
    }
}

fn has_handwritten_rejection(file: &Answers, subject: Subject, question: Question) -> bool {
    !file.is_probed() && file.rejects(subject, question)
}

/// Returns a device's answer to `plain`, the simplest call of a subject. If the file has none, the call is
/// assumed to work.
fn plain_answer(file: &Answers, subject: Subject) -> Answer {
    file.get(subject, Question::PLAIN).cloned().unwrap_or(Answer::Ok)
}
