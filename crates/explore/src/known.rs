//! Parses the file of known findings (`explore-known.toml`), in which users list the findings and hints that
//! they have reviewed and accepted. A known finding doesn't fail the exploration.
//!
//! Each `[[known]]` table has a `reason`, and selects findings by `id`, `result`, `calls` or `failures`.

use serde::Deserialize;
use strongroom_model::wildcard::matches_function;

use crate::hints;
use crate::report::Run;
use crate::{FailureKind, RunResult, UnknownFailureError, UnknownFunctionError, function_pattern};

/// The findings and hints that the user has reviewed and accepted.
#[derive(Debug, Default)]
pub struct KnownFindings(Vec<Entry>);

/// An error in the file of known findings.
#[derive(Debug, thiserror::Error)]
pub enum KnownError {
    /// The file isn't text.
    #[error(transparent)]
    NotText(#[from] strongroom_text::NotText),
    /// The file isn't valid TOML, or has unknown or missing keys.
    #[error("line {line}: {problem}")]
    Syntax {
        /// The line number, from 1.
        line: usize,
        /// The message of the TOML parser.
        problem: String,
    },
    /// A `[[known]]` entry is invalid.
    #[error("entry {number}: {problem}")]
    Entry {
        /// The number of the entry, from 1.
        number: usize,
        /// Why the entry is invalid.
        problem: EntryError,
    },
}

/// Why a `[[known]]` entry is invalid.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    /// `reason` is blank.
    #[error("`reason` is empty; explain why the finding is acceptable")]
    EmptyReason,
    /// The entry has no condition, so it would accept every finding.
    #[error("it would hide all findings; add `id`, `result`, `calls` or `failures`")]
    NoCondition,
    /// This value of `result` isn't the name of a result.
    #[error("{:?} is wrong: the valid results are {}", .0, RunResult::ALL.map(RunResult::name).join(", "))]
    UnknownResult(String),
    /// This value of `calls` matches no function.
    #[error("{0:?} is wrong: {1}")]
    UnknownFunction(String, UnknownFunctionError),
    /// This value of `failures` isn't the name of a failure.
    #[error("{0:?} is wrong: {1}")]
    UnknownFailure(String, UnknownFailureError),
}

/// A validated entry. It accepts a finding if one of the finding's runs meets all conditions. A run meets a
/// condition if it matches any value in the list, or if the list is empty.
#[derive(Debug)]
struct Entry {
    ids: Vec<String>,
    results: Vec<RunResult>,
    calls: Vec<String>,
    failures: Vec<FailureKind>,
    reason: String,
}

/// The file before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    known: Vec<RawEntry>,
}

/// A `[[known]]` entry before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a [[known]] table")]
struct RawEntry {
    id: Option<StringOrList>,
    result: Option<StringOrList>,
    calls: Option<StringOrList>,
    failures: Option<StringOrList>,
    reason: String,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "write a quoted string, or a list of them")]
enum StringOrList {
    String(String),
    List(Vec<String>),
}

impl KnownFindings {
    /// Parses the content of the file.
    ///
    /// # Errors
    ///
    /// Returns the first error in the file.
    pub fn parse(content: &[u8]) -> Result<Self, KnownError> {
        let text = strongroom_text::decode(content)?;
        let file: File = toml::from_str(&text).map_err(|error| {
            let before_error = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            KnownError::Syntax {
                line: before_error.matches('\n').count() + 1,
                problem: error.message().to_owned(),
            }
        })?;

        let mut entries = Vec::new();
        for (raw, number) in file.known.into_iter().zip(1..) {
            entries.push(Entry::new(raw).map_err(|problem| KnownError::Entry { number, problem })?);
        }
        Ok(Self(entries))
    }

    /// Returns the user's reason for accepting the finding with this ID and these runs, if it's known.
    pub(crate) fn reason_for_finding(&self, id: &str, runs: &[&Run]) -> Option<&str> {
        let entry = self.0.iter().find(|entry| runs.iter().any(|run| entry.matches(id, run)))?;
        Some(&entry.reason)
    }

    /// Returns the user's reason for accepting the hint with this ID, if it's known.
    pub(crate) fn reason_for_hint(&self, id: &str) -> Option<&str> {
        let entry = self.0.iter().find(|entry| entry.has_id(id))?;
        Some(&entry.reason)
    }

    /// Returns the IDs of the known findings, without the IDs of hints.
    pub(crate) fn finding_ids(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .flat_map(|entry| &entry.ids)
            .map(String::as_str)
            .filter(|id| !id.starts_with(hints::ID_PREFIX))
    }
}

impl Entry {
    fn new(raw: RawEntry) -> Result<Self, EntryError> {
        let entry = Self {
            ids: parse_each(raw.id, |id| Ok(id.trim().to_ascii_lowercase()))?,
            results: parse_each(raw.result, parse_result)?,
            calls: parse_each(raw.calls, |pattern| {
                function_pattern(&pattern).map_err(|error| EntryError::UnknownFunction(pattern, error))
            })?,
            failures: parse_each(raw.failures, |name| {
                name.parse().map_err(|error| EntryError::UnknownFailure(name, error))
            })?,
            reason: raw.reason,
        };

        if entry.reason.trim().is_empty() {
            return Err(EntryError::EmptyReason);
        }
        if !entry.has_condition() {
            return Err(EntryError::NoCondition);
        }
        Ok(entry)
    }

    fn has_condition(&self) -> bool {
        !(self.ids.is_empty() && self.results.is_empty() && self.calls.is_empty() && self.failures.is_empty())
    }

    fn has_id(&self, id: &str) -> bool {
        self.ids.iter().any(|known| known == id)
    }

    fn matches(&self, id: &str, run: &Run) -> bool {
        (self.ids.is_empty() || self.has_id(id))
            && (self.results.is_empty() || self.results.contains(&run.result))
            && (self.calls.is_empty()
                || self.calls.iter().any(|pattern| matches_function(pattern, &run.plan.function)))
            && (self.failures.is_empty() || self.failures.contains(&run.plan.failure))
    }
}

fn parse_each<T>(
    values: Option<StringOrList>,
    parse: impl Fn(String) -> Result<T, EntryError>,
) -> Result<Vec<T>, EntryError> {
    let values = match values {
        None => Vec::new(),
        Some(StringOrList::String(value)) => vec![value],
        Some(StringOrList::List(values)) => values,
    };
    values.into_iter().map(parse).collect()
}

fn parse_result(name: String) -> Result<RunResult, EntryError> {
    let result = RunResult::ALL.into_iter().find(|result| result.name().eq_ignore_ascii_case(name.trim()));
    result.ok_or(EntryError::UnknownResult(name))
}
