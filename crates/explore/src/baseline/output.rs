//! Compares a run's standard output with the output of the *baselines*, the runs without a fault.
//!
//! Only missing or changed lines count as differences. Extra lines and the order of lines are ignored,
//! because a correct program prints more when it retries, and threads print in any order.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use regex::Regex;
use strongroom_text::format::pluralize;

use super::Difference;
use crate::ProgramResult;
use crate::collections::{take_line, tally};
use crate::observation::data_words;

/// The maximum number of characters that a report quotes from a line.
const MAX_QUOTE_LEN: usize = 60;
/// The [`Difference::rule`] for lines that a run didn't print.
const LINES_MISSING: &str = "lines are missing";

/// Matches durations and times of day, which are never compared. They can be equal in two baselines by
/// chance, and would then look like a difference when a fault changes them.
static TIMES: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"\d+([.,:]\d+)+\s*(ns|us|µs|ms|s)?\b|\d+\s*(ns|us|µs|ms|s|sec|secs|seconds?|min)\b")
});
/// Matches words that may be random: words with a digit, hexadecimal, and Base64.
static RANDOM_WORDS: LazyLock<Regex> =
    LazyLock::new(|| regex(r"[\w+/=-]*\d[\w+/=-]*|[\w+/=-]{20,}|\b[a-fA-F]{2,}\b"));
/// Matches several `#` placeholders in a row. They are merged into one, because the number of random words
/// can vary between runs.
static PLACEHOLDERS: LazyLock<Regex> = LazyLock::new(|| regex(r"#([\s:,.]*#)+"));

/// Matches the summary lines of pytest, unittest, Go, Cargo, Maven, JUnit and RSpec.
static TEST_SUMMARY: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?m)^=* ?\d+ passed(, \d+ \w+)* in \d|^Ran \d+ tests? in \d|^ok +\t\S+\t|^--- PASS: |^test result: ok\.",
        r"|Tests run: \d+, Failures: |^OK \(\d+ tests?\)|\d+ tests successful|^\d+ examples?, 0 failures",
    ))
});

/// How closely a run must reproduce the baseline's output and text files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// Only durations and times of day may differ.
    Exact,
    /// The wording may differ as long as keys, signatures and IDs stay the same, because a program may
    /// mention that it retried.
    Tolerant,
}

/// The lines that all baselines print.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedOutput {
    /// The lines of the first baseline.
    lines: Vec<Line>,
    /// For each [`Line::exact`] form that all baselines print equally often, how many times they print it.
    /// Empty if the total number of lines varies.
    exact_counts: BTreeMap<String, usize>,
    /// Like `exact_counts`, but for the [`Line::fuzzy`] forms.
    fuzzy_counts: BTreeMap<String, usize>,
    /// Whether the baselines' outputs differ in anything but durations and times of day.
    varies: bool,
    /// Whether any baseline's output was too long to be kept whole. If so, no lines are compared.
    is_truncated: bool,
    /// Whether any baseline printed nothing.
    can_be_empty: bool,
}

/// A line of the first baseline. Its normalized forms are cached, because computing them dominates the time
/// of a comparison.
#[derive(Clone, Debug)]
struct Line {
    text: String,
    /// The text with times replaced by `#`.
    exact: String,
    /// The text with times and random words replaced by `#`.
    fuzzy: String,
}

impl Line {
    fn new(text: &str) -> Self {
        let exact = mask_times(text);
        Self { text: text.to_owned(), fuzzy: mask_random_words(&exact), exact }
    }

    fn not_printed_difference(&self) -> Difference {
        Difference::new(format!("it didn't print {}", quote(&self.text)), LINES_MISSING)
    }
}

impl ExpectedOutput {
    pub(super) fn new(program: &ProgramResult) -> Self {
        let lines: Vec<Line> =
            if program.is_truncated { Vec::new() } else { stdout_lines(program).map(Line::new).collect() };

        Self {
            exact_counts: tally(lines.iter().map(|line| line.exact.clone())),
            fuzzy_counts: tally(lines.iter().map(|line| line.fuzzy.clone())),
            lines,
            varies: false,
            is_truncated: program.is_truncated,
            can_be_empty: stdout_lines(program).next().is_none(),
        }
    }

    /// Drops the expectations that the output of another baseline contradicts.
    pub(super) fn add(&mut self, program: &ProgramResult) {
        let other = Self::new(program);
        self.varies |= other.exact_counts != self.exact_counts;
        self.is_truncated |= other.is_truncated;
        self.can_be_empty |= other.can_be_empty;

        // Stop comparing a line whose count varies. Its lowest count so far is no safe minimum, because a
        // later run can print the line even fewer times.
        let has_same_line_count = other.lines.len() == self.lines.len();
        self.exact_counts
            .retain(|line, count| has_same_line_count && other.exact_counts.get(line) == Some(count));
        self.fuzzy_counts
            .retain(|line, count| has_same_line_count && other.fuzzy_counts.get(line) == Some(count));
    }

    /// Returns a note for the user if some or all of the output can't be compared.
    pub(super) fn note(&self) -> Option<&'static str> {
        if self.is_truncated {
            return Some(
                "The command prints more than 1 MiB. Only the beginning and the end are kept, and they aren't compared. Use \
                 --check to verify the result.",
            );
        }

        let compared: usize = self.fuzzy_counts.values().sum();
        if compared >= self.lines.len() {
            return None;
        }
        Some(match compared {
            0 => {
                "The output differs from run to run, so it isn't compared. Use --check to verify the result."
            }
            _ => {
                "Some lines of the output differ from run to run, so they aren't compared. Use --check to verify the result."
            }
        })
    }

    /// Returns one difference for each expected line that a run didn't print.
    pub(crate) fn compare(&self, program: &ProgramResult, strictness: Strictness) -> Vec<Difference> {
        let printed: Vec<&str> = stdout_lines(program).collect();
        if printed.is_empty() && !self.can_be_empty {
            let mut differences = vec![Difference::new("it printed nothing".to_owned(), LINES_MISSING)];
            differences.extend(self.lines.iter().map(Line::not_printed_difference));
            return differences;
        }

        let is_identical = printed.iter().eq(self.lines.iter().map(|line| &line.text));
        if self.is_truncated || program.is_truncated || is_identical {
            return Vec::new();
        }

        let printed_exact: Vec<String> = printed.iter().map(|line| mask_times(line)).collect();
        // Tolerance is meant for a program that reports a retry, which can change or add lines but removes
        // none. So shorter output is compared strictly.
        let is_tolerant = strictness == Strictness::Tolerant && printed.len() >= self.lines.len();
        let missing = if is_tolerant {
            self.lines_with_missing_data(&program.stdout)
        } else {
            self.missing_lines(&printed_exact)
        };
        let Some((first, others)) = missing.split_first() else { return Vec::new() };

        let first =
            self.describe(&first.text, &printed, &printed_exact).uncertain_if(is_tolerant || self.varies);
        let mut differences = vec![first];
        differences.extend(others.iter().map(|line| line.not_printed_difference()));
        differences
    }

    /// Returns the expected lines that contain a key, signature or ID that appears nowhere in `stdout`.
    fn lines_with_missing_data(&self, stdout: &str) -> Vec<&Line> {
        let printed: HashSet<&str> = data_words(stdout).collect();

        let mut missing = self.stable_lines(&self.exact_counts, |line| &line.exact);
        missing.retain(|line| data_words(&line.exact).any(|word| !printed.contains(word)));
        missing
    }

    /// Returns the expected lines that a run didn't print. `printed_exact` has the [`Line::exact`] forms of
    /// the run's lines.
    fn missing_lines(&self, printed_exact: &[String]) -> Vec<&Line> {
        let mut unmatched = tally(printed_exact.iter().cloned());
        let mut missing = self.stable_lines(&self.exact_counts, |line| &line.exact);
        missing.retain(|line| !take_line(&mut unmatched, &line.exact));
        if !missing.is_empty() || !self.varies {
            return missing;
        }

        // Lines with random words can only be compared in their fuzzy form. Lines that consist of nothing but
        // random words are skipped, because their number can vary.
        let mut unmatched = tally(printed_exact.iter().map(|line| mask_random_words(line)));
        let mut missing = self.stable_lines(&self.fuzzy_counts, |line| &line.fuzzy);
        missing.retain(|line| {
            line.fuzzy.contains(char::is_alphabetic) && !take_line(&mut unmatched, &line.fuzzy)
        });
        missing
    }

    /// Returns the lines that all baselines print: those of the first baseline whose `form` is in `counts`.
    fn stable_lines(&self, counts: &BTreeMap<String, usize>, form: impl Fn(&Line) -> &String) -> Vec<&Line> {
        let mut remaining = counts.clone();
        self.lines
            .iter()
            // Skip the lines of random binary output, because short ones can be equal in all baselines by
            // chance.
            .filter(|line| !(self.varies && line.text.contains(char::REPLACEMENT_CHARACTER)))
            .filter(|line| take_line(&mut remaining, form(line)))
            .collect()
    }

    /// Describes what a run printed instead of the `missing` line. `printed_exact` has the [`Line::exact`]
    /// forms of `printed`.
    fn describe(&self, missing: &str, printed: &[&str], printed_exact: &[String]) -> Difference {
        if printed.len() < self.lines.len() {
            let lines = pluralize(printed.len(), "line");
            return Difference::new(
                format!("it printed {lines} instead of {}, without {}", self.lines.len(), quote(missing)),
                LINES_MISSING,
            );
        }

        // The likely replacement is the new line that shares the longest prefix with the missing line.
        let mut expected = tally(self.lines.iter().map(|line| line.exact.clone()));
        let new_lines =
            printed.iter().zip(printed_exact).filter(|(_, exact)| !take_line(&mut expected, exact));
        let closest = new_lines.map(|(line, _)| (common_prefix_len(line, missing), line)).max();

        let text = match closest {
            Some((common_len @ 1.., replacement)) => {
                // Skip most of a long common prefix, so that the shortened quotes still show the difference.
                let skip =
                    if common_len > MAX_QUOTE_LEN * 2 / 3 { common_len - MAX_QUOTE_LEN / 3 } else { 0 };
                format!(
                    "it printed {} instead of {}",
                    quote_from(replacement, skip),
                    quote_from(missing, skip)
                )
            }
            _ => format!("it didn't print {}", quote(missing)),
        };
        Difference::new(text, "lines differ")
    }
}

/// Reports whether a program has printed the summary of a test runner.
pub(super) fn has_test_summary(program: &ProgramResult) -> bool {
    TEST_SUMMARY.is_match(&program.stdout) || TEST_SUMMARY.is_match(&program.stderr)
}

fn quote(line: &str) -> String {
    quote_from(line, 0)
}

/// Quotes a line without its first `skip` characters. Omitted text on either side is shown as `...`.
fn quote_from(line: &str, skip: usize) -> String {
    let mut characters = line.trim().chars().skip(skip);
    let quoted: String = characters.by_ref().take(MAX_QUOTE_LEN).collect();

    let before = if skip > 0 { "..." } else { "" };
    let after = if characters.next().is_some() { "..." } else { "" };
    format!("\"{before}{quoted}{after}\"")
}

/// Returns the number of leading characters that two lines share, ignoring their indentation.
fn common_prefix_len(left: &str, right: &str) -> usize {
    left.trim().chars().zip(right.trim().chars()).take_while(|(left, right)| left == right).count()
}

fn stdout_lines(program: &ProgramResult) -> impl Iterator<Item = &str> {
    program.stdout.lines().map(str::trim_end).filter(|line| !line.is_empty())
}

fn mask_times(line: &str) -> String {
    // Trim the padding around a test runner's summary, because its width depends on the printed duration.
    TIMES.replace_all(line.trim_matches(['=', '-', ' ']), "#").into_owned()
}

fn mask_random_words(line: &str) -> String {
    PLACEHOLDERS.replace_all(&RANDOM_WORDS.replace_all(line, "#"), "#").into_owned()
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the patterns of this file are valid")
}
