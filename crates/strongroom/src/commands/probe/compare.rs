//! `strongroom probe compare`.

use std::collections::BTreeMap;

use serde_json::json;
use strongroom_explore::report::count;
use strongroom_twin::{Answer, Answers, Difference, DifferenceKind, Subject, compare};

use crate::args::ProfileArg;
use crate::config::twin;
use crate::error::CliError;
use crate::output::{Output, Text, paragraph};

/// Without `--all`, the most groups of each kind, and the most names in a list.
const MAX_REFUSALS: usize = 50;
const MAX_OTHERS: usize = 10;
const MAX_NAMES: usize = 4;

pub(super) fn run(devices: [&ProfileArg; 2], shows_all: bool) -> Result<Output, CliError> {
    let [first, second] = devices.map(|device| match device {
        ProfileArg::BuiltIn(profile) => Ok(Answers::of_profile(*profile)),
        ProfileArg::Twin(path) => twin::load(path, false)
            .inspect(|twin| twin::warn_of_ineffective_rules(path, twin))
            .map(|twin| twin.answers().clone()),
    });
    let comparison = compare(&first?, &second?);
    let [one, other] = devices;
    let differences = &comparison.differences;
    let mut text = paragraph(format!(
        "{one} and {other} differ in {} of {}.",
        differences.len(),
        count(comparison.compared, "answer")
    ));
    for alike in differences.chunk_by(|one, next| one.kind == next.kind) {
        let heading = match alike[0].kind {
            DifferenceKind::OnlyFirstRefuses => format!("Only {one} refuses"),
            DifferenceKind::OnlySecondRefuses => format!("Only {other} refuses"),
            DifferenceKind::Values => format!("Defaults and values, as {one} / {other}"),
            DifferenceKind::Codes => format!("Return codes, as {one} / {other}"),
        };
        text =
            section(text.blank_line().paragraph(format!("{heading} ({}):", alike.len())), alike, shows_all);
    }
    let differences =
        differences.iter().map(|Difference { kind, subject, question, answers: [first, second] }| {
            json!({
                "kind": kind.to_string(),
                "subject": subject.to_string(),
                "question": question.to_string(),
                "first": first.to_string(),
                "second": second.to_string(),
            })
        });
    Ok(text.with_json(
        json!({ "compared": comparison.compared, "differences": differences.collect::<Vec<_>>() }),
    ))
}

/// Adds a line for the questions that differ in the same way for the same subjects.
fn section(mut text: Text, differences: &[Difference], shows_all: bool) -> Text {
    let (max_groups, max_names) = match differences[0].kind {
        _ if shows_all => (usize::MAX, usize::MAX),
        DifferenceKind::OnlyFirstRefuses => (MAX_REFUSALS, MAX_NAMES),
        _ => (MAX_OTHERS, MAX_NAMES),
    };
    let mut differences: Vec<_> = differences.iter().collect();
    differences.sort_by_key(|difference| rank(difference));
    let by_question = grouped(
        differences
            .into_iter()
            .map(|one| ((rank(one), outcome(one), one.question.to_string()), one.subject.to_string())),
    );
    let groups = grouped(
        by_question.into_iter().map(|((_, outcome, question), subjects)| ((outcome, subjects), question)),
    );

    let list = |names: &[String]| match names.split_at_checked(max_names) {
        Some((shown, rest)) if rest.len() > 1 => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    };
    for ((outcome, subjects), questions) in groups.iter().take(max_groups) {
        text = text.wrapped_fields([("-", format!("{}: {} ({outcome})", list(subjects), list(questions)))]);
    }
    match groups.len().saturating_sub(max_groups) {
        0 => text,
        rest => text.detail(format!("--all shows {rest} more.")),
    }
}

/// Puts first what stops most applications.
fn rank(difference: &Difference) -> u8 {
    match (difference.subject, &difference.answers) {
        (Subject::Mechanisms, [Answer::Mechanism(_), Answer::Mechanism(_)]) => 6,
        (Subject::Token | Subject::Mechanisms | Subject::Function(_), _) => 0,
        (Subject::Default(..), [Answer::Bool(_), Answer::Bool(_)]) | (Subject::Size(..), _) => 1,
        (Subject::Template(..) | Subject::Together(..), _) => 2,
        (Subject::Use(..), _) => 3,
        (Subject::Default(..) | Subject::Secret(..), _) => 4,
        (Subject::Set(_) | Subject::Copy(_), _) => 5,
    }
}

fn outcome(Difference { kind, answers: [first, second], .. }: &Difference) -> String {
    match kind {
        DifferenceKind::OnlyFirstRefuses => first.to_string(),
        DifferenceKind::OnlySecondRefuses => second.to_string(),
        DifferenceKind::Values | DifferenceKind::Codes => format!("{first} / {second}"),
    }
}

/// Collects the values of equal keys, in the order of their first appearance.
fn grouped<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups = BTreeMap::new();
    for (at, (key, value)) in pairs.enumerate() {
        groups.entry(key).or_insert((at, Vec::new())).1.push(value);
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, (at, _))| *at);
    groups.into_iter().map(|(key, (_, values))| (key, values)).collect()
}
