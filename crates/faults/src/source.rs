//! Reads typed values from the TOML source of a plan, and reports errors with their line and column.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::guesses::unknown_member_message;
use crate::plan::{MAX_DELAY, Place};

/// An error in a fault plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidPlan {
    /// The position of the error in the plan's text.
    pub place: Place,
    /// A description of the error, usually with a hint on how to correct it.
    pub message: String,
}

impl fmt::Display for InvalidPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { place: Place { line, column }, message } = self;
        write!(f, "line {line}, column {column}: {message}")
    }
}

impl std::error::Error for InvalidPlan {}

/// A TOML value, together with its byte range in the plan's text.
pub(crate) type Value<'a, 't> = &'a Spanned<DeValue<'t>>;

/// The text of a plan, indexed by line.
///
/// The methods that read a value take the `name` of the value's member (its TOML key), for error messages.
pub(crate) struct Source<'t> {
    text: &'t str,
    /// The byte offset at which each line starts, in ascending order.
    line_starts: Vec<usize>,
}

impl<'t> Source<'t> {
    pub(crate) fn new(text: &'t str) -> Self {
        let later_starts = text.match_indices('\n').map(|(newline, _)| newline + 1);
        Self { text, line_starts: std::iter::once(0).chain(later_starts).collect() }
    }

    /// Returns the text in a byte range, or an empty string if the range is invalid.
    pub(crate) fn slice(&self, span: Range<usize>) -> &'t str {
        self.text.get(span).unwrap_or_default()
    }

    /// Converts a byte offset to a line and a column.
    pub(crate) fn place(&self, offset: usize) -> Place {
        let line = self.line_starts.partition_point(|start| *start <= offset).max(1);
        let line_start = self.line_starts[line - 1];
        let column = self.slice(line_start..offset).chars().count() + 1;
        Place { line, column }
    }

    /// Returns an error that points to the start of `span`.
    pub(crate) fn error(&self, span: &Range<usize>, message: impl fmt::Display) -> InvalidPlan {
        InvalidPlan { place: self.place(span.start), message: message.to_string() }
    }

    fn invalid_value(&self, name: &str, value: Value<'_, '_>, expected: &str) -> InvalidPlan {
        self.error(&value.span(), format!("`{name}` must be {expected}"))
    }

    /// Checks that every member of a table is among the `known` members.
    pub(crate) fn check_members(&self, table: &DeTable<'_>, known: &[&str]) -> Result<(), InvalidPlan> {
        match table.iter().find(|(name, _)| !known.contains(&name.get_ref().as_ref())) {
            Some((name, _)) => Err(self.error(&name.span(), unknown_member_message(name.get_ref(), known))),
            None => Ok(()),
        }
    }

    pub(crate) fn string<'a>(&self, name: &str, value: Value<'a, '_>) -> Result<&'a str, InvalidPlan> {
        match value.get_ref() {
            DeValue::String(text) => Ok(text),
            _ => Err(self.invalid_value(name, value, "a quoted string")),
        }
    }

    pub(crate) fn positive_integer(&self, name: &str, value: Value<'_, '_>) -> Result<u64, InvalidPlan> {
        self.integer(name, value, 1)
    }

    pub(crate) fn non_negative_integer(&self, name: &str, value: Value<'_, '_>) -> Result<u64, InvalidPlan> {
        self.integer(name, value, 0)
    }

    /// Reads an integer from `min` to `i64::MAX`, which is the largest integer that TOML allows.
    fn integer(&self, name: &str, value: Value<'_, '_>, min: u64) -> Result<u64, InvalidPlan> {
        if let DeValue::Integer(literal) = value.get_ref()
            && let Ok(number) = u64::from_str_radix(literal.as_str(), literal.radix())
            && (min..=i64::MAX as u64).contains(&number)
        {
            return Ok(number);
        }
        Err(self.invalid_value(name, value, &format!("an integer of at least {min}")))
    }

    pub(crate) fn boolean(&self, name: &str, value: Value<'_, '_>) -> Result<bool, InvalidPlan> {
        match value.get_ref() {
            DeValue::Boolean(value) => Ok(*value),
            _ => Err(self.invalid_value(name, value, "true or false")),
        }
    }

    /// Reads an integer or a float that is greater than 0 and at most `max`.
    pub(crate) fn number(&self, name: &str, value: Value<'_, '_>, max: f64) -> Result<f64, InvalidPlan> {
        let number = match value.get_ref() {
            DeValue::Integer(literal) => literal.as_str().parse::<f64>().ok(),
            DeValue::Float(literal) => literal.as_str().parse::<f64>().ok(),
            _ => None,
        };

        match number {
            Some(number) if number > 0.0 && number <= max => Ok(number),
            _ => Err(self.invalid_value(name, value, &format!("a number above 0, up to {max}"))),
        }
    }

    /// Reads a duration with its unit, such as `"50ms"`, of at most [`MAX_DELAY`].
    pub(crate) fn duration(&self, name: &str, value: Value<'_, '_>) -> Result<Duration, InvalidPlan> {
        let parsed = match value.get_ref() {
            DeValue::String(text) => parse_duration(text),
            _ => None,
        };

        let expected = match parsed {
            Some(parsed) if parsed <= MAX_DELAY => return Ok(parsed),
            Some(_) => "at most \"24h\"",
            None => "a duration with its unit: \"50ms\", \"2s\", \"5m\" or \"1h\"",
        };
        Err(self.invalid_value(name, value, expected))
    }

    /// Reads either a single value or a non-empty list of values, by calling `read` for each of them.
    pub(crate) fn one_or_many<T>(
        &self,
        value: Value<'_, '_>,
        read: impl Fn(Value<'_, '_>) -> Result<T, InvalidPlan>,
    ) -> Result<Vec<T>, InvalidPlan> {
        match value.get_ref() {
            DeValue::Array(items) if items.is_empty() => {
                Err(self.error(&value.span(), "the list is empty: remove it"))
            }
            DeValue::Array(items) => items.iter().map(read).collect(),
            _ => Ok(vec![read(value)?]),
        }
    }

    /// Reads a string that must be one of the `keywords`, ignoring case, and returns that keyword's meaning.
    pub(crate) fn keyword<T: Clone>(
        &self,
        name: &str,
        value: Value<'_, '_>,
        keywords: &[(&str, T)],
    ) -> Result<T, InvalidPlan> {
        let text = self.string(name, value)?.trim();
        if let Some((_, meaning)) = keywords.iter().find(|(keyword, _)| keyword.eq_ignore_ascii_case(text)) {
            return Ok(meaning.clone());
        }

        let quoted: Vec<_> = keywords.iter().map(|(keyword, _)| format!("\"{keyword}\"")).collect();
        Err(self.invalid_value(name, value, &format!("one of {}", quoted.join(", "))))
    }
}

/// Parses a duration with its unit, such as `50ms`, `1.5 s` or `2m`. Returns `None` if the text is malformed
/// or the duration is negative.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    let unit_start = text.find(|character: char| character.is_ascii_alphabetic())?;
    let (number, unit) = text.split_at(unit_start);

    let seconds_per_unit = match unit {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3600.0,
        "d" => 86_400.0,
        _ => return None,
    };

    let number: f64 = number.trim().parse().ok()?;
    Duration::try_from_secs_f64(number * seconds_per_unit).ok()
}
