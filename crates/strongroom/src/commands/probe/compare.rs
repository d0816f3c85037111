//! `strongroom probe compare`: lists the probe's questions that two devices or profiles answer differently.
//!
//! A *question* is one experiment that the probe performs on a device, and its *answer* is the result, such
//! as a return code or a default value. Questions are grouped by [`Subject`], such as "sign ECDSA".

use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_text::format::pluralize;
use strongroom_twin::{Answer, Answers, Difference, DifferenceKind, Subject, compare};

use crate::args::ProfileArg;
use crate::config::twin;
use crate::error::CliError;
use crate::output::{Output, Text, paragraph};

/// The maximum number of lines about calls that only the first device rejects. `--all` lifts this limit and
/// the next two.
const MAX_REJECTION_LINES: usize = 50;
/// The maximum number of lines for each of the other kinds of difference.
const MAX_OTHER_LINES: usize = 10;
/// The number of subjects or questions after which a list within a line is shortened.
const MAX_NAMES: usize = 4;

/// Compares two devices, each represented by a built-in profile or by a twin file (the saved answers of a
/// probe). With `shows_all`, the text isn't shortened. The JSON is always complete.
pub(super) fn run(first: &ProfileArg, second: &ProfileArg, shows_all: bool) -> Result<Output, CliError> {
    // Load both files before propagating an error, so that an error in the first doesn't suppress the
    // warnings about the second.
    let [first_answers, second_answers] = [first, second].map(load_answers);
    let comparison = compare(&first_answers?, &second_answers?);
    let differences = &comparison.differences;

    let mut text = paragraph(format!(
        "{first} and {second} differ in {} of {}.",
        differences.len(),
        pluralize(comparison.compared, "result")
    ));
    for same_kind in differences.chunk_by(|a, b| a.kind == b.kind) {
        let heading = match same_kind[0].kind {
            DifferenceKind::OnlyFirstRejects => format!("Only {first} rejects"),
            DifferenceKind::OnlySecondRejects => format!("Only {second} rejects"),
            DifferenceKind::Values => format!("Defaults and values, as {first} / {second}"),
            DifferenceKind::Codes => format!("Return codes, as {first} / {second}"),
        };
        text = text.blank_line().paragraph(format!("{heading} ({}):", same_kind.len()));
        text = add_differences(text, same_kind, shows_all);
    }

    let differences: Vec<Value> = differences.iter().map(difference_json).collect();
    Ok(text.with_json(json!({ "compared": comparison.compared, "differences": differences })))
}

fn load_answers(device: &ProfileArg) -> Result<Answers, CliError> {
    match device {
        ProfileArg::BuiltIn(profile) => Ok(Answers::of_profile(*profile)),
        ProfileArg::Twin(path) => {
            let weak_defaults = false;
            let twin = twin::load(path, weak_defaults)?;
            twin::warn_of_ineffective_rules(path, &twin);
            Ok(twin.answers().clone())
        }
    }
}

fn difference_json(Difference { kind, subject, question, answers: [first, second] }: &Difference) -> Value {
    json!({
        "kind": kind.to_string(),
        "subject": subject.to_string(),
        "question": question.to_string(),
        "first": first.to_string(),
        "second": second.to_string(),
    })
}

/// Appends differences of one kind. Questions that differ in the same way for the same subjects share a line.
fn add_differences(mut text: Text, differences: &[Difference], shows_all: bool) -> Text {
    let (max_lines, max_names) = match differences[0].kind {
        _ if shows_all => (usize::MAX, usize::MAX),
        DifferenceKind::OnlyFirstRejects => (MAX_REJECTION_LINES, MAX_NAMES),
        _ => (MAX_OTHER_LINES, MAX_NAMES),
    };

    let mut differences: Vec<_> = differences.iter().collect();
    differences.sort_by_key(|difference| rank(difference));

    // First collect, for each question, the subjects that have the same outcome. Then merge the questions
    // that have the same outcome and subjects into one line.
    let by_question = group_in_order(differences.into_iter().map(|difference| {
        let key = (rank(difference), outcome(difference), difference.question.to_string());
        (key, difference.subject.to_string())
    }));
    let lines = group_in_order(
        by_question.into_iter().map(|((_, outcome, question), subjects)| ((outcome, subjects), question)),
    );

    for ((outcome, subjects), questions) in lines.iter().take(max_lines) {
        let subjects = shortened_list(subjects, max_names);
        let questions = shortened_list(questions, max_names);
        text = text.wrapped_fields([("-", format!("{subjects}: {questions} ({outcome})"))]);
    }

    match lines.len().saturating_sub(max_lines) {
        0 => text,
        omitted => text.detail(format!("--all shows {omitted} more.")),
    }
}

/// Joins names with commas, and replaces those after `max_names` with their number. A single extra name is
/// printed, because "and 1 more" would hardly be shorter.
fn shortened_list(names: &[String], max_names: usize) -> String {
    match names.split_at_checked(max_names) {
        Some((listed, rest)) if rest.len() > 1 => format!("{} and {} more", listed.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Returns the sort key of a difference. The differences that break the most applications have the lowest
/// rank, so they are listed first.
fn rank(difference: &Difference) -> u8 {
    match (difference.subject, &difference.answers) {
        // Both devices have the mechanism, and only its details differ. This arm must precede the next one.
        (Subject::Mechanisms, [Answer::Mechanism(_), Answer::Mechanism(_)]) => 6,
        (Subject::Token | Subject::Mechanisms | Subject::Function(_), _) => 0,
        (Subject::Default(..), [Answer::Bool(_), Answer::Bool(_)]) | (Subject::Size(..), _) => 1,
        (Subject::Template(..) | Subject::Together(..), _) => 2,
        (Subject::Use(..), _) => 3,
        (Subject::Default(..) | Subject::Secret(..), _) => 4,
        (Subject::Set(_) | Subject::Copy(_), _) => 5,
    }
}

/// Formats a difference's outcome: the error if only one device rejects the call, or else both answers.
fn outcome(Difference { kind, answers: [first, second], .. }: &Difference) -> String {
    match kind {
        DifferenceKind::OnlyFirstRejects => first.to_string(),
        DifferenceKind::OnlySecondRejects => second.to_string(),
        DifferenceKind::Values | DifferenceKind::Codes => format!("{first} / {second}"),
    }
}

/// Groups values by their keys. The groups are in the order in which their keys first appear.
fn group_in_order<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups = BTreeMap::new();
    for (index, (key, value)) in pairs.enumerate() {
        let (_, values) = groups.entry(key).or_insert((index, Vec::new()));
        values.push(value);
    }

    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, (first_index, _))| *first_index);
    groups.into_iter().map(|(key, (_, values))| (key, values)).collect()
}
