//! The constraints of a model on texts.

use std::fmt;
use std::sync::OnceLock;

use regex::Regex;

use crate::model::violations::exceeded;

/// A constraint on a text: its length and its pattern.
pub struct Text {
    /// The least length, in characters.
    min: usize,
    /// The greatest length, in characters.
    max: usize,
    /// The model's pattern for the whole text.
    pattern: Option<&'static str>,
    /// A description of the pattern for error messages.
    like: &'static str,
    is_secret: bool,
    compiled: OnceLock<Regex>,
}

/// The greatest length of texts without a limit in the model, in characters.
pub const MAX_TEXT: usize = 20_000;

/// Defines constraints on texts, and a test that their patterns compile.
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
    /// Creates a constraint. `like` describes the pattern for error messages.
    pub const fn new(min: usize, max: usize, pattern: Option<&'static str>, like: &'static str) -> Self {
        Self { min, max, pattern, like, is_secret: false, compiled: OnceLock::new() }
    }

    /// Creates a constraint on the pattern only.
    pub const fn like(pattern: &'static str, like: &'static str) -> Self {
        Self::new(0, MAX_TEXT, Some(pattern), like)
    }

    /// Marks the text as secret, so that messages don't quote it.
    #[must_use]
    pub const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }

    /// Returns whether messages must not quote the text.
    pub const fn is_secret(&self) -> bool {
        self.is_secret
    }

    /// Returns what is wrong with a text, in words that follow its name: "must be ...".
    pub fn violation(&self, text: &str) -> Option<String> {
        let length = text.chars().count();
        if length < self.min {
            return Some(format!("must have at least {} characters, but has {length}", self.min));
        }
        if length > self.max {
            return Some(format!("must have at most {} characters, but has {length}", self.max));
        }
        (!self.compiled()?.is_match(text)).then(|| format!("must be {}", self.like))
    }

    /// Returns the constraint that a text with a [`Self::violation`] fails, in AWS's words.
    pub(crate) fn failed_constraint(&self, text: &str) -> String {
        exceeded("length", text.chars().count(), self.min, self.max).unwrap_or_else(|| {
            format!("satisfy regular expression pattern: {}", self.pattern.unwrap_or_default())
        })
    }

    /// Returns the compiled pattern, if there is one.
    ///
    /// # Panics
    ///
    /// If it's invalid. The patterns are constants, and a test compiles each of them.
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
