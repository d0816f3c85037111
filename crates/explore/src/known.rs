//! The file of known findings, which don't make an exploration fail.

use serde::Deserialize;
use strongroom_model::wildcard::matches_function;

use crate::hints::ID_PREFIX;
use crate::report::Run;
use crate::{FailureKind, RunResult, function_pattern};

/// The known findings.
#[derive(Debug, Default)]
pub struct Known(Vec<Entry>);

/// A mistake in the file.
#[derive(Debug, thiserror::Error)]
pub enum KnownError {
    /// The file isn't text.
    #[error(transparent)]
    NotText(#[from] strongroom_text::NotText),
    /// The file isn't TOML with the right members.
    #[error("line {line}: {problem}")]
    Syntax {
        /// The line, from 1.
        line: usize,
        /// What is wrong.
        problem: String,
    },
    /// A value is wrong.
    #[error("entry {number}: {problem}")]
    Entry {
        /// The entry, from 1.
        number: usize,
        /// What is wrong.
        problem: String,
    },
}

/// A finding is known if one of its runs meets all conditions of an entry. An empty list is no condition.
#[derive(Debug)]
struct Entry {
    ids: Vec<String>,
    results: Vec<RunResult>,
    calls: Vec<String>,
    failures: Vec<FailureKind>,
    reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    known: Vec<Written>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    id: Option<Texts>,
    result: Option<Texts>,
    calls: Option<Texts>,
    failures: Option<Texts>,
    reason: String,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "write a quoted string, or a list of them")]
enum Texts {
    One(String),
    Several(Vec<String>),
}

impl Known {
    /// Reads the file.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn parse(file: &[u8]) -> Result<Self, KnownError> {
        let text = strongroom_text::decode(file)?;
        let file: File = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            KnownError::Syntax { line: before.matches('\n').count() + 1, problem: error.message().to_owned() }
        })?;
        let entries = file.known.into_iter().zip(1..);
        let entries = entries.map(|(written, number)| {
            Entry::new(written).map_err(|problem| KnownError::Entry { number, problem })
        });
        entries.collect::<Result<_, _>>().map(Self)
    }

    /// Returns why a finding with this ID and these runs is known.
    pub(crate) fn reason(&self, id: &str, runs: &[&Run]) -> Option<&str> {
        let meets = |entry: &Entry, run: &Run| {
            (entry.ids.is_empty() || entry.ids.iter().any(|known| known == id))
                && (entry.results.is_empty() || entry.results.contains(&run.result))
                && (entry.calls.is_empty()
                    || entry.calls.iter().any(|pattern| matches_function(pattern, &run.plan.function)))
                && (entry.failures.is_empty() || entry.failures.contains(&run.plan.failure))
        };
        let entry = self.0.iter().find(|entry| runs.iter().any(|run| meets(entry, run)))?;
        Some(&entry.reason)
    }

    /// Returns why the hint with this ID is known.
    pub(crate) fn reason_for_hint(&self, id: &str) -> Option<&str> {
        let entry = self.0.iter().find(|entry| entry.ids.iter().any(|known| known == id))?;
        Some(&entry.reason)
    }

    /// Returns the IDs of the known findings.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|entry| &entry.ids).map(String::as_str).filter(|id| !id.starts_with(ID_PREFIX))
    }
}

impl Entry {
    fn new(written: Written) -> Result<Self, String> {
        let entry = Self {
            ids: each(written.id, |id| Ok(id.trim().to_ascii_lowercase()))?,
            results: each(written.result, |name| {
                let found =
                    RunResult::ALL.into_iter().find(|result| result.name().eq_ignore_ascii_case(name.trim()));
                found.ok_or_else(|| {
                    format!("the results are {}", RunResult::ALL.map(RunResult::name).join(", "))
                })
            })?,
            calls: each(written.calls, function_pattern)?,
            failures: each(written.failures, str::parse)?,
            reason: written.reason,
        };
        if entry.reason.trim().is_empty() {
            return Err("its reason is empty; write why the finding doesn't count".to_owned());
        }
        if entry.ids.is_empty()
            && entry.results.is_empty()
            && entry.calls.is_empty()
            && entry.failures.is_empty()
        {
            return Err("it would hide all findings; give it an id, a result, calls or failures".to_owned());
        }
        Ok(entry)
    }
}

fn each<T>(texts: Option<Texts>, read: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    let texts = match texts {
        None => Vec::new(),
        Some(Texts::One(text)) => vec![text],
        Some(Texts::Several(texts)) => texts,
    };
    texts.iter().map(|text| read(text).map_err(|problem| format!("{text:?} is wrong: {problem}"))).collect()
}
