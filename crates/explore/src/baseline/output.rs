//! Compares standard output.
//!
//! Only lines that are missing or changed count. A correct program adds lines when it tries again, and threads print in any order.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::{Difference, keep_common, tally};
use crate::Ended;

/// The longest line in a report, in characters.
const SHOWN: usize = 60;
/// The most missing lines that are looked for inside other lines.
const SEARCHED: usize = 20;

/// Durations and times of day. They can agree in two runs by chance, and a fault changes them.
static TIMES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"\d+([.,:]\d+)+\s*(ns|us|µs|ms|s)?\b|\d+\s*(ns|us|µs|ms|s|sec|secs|seconds?|min)\b")
});
/// Short numbers, such as counts of attempts and handles.
static COUNTS: LazyLock<Regex> = LazyLock::new(|| pattern(r"\b(0x[0-9a-fA-F]{1,16}|\d{1,20})\b"));
/// Words that can be random: those with a digit, hexadecimal, and Base64.
static RANDOM: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"[\w+/=-]*\d[\w+/=-]*|[\w+/=-]{20,}|\b[a-fA-F]{2,}\b"));
/// Several of them in a row, whose number can vary.
static SERIES: LazyLock<Regex> = LazyLock::new(|| pattern(r"#([\s:,.]*#)+"));

/// How exactly a run must repeat the baseline's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// Only times can differ.
    Exact,
    /// Short numbers can differ, too, and a line can be longer. A program that has tried again may say so in this way.
    Tolerant,
}

/// The lines that all baselines print.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedOutput {
    /// The lines of the first baseline.
    first: Vec<String>,
    /// The lines that all have, without times.
    same: BTreeMap<String, usize>,
    /// The lines that all have if random words don't count. They include those of `same`.
    similar: BTreeMap<String, usize>,
    varies: bool,
    is_cut: bool,
    can_be_empty: bool,
}

impl ExpectedOutput {
    pub(super) fn new(ended: &Ended) -> Self {
        Self {
            first: lines(ended).map(str::to_owned).collect(),
            same: tally(lines(ended).map(without_times)),
            similar: tally(lines(ended).map(without_random)),
            varies: false,
            is_cut: ended.is_cut,
            can_be_empty: lines(ended).next().is_none(),
        }
    }

    pub(super) fn add(&mut self, ended: &Ended) {
        let other = Self::new(ended);
        self.varies |= other.same != self.same;
        self.is_cut |= other.is_cut;
        self.can_be_empty |= other.can_be_empty;
        keep_common(&mut self.same, &other.same);
        keep_common(&mut self.similar, &other.similar);
    }

    /// Returns what the report must say if a part of the output isn't compared.
    pub(super) fn note(&self) -> Option<&'static str> {
        if self.is_cut {
            return Some(
                "The command prints more than 1 MiB. Only the beginning and the end are kept, and they aren't compared. Let \
                 --check examine the result.",
            );
        }
        (self.similar.values().sum::<usize>() < self.first.len()).then_some(
            "Some lines of the output differ from run to run, so they aren't compared. Let --check examine the result.",
        )
    }

    /// Returns the first line that a run lacks.
    pub(crate) fn compare(&self, ended: &Ended, strictness: Strictness) -> Option<Difference> {
        let printed: Vec<&str> = lines(ended).collect();
        if printed.is_empty() && !self.can_be_empty {
            return Some(Difference::new("it printed nothing".to_owned(), "lines are missing"));
        }
        if self.is_cut || ended.is_cut {
            return None;
        }
        let exact = |line: &str| match strictness {
            Strictness::Exact => without_times(line),
            Strictness::Tolerant => COUNTS.replace_all(&without_times(line), "#").into_owned(),
        };
        let same = self.expected(&self.same, without_times);
        let lacked = lacked_line(&same, &printed, exact, strictness).map(|line| (line, false));
        let (line, is_uncertain) = lacked.or_else(|| {
            let mut similar = self.expected(&self.similar, without_random);
            // The number of lines with only random text can vary.
            similar.retain(|line| without_random(line).contains(char::is_alphabetic));
            lacked_line(&similar, &printed, without_random, strictness).map(|line| (line, true))
        })?;
        let cause = if printed.len() < self.first.len() { "lines are missing" } else { "lines differ" };
        let cut = if line.chars().nth(SHOWN).is_some() { "..." } else { "" };
        let shown: String = line.trim().chars().take(SHOWN).collect();
        let text = format!(
            "the output lacks {} \"{shown}{cut}\"",
            if is_uncertain { "a line like" } else { "the line" }
        );
        Some(Difference::new(text, cause).uncertain_if(is_uncertain || self.varies))
    }

    /// Returns the lines of the first baseline that a tally has.
    fn expected(&self, common: &BTreeMap<String, usize>, form: impl Fn(&str) -> String) -> Vec<&str> {
        let mut left = common.clone();
        // Random bytes have short lines that agree by chance.
        let texts =
            self.first.iter().filter(|line| !(self.varies && line.contains(char::REPLACEMENT_CHARACTER)));
        texts.filter(|line| take(&mut left, &form(line))).map(String::as_str).collect()
    }
}

/// Returns the first expected line that wasn't printed. Lines are equal if they have the same `form`.
fn lacked_line<'a>(
    expected: &[&'a str],
    printed: &[&str],
    form: impl Fn(&str) -> String,
    strictness: Strictness,
) -> Option<&'a str> {
    let mut others = tally(printed.iter().map(|line| form(line)));
    let lacked: Vec<&str> = expected.iter().copied().filter(|line| !take(&mut others, &form(line))).collect();
    if strictness == Strictness::Exact || lacked.len() > SEARCHED {
        return lacked.first().copied();
    }
    others.retain(|_, count| *count > 0);
    lacked.into_iter().find(|line| {
        let line = form(line);
        !others.keys().any(|other| other.contains(line.trim_end_matches('.')))
    })
}

/// Takes one line from a tally. Returns false if it has none left.
fn take(counts: &mut BTreeMap<String, usize>, line: &str) -> bool {
    counts.get_mut(line).filter(|count| **count > 0).map(|count| *count -= 1).is_some()
}

fn lines(ended: &Ended) -> impl Iterator<Item = &str> {
    ended.stdout.lines().map(str::trim_end).filter(|line| !line.is_empty())
}

fn without_times(line: &str) -> String {
    // Test runners center their summary between as many signs as fit.
    TIMES.replace_all(line.trim_matches(['=', '-', ' ']), "#").into_owned()
}

fn without_random(line: &str) -> String {
    SERIES.replace_all(&RANDOM.replace_all(&without_times(line), "#"), "#").into_owned()
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the patterns of this file are valid")
}
