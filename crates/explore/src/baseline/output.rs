//! Compares standard output.
//!
//! Only lines that are missing or changed count. A correct program adds lines when it tries again, and threads print in any order.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use regex::Regex;

use super::{Difference, tally};
use crate::Ended;
use crate::report::count;

/// The longest line in a report, in characters.
const SHOWN: usize = 60;
const MISSING: &str = "lines are missing";

/// Durations and times of day. They can agree in two runs by chance, and a fault changes them.
static TIMES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"\d+([.,:]\d+)+\s*(ns|us|µs|ms|s)?\b|\d+\s*(ns|us|µs|ms|s|sec|secs|seconds?|min)\b")
});
/// Long words, which are keys, signatures or ids if they have a digit.
static LONG_WORDS: LazyLock<Regex> = LazyLock::new(|| pattern(r"[0-9A-Za-z+/=:]{16,}"));
/// Words that can be random: those with a digit, hexadecimal, and Base64.
static RANDOM: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"[\w+/=-]*\d[\w+/=-]*|[\w+/=-]{20,}|\b[a-fA-F]{2,}\b"));
/// Several of them in a row, whose number can vary.
static SERIES: LazyLock<Regex> = LazyLock::new(|| pattern(r"#([\s:,.]*#)+"));

/// The summaries of pytest, unittest, Go, Cargo, Maven, JUnit and RSpec.
static TEST_SUMMARY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(concat!(
        r"(?m)^=* ?\d+ passed(, \d+ \w+)* in \d|^Ran \d+ tests? in \d|^ok +\t\S+\t|^--- PASS: |^test result: ok\.",
        r"|Tests run: \d+, Failures: |^OK \(\d+ tests?\)|\d+ tests successful|^\d+ examples?, 0 failures",
    ))
});

/// How exactly a run must repeat the baseline's texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// Only times can differ.
    Exact,
    /// A line can say something else, as long as its data stays. A program that has tried again may tell so.
    Tolerant,
}

/// The lines that all baselines print.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedOutput {
    /// The lines of the first baseline.
    first: Vec<Line>,
    /// The lines that all have equally often, without times. There are none if the number of lines varies.
    same: BTreeMap<String, usize>,
    /// The same if random words don't count.
    similar: BTreeMap<String, usize>,
    varies: bool,
    is_cut: bool,
    can_be_empty: bool,
}

/// A line of the first baseline, with the forms in which it's compared. Finding them takes most of the time.
#[derive(Clone, Debug)]
struct Line {
    text: String,
    exact: String,
    rough: String,
}

impl ExpectedOutput {
    pub(super) fn new(ended: &Ended) -> Self {
        let line = |text: &str| {
            let exact = without_times(text);
            Line { text: text.to_owned(), rough: without_random(&exact), exact }
        };
        let first: Vec<Line> = lines(ended).filter(|_| !ended.is_cut).map(line).collect();
        Self {
            same: tally(first.iter().map(|line| line.exact.clone())),
            similar: tally(first.iter().map(|line| line.rough.clone())),
            first,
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
        // If a number varies, any run can have fewer than all baselines.
        let is_as_long = other.first.len() == self.first.len();
        self.same.retain(|line, count| is_as_long && other.same.get(line) == Some(count));
        self.similar.retain(|line, count| is_as_long && other.similar.get(line) == Some(count));
    }

    /// Returns what the report must say if a part of the output isn't compared.
    pub(super) fn note(&self) -> Option<&'static str> {
        if self.is_cut {
            return Some(
                "The command prints more than 1 MiB. Only the beginning and the end are kept, and they aren't compared. Use \
                 --check to verify the result.",
            );
        }
        let compared: usize = self.similar.values().sum();
        (compared < self.first.len()).then_some(match compared {
            0 => "The output differs from run to run, so it isn't compared. Use --check to verify the result.",
            _ => "Some lines of the output differ from run to run, so they aren't compared. Use --check to verify the result.",
        })
    }

    /// Returns how a run's lines differ, if it lacks any.
    pub(crate) fn compare(&self, ended: &Ended, strictness: Strictness) -> Vec<Difference> {
        let printed: Vec<&str> = lines(ended).collect();
        if printed.is_empty() && !self.can_be_empty {
            let lines = self.first.iter().map(not_printed);
            return [Difference::new("it printed nothing".to_owned(), MISSING)]
                .into_iter()
                .chain(lines)
                .collect();
        }
        if self.is_cut || ended.is_cut || printed.iter().eq(self.first.iter().map(|line| &line.text)) {
            return Vec::new();
        }
        let exact: Vec<String> = printed.iter().map(|line| without_times(line)).collect();
        let is_tolerant = strictness == Strictness::Tolerant && printed.len() >= self.first.len();
        let mut lacked = self.expected(&self.same, |line| &line.exact);
        if is_tolerant {
            let words: HashSet<&str> = data(&ended.stdout).collect();
            lacked.retain(|line| data(&line.exact).any(|word| !words.contains(word)));
        } else {
            let mut others = tally(exact.iter().cloned());
            lacked.retain(|line| !take(&mut others, &line.exact));
        }
        if lacked.is_empty() && self.varies && !is_tolerant {
            let mut others = tally(exact.iter().map(|line| without_random(line)));
            lacked = self.expected(&self.similar, |line| &line.rough);
            // The number of lines with only random text can vary.
            lacked.retain(|line| line.rough.contains(char::is_alphabetic) && !take(&mut others, &line.rough));
        }
        let Some((first, others)) = lacked.split_first() else { return Vec::new() };
        let first = self.describe(&first.text, &printed, &exact).uncertain_if(is_tolerant || self.varies);
        [first].into_iter().chain(others.iter().copied().map(not_printed)).collect()
    }

    /// Says what a run printed in place of a line. `exact` has the run's lines without times.
    fn describe(&self, line: &str, printed: &[&str], exact: &[String]) -> Difference {
        if printed.len() < self.first.len() {
            let lines = count(printed.len(), "line");
            return Difference::new(
                format!("it printed {lines} instead of {}, without {}", self.first.len(), quoted(line, 0)),
                MISSING,
            );
        }
        let mut usual = tally(self.first.iter().map(|line| line.exact.clone()));
        let new = printed.iter().zip(exact).filter(|(_, exact)| !take(&mut usual, exact));
        let shared = |other: &str| {
            other.trim().chars().zip(line.trim().chars()).take_while(|(one, other)| one == other).count()
        };
        let text = match new.map(|(other, _)| (shared(other), other)).max().filter(|(shared, _)| *shared > 0)
        {
            Some((shared, other)) => {
                // The quotations must reach the place where they differ.
                let from = if shared > SHOWN * 2 / 3 { shared - SHOWN / 3 } else { 0 };
                format!("it printed {} instead of {}", quoted(other, from), quoted(line, from))
            }
            None => format!("it didn't print {}", quoted(line, 0)),
        };
        Difference::new(text, "lines differ")
    }

    /// Returns the lines of the first baseline that a tally has.
    fn expected(&self, common: &BTreeMap<String, usize>, form: impl Fn(&Line) -> &String) -> Vec<&Line> {
        let mut left = common.clone();
        // Random bytes have short lines that agree by chance.
        let texts = self
            .first
            .iter()
            .filter(|line| !(self.varies && line.text.contains(char::REPLACEMENT_CHARACTER)));
        texts.filter(|line| take(&mut left, form(line))).collect()
    }
}

/// Reports whether a program has printed the summary of a test runner.
pub(super) fn has_test_summary(ended: &Ended) -> bool {
    TEST_SUMMARY.is_match(&ended.stdout) || TEST_SUMMARY.is_match(&ended.stderr)
}

/// Returns the words of a text that are data, such as keys and signatures.
pub(crate) fn data(text: &str) -> impl Iterator<Item = &str> {
    LONG_WORDS
        .find_iter(text)
        .map(|found| found.as_str())
        .filter(|word| word.contains(|letter: char| letter.is_ascii_digit()))
}

fn not_printed(line: &Line) -> Difference {
    Difference::new(format!("it didn't print {}", quoted(&line.text, 0)), MISSING)
}

/// Quotes a line from a character on.
fn quoted(line: &str, from: usize) -> String {
    let rest = || line.trim().chars().skip(from);
    let [before, after] =
        [from > 0, rest().nth(SHOWN).is_some()].map(|is_cut| if is_cut { "..." } else { "" });
    format!("\"{before}{}{after}\"", rest().take(SHOWN).collect::<String>())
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
    SERIES.replace_all(&RANDOM.replace_all(line, "#"), "#").into_owned()
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the patterns of this file are valid")
}
