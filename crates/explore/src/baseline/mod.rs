//! What the command does without faults. Only what all such runs have in common is expected of a run with a fault.

mod output;
mod state;

use std::collections::BTreeMap;

use crate::report::Printed;
use crate::{Observation, detail, digest};
pub(crate) use output::{ExpectedOutput, Strictness, data};
pub(crate) use state::ExpectedState;

/// The runs of one command without faults.
#[derive(Clone, Debug)]
pub struct Baseline {
    /// The time of the longest run.
    pub seconds: f64,
    /// The number of calls in the run with the most.
    pub calls: usize,
    /// What the first run printed.
    pub printed: Printed,
    /// A hash of the calls, if they are the same in all runs.
    pub outline: Option<String>,
    pub(crate) output: ExpectedOutput,
    pub(crate) state: ExpectedState,
    /// The state after two runs, if a second run succeeds.
    pub(crate) after_two: Option<ExpectedState>,
    /// Whether the command fails if it runs twice, as one does that refuses to create a key again.
    pub refuses_second_run: bool,
    /// The fewest successful calls of each function.
    pub(crate) successes: BTreeMap<String, usize>,
    /// The most failed calls of each function.
    pub(crate) failures: BTreeMap<String, usize>,
    pub(crate) open_sessions: usize,
    pub(crate) failed_tests: usize,
    /// Everything that the first run printed, in which a message of a crash means nothing.
    pub(crate) messages: String,
}

/// A way in which a run differs from the baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// The clause for the report.
    pub(crate) text: String,
    /// The same without names and numbers. Runs with the same cause are one finding.
    pub(crate) cause: String,
    /// Whether the baselines may have agreed by chance.
    pub(crate) is_uncertain: bool,
}

impl Difference {
    pub(crate) fn new(text: String, cause: impl Into<String>) -> Self {
        Self { text, cause: cause.into(), is_uncertain: false }
    }

    pub(crate) fn uncertain_if(self, is_uncertain: bool) -> Self {
        Self { is_uncertain, ..self }
    }
}

impl Baseline {
    /// Learns from the first run, which has succeeded.
    pub fn new(run: &Observation) -> Self {
        let second = run.second.as_ref();
        Self {
            seconds: run.ended.seconds,
            calls: run.recording.len(),
            printed: detail::printed(&run.ended),
            outline: Some(outline(run)),
            output: ExpectedOutput::new(&run.ended),
            state: ExpectedState::new(&run.state),
            after_two: second
                .filter(|second| second.ended.is_success())
                .map(|second| ExpectedState::new(&second.state)),
            refuses_second_run: second.is_some_and(|second| !second.ended.is_success()),
            successes: run.recording.tally(|call| call.is_ok()),
            failures: run.recording.tally(|call| call.has_failed()),
            open_sessions: run.recording.open_sessions(),
            failed_tests: run.failed_tests.unwrap_or_default(),
            messages: format!("{}\n{}", run.ended.stdout, run.ended.stderr),
        }
    }

    /// Learns from another run that has succeeded.
    pub fn add(&mut self, run: &Observation) {
        self.seconds = self.seconds.max(run.ended.seconds);
        self.calls = self.calls.max(run.recording.len());
        self.outline.take_if(|known| *known != outline(run));
        self.output.add(&run.ended);
        self.state.add(&run.state);
        keep_common(&mut self.successes, &run.recording.tally(|call| call.is_ok()));
        for (function, count) in run.recording.tally(|call| call.has_failed()) {
            let most = self.failures.entry(function).or_default();
            *most = count.max(*most);
        }
        self.open_sessions = self.open_sessions.max(run.recording.open_sessions());
        self.failed_tests = self.failed_tests.max(run.failed_tests.unwrap_or_default());
    }

    /// Returns sentences about what can't be compared.
    pub fn notes(&self) -> Vec<String> {
        let calls = self.outline.is_none().then_some(
            "The command's calls differ from run to run. So plans also name the mechanism and the key of a call, and some \
             faults may not happen. Fixed input and one thread make runs the same.",
        );
        calls.into_iter().chain(self.output.note()).map(str::to_owned).collect()
    }
}

fn outline(run: &Observation) -> String {
    digest(&format!("{:?}", run.recording.outline()))
}

/// Counts equal things.
fn tally<T: Ord>(things: impl IntoIterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for thing in things {
        *counts.entry(thing).or_default() += 1;
    }
    counts
}

/// Lowers each count to that of another tally.
fn keep_common<T: Ord>(counts: &mut BTreeMap<T, usize>, other: &BTreeMap<T, usize>) {
    counts.retain(|thing, count| {
        *count = other.get(thing).map_or(0, |other| *other.min(count));
        *count > 0
    });
}
