//! A step and its allowed effects on the state.

use std::fmt;

use strongroom_node::state::RecordKey;

use super::effects::{Effect, Outcome};

/// A step.
#[derive(Debug)]
pub(super) struct Action {
    /// Its kind, for the statistics.
    pub(super) kind: &'static str,
    /// Its description.
    pub(super) what: String,
    /// Its result, in one word.
    pub(super) end: String,
    pub(super) outcome: Outcome,
    /// The result for its effects.
    pub(super) may: Vec<Effect>,
    /// The effects in one change, which are complete if the step was acknowledged.
    pub(super) must: Vec<Effect>,
    /// The effects that are possible even if the step was refused.
    pub(super) anyway: Vec<Effect>,
    /// The stale records that this step updates on nodes.
    pub(super) replicates: Vec<RecordKey>,
}

impl Action {
    /// Creates a step without effects.
    pub(super) fn new(kind: &'static str, what: impl Into<String>) -> Self {
        let (what, end, outcome) = (what.into(), String::new(), Outcome::Done);
        Self {
            kind,
            what,
            end,
            outcome,
            may: Vec::new(),
            must: Vec::new(),
            anyway: Vec::new(),
            replicates: Vec::new(),
        }
    }

    pub(super) fn ended(mut self, end: impl Into<String>, outcome: Outcome) -> Self {
        self.end = end.into();
        self.outcome = outcome;
        self
    }

    pub(super) fn must(mut self, effects: impl IntoIterator<Item = Effect>) -> Self {
        self.must.extend(effects);
        self
    }

    pub(super) fn anyway(mut self, effects: impl IntoIterator<Item = Effect>) -> Self {
        self.anyway.extend(effects);
        self
    }

    pub(super) fn may(mut self, effects: impl IntoIterator<Item = Effect>) -> Self {
        self.may.extend(effects);
        self
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind, self.what)?;
        if self.end.is_empty() { Ok(()) } else { write!(f, ": {}", self.end) }
    }
}
