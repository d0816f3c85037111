//! The length limits and patterns that an API's model sets for strings.

use std::fmt;
use std::sync::OnceLock;

use regex::Regex;

use super::violations::exceeded_bound;

/// The maximum length, in characters, of strings for which the model sets no limit.
pub const MAX_TEXT: usize = 20_000;

/// A constraint on the length and the pattern of a string.
pub struct Text {
    /// The minimum length, in characters.
    min: usize,
    /// The maximum length, in characters.
    max: usize,
    /// The regular expression that the whole string must match.
    pattern: Option<&'static str>,
    /// A description of the pattern, which follows "must be" in error messages.
    description: &'static str,
    is_secret: bool,
    compiled: OnceLock<Regex>,
}

/// Defines a static [`Text`] for each entry, and a test that all their patterns compile.
#[macro_export]
macro_rules! texts {
    ($($(#[$doc:meta])* $name:ident = $text:expr;)+) => {
        $($(#[$doc])* pub(crate) static $name: $crate::Text = $text;)+

        #[test]
        fn patterns_of_texts_compile() {
            $($name.compiled();)+
        }
    };
}

impl Text {
    /// Creates a constraint on length and pattern. `description` follows "must be" in error messages.
    pub const fn new(
        min: usize,
        max: usize,
        pattern: Option<&'static str>,
        description: &'static str,
    ) -> Self {
        Self { min, max, pattern, description, is_secret: false, compiled: OnceLock::new() }
    }

    /// Creates a constraint on the pattern, for a string of up to [`MAX_TEXT`] characters.
    pub const fn like(pattern: &'static str, description: &'static str) -> Self {
        Self::new(0, MAX_TEXT, Some(pattern), description)
    }

    /// Marks the string as secret, so that error messages and the [`trail`](crate::trail) omit it.
    #[must_use]
    pub const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }

    /// Returns whether error messages and trail records must omit the string.
    pub const fn is_secret(&self) -> bool {
        self.is_secret
    }

    /// Describes how a string violates the constraint, as a phrase that starts with "must". Returns `None` if
    /// the string is valid.
    pub fn violation(&self, text: &str) -> Option<String> {
        let length = text.chars().count();
        if length < self.min {
            return Some(format!("must have at least {} characters, but has {length}", self.min));
        }
        if length > self.max {
            return Some(format!("must have at most {} characters, but has {length}", self.max));
        }

        let pattern = self.compiled()?; // Without a pattern, any string of the right length is valid.
        if !pattern.is_match(text) {
            return Some(format!("must be {}", self.description));
        }
        None
    }

    /// Like [`Self::violation`], but returns an error. This form suits the `FromStr` of a validated newtype.
    ///
    /// # Errors
    ///
    /// Fails if the string has a [`Self::violation`].
    pub fn check(&self, text: &str) -> Result<(), TextError> {
        match self.violation(text) {
            None => Ok(()),
            Some(violation) => Err(TextError { text: text.to_owned(), violation }),
        }
    }

    /// Returns AWS's wording of the violated constraint, for a string that has a [`Self::violation`].
    pub(crate) fn failed_constraint(&self, text: &str) -> String {
        exceeded_bound("length", text.chars().count(), self.min, self.max).unwrap_or_else(|| {
            format!("satisfy regular expression pattern: {}", self.pattern.unwrap_or_default())
        })
    }

    /// Returns the pattern as a regular expression, or `None` if there is no pattern. The expression is
    /// compiled on first use.
    ///
    /// # Panics
    ///
    /// Panics if the pattern is invalid. The patterns are constants, and a test compiles each of them.
    pub fn compiled(&self) -> Option<&Regex> {
        let pattern = self.pattern?;
        Some(self.compiled.get_or_init(|| {
            Regex::new(&format!("^(?:{pattern})$"))
                .unwrap_or_else(|error| panic!("pattern {pattern}: {error}"))
        }))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Text({}..={}, {:?})", self.min, self.max, self.pattern)
    }
}

/// A string that violates a [`Text`] constraint. The message quotes the whole string.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} {violation}")]
pub struct TextError {
    text: String,
    violation: String,
}
