//! Reads the values of a plan, and says where a wrong one is.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::guesses::unknown_member;
use crate::plan::{MAX_DELAY, Place};

/// What is wrong with a plan, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidPlan {
    /// Where it is.
    pub place: Place,
    /// What is wrong, and what would be right.
    pub message: String,
}

impl fmt::Display for InvalidPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { place: Place { line, column }, message } = self;
        write!(f, "line {line}, column {column}: {message}")
    }
}

impl std::error::Error for InvalidPlan {}

/// A value of the plan.
pub(crate) type Found<'a, 't> = &'a Spanned<DeValue<'t>>;

/// The text of a plan.
pub(crate) struct Text<'t> {
    pub(crate) text: &'t str,
    /// Where each line begins.
    lines: Vec<usize>,
}

impl<'t> Text<'t> {
    pub(crate) fn new(text: &'t str) -> Self {
        let next = text.match_indices('\n').map(|(end, _)| end + 1);
        Self { text, lines: std::iter::once(0).chain(next).collect() }
    }

    /// Returns the place of a byte.
    pub(crate) fn place(&self, at: usize) -> Place {
        let line = self.lines.partition_point(|start| *start <= at).max(1);
        let start = self.lines[line - 1];
        let column = self.text.get(start..at).unwrap_or_default().chars().count() + 1;
        Place { line, column }
    }

    pub(crate) fn problem(&self, span: &Range<usize>, message: impl Into<String>) -> InvalidPlan {
        InvalidPlan { place: self.place(span.start), message: message.into() }
    }

    fn wrong<T>(&self, name: &str, value: Found<'_, '_>, wanted: &str) -> Result<T, InvalidPlan> {
        Err(self.problem(&value.span(), format!("`{name}` must be {wanted}")))
    }

    /// Checks that a table has no other members than `known`.
    pub(crate) fn check_members(&self, table: &DeTable<'_>, known: &[&str]) -> Result<(), InvalidPlan> {
        match table.iter().find(|(name, _)| !known.contains(&name.get_ref().as_ref())) {
            Some((name, _)) => Err(self.problem(&name.span(), unknown_member(name.get_ref(), known))),
            None => Ok(()),
        }
    }

    pub(crate) fn string<'a>(&self, name: &str, value: Found<'a, '_>) -> Result<&'a str, InvalidPlan> {
        match value.get_ref() {
            DeValue::String(text) => Ok(text),
            _ => self.wrong(name, value, "a quoted string"),
        }
    }

    pub(crate) fn integer(&self, name: &str, value: Found<'_, '_>, least: u64) -> Result<u64, InvalidPlan> {
        let number = match value.get_ref() {
            DeValue::Integer(number) => u64::from_str_radix(number.as_str(), number.radix()).ok(),
            _ => None,
        };
        // TOML's integers have 64 bits with a sign.
        match number.filter(|number| (least..=i64::MAX as u64).contains(number)) {
            Some(number) => Ok(number),
            None => self.wrong(name, value, &format!("an integer of at least {least}")),
        }
    }

    pub(crate) fn boolean(&self, name: &str, value: Found<'_, '_>) -> Result<bool, InvalidPlan> {
        match value.get_ref() {
            DeValue::Boolean(value) => Ok(*value),
            _ => self.wrong(name, value, "true or false"),
        }
    }

    /// Reads a number in a range that excludes 0.
    pub(crate) fn number(&self, name: &str, value: Found<'_, '_>, most: f64) -> Result<f64, InvalidPlan> {
        let number = match value.get_ref() {
            DeValue::Integer(number) => number.as_str().parse::<f64>().ok(),
            DeValue::Float(number) => number.as_str().parse::<f64>().ok(),
            _ => None,
        };
        match number.filter(|number| *number > 0.0 && *number <= most) {
            Some(number) => Ok(number),
            None => self.wrong(name, value, &format!("a number above 0, up to {most}")),
        }
    }

    /// Reads a time with its unit, such as "50ms".
    pub(crate) fn duration(&self, name: &str, value: Found<'_, '_>) -> Result<Duration, InvalidPlan> {
        let read = match value.get_ref() {
            DeValue::String(text) => duration(text),
            _ => None,
        };
        match read {
            Some(duration) if duration <= MAX_DELAY => Ok(duration),
            Some(_) => self.wrong(name, value, "at most \"24h\""),
            None => self.wrong(name, value, "a duration with its unit: \"50ms\", \"2s\", \"5m\" or \"1h\""),
        }
    }

    /// Reads one value or a list of values.
    pub(crate) fn each<T>(
        &self,
        value: Found<'_, '_>,
        read: impl Fn(Found<'_, '_>) -> Result<T, InvalidPlan>,
    ) -> Result<Vec<T>, InvalidPlan> {
        match value.get_ref() {
            DeValue::Array(values) if values.is_empty() => {
                Err(self.problem(&value.span(), "the list is empty: leave it out"))
            }
            DeValue::Array(values) => values.iter().map(read).collect(),
            _ => Ok(vec![read(value)?]),
        }
    }

    /// Reads one of some words.
    pub(crate) fn choice<T: Copy>(
        &self,
        name: &str,
        value: Found<'_, '_>,
        choices: &[(&str, T)],
    ) -> Result<T, InvalidPlan> {
        let text = self.string(name, value)?.trim();
        match choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(text)) {
            Some((_, choice)) => Ok(*choice),
            None => {
                let words: Vec<_> = choices.iter().map(|(word, _)| format!("\"{word}\"")).collect();
                self.wrong(name, value, &format!("one of {}", words.join(", ")))
            }
        }
    }
}

/// Reads a time with its unit, such as `50ms`, `1.5 s` or `2m`.
pub fn duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    let split = text.find(|char: char| char.is_ascii_alphabetic())?;
    let (number, unit) = text.split_at(split);
    let seconds = match unit {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3600.0,
        "d" => 86_400.0,
        _ => return None,
    };
    let number: f64 = number.trim().parse().ok()?;
    Duration::try_from_secs_f64(number * seconds).ok()
}
