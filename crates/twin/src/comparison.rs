//! Finds the questions that two devices answer differently.

use std::collections::BTreeSet;

use strongroom_model::Profile;

use crate::names::named;
use crate::{Answer, Answers, Question, Subject, Word};

/// The result of [`compare`].
#[derive(Debug, Default)]
pub struct Comparison {
    /// The number of questions that both devices answer.
    pub compared: usize,
    /// The differences, sorted by their kind.
    pub differences: Vec<Difference>,
}

/// A question with two answers.
#[derive(Debug)]
pub struct Difference {
    /// How they differ.
    pub kind: DifferenceKind,
    /// The question's subject.
    pub subject: Subject,
    /// The question.
    pub question: Question,
    /// The answers of the first and the second device.
    pub answers: [Answer; 2],
}

named! {
    /// The ways in which answers differ, the most important first.
    DifferenceKind {
        OnlyFirstRefuses = "only-first-refuses", OnlySecondRefuses = "only-second-refuses", Values = "values", Codes = "codes",
    }
}

/// Compares two devices. Where a handwritten file is silent, it has the answers of `standard`, as its twin
/// does. Where a probed file is silent, the question couldn't be asked, and isn't compared, unless the other
/// file refuses it by hand: the probe has no such question, but that twin refuses the call.
pub fn compare(first: &Answers, second: &Answers) -> Comparison {
    let standard = Answers::of_profile(Profile::Standard);
    let questions: BTreeSet<_> =
        first.iter().chain(second.iter()).map(|(subject, question, _)| (subject, question)).collect();

    let mut comparison = Comparison::default();
    for (subject, question) in questions {
        let answers = [first, second].map(|file| match stated_answer(file, subject, question) {
            None if !file.is_probed() => stated_answer(&standard, subject, question),
            answer => answer,
        });
        let is_handwritten_refusal = |file: &Answers| !file.is_probed() && file.refuses(subject, question);
        let [one, other] = match answers {
            [Some(one), Some(other)] => [one, other],
            [Some(one), None] if is_handwritten_refusal(first) => [one, in_general(second, subject)],
            [None, Some(other)] if is_handwritten_refusal(second) => [in_general(first, subject), other],
            _ => continue,
        };

        comparison.compared += 1;
        let kind = match (one.code(), other.code()) {
            (Some(_), None) => DifferenceKind::OnlyFirstRefuses,
            (None, Some(_)) => DifferenceKind::OnlySecondRefuses,
            (None, None) if one != other => DifferenceKind::Values,
            (one, other) if one != other => DifferenceKind::Codes,
            _ => continue,
        };
        comparison.differences.push(Difference { kind, subject, question, answers: [one, other] });
    }

    comparison.differences.sort_by_key(|difference| difference.kind);
    comparison
}

/// Returns the answer that a file gives to a question, or `None` if the file is silent.
fn stated_answer(file: &Answers, subject: Subject, question: Question) -> Option<Answer> {
    match subject {
        // The probe writes these facts only if they're true.
        Subject::Token if matches!(question, Question::Word(Word::Removable | Word::PinPad)) => {
            Some(file.get(subject, question).cloned().unwrap_or(Answer::Bool(false)))
        }
        Subject::Token | Subject::Mechanisms => file.effective(subject, question).cloned(),
        _ => file.get(subject, question).cloned(),
    }
}

/// Returns a device's answer to a subject's simplest call.
fn in_general(file: &Answers, subject: Subject) -> Answer {
    file.get(subject, Question::PLAIN).cloned().unwrap_or(Answer::Ok)
}
