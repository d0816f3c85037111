//! Collects the finished runs of an exploration, and keeps the best example of each finding.
//!
//! Runs that expose the same mistake have the same *cause*. A cause is *confirmed* once a run has reproduced
//! it.

use std::collections::{BTreeMap, HashMap, HashSet};

use strongroom_explore::{EvaluatedRun, Mistake, Plan};

use super::waits::Waits;
use crate::trial::TrialResult;

/// The maximum number of unconfirmed runs whose full output and recording are kept in memory.
const MAX_UNCONFIRMED_RESULTS: usize = 16;

/// The results so far. A run is identified by the index of its plan in the agenda.
#[derive(Default)]
pub(super) struct Results {
    pub(super) runs: BTreeMap<usize, EvaluatedRun>,
    /// Maps the key of each confirmed cause to the index and the full result of its best example.
    examples: HashMap<String, (usize, TrialResult)>,
    /// The full results of the runs whose findings aren't confirmed.
    unconfirmed: HashMap<usize, TrialResult>,
    pub(super) waits: Waits,
    /// The heading and the cause ID of each progress message so far, so that none is printed twice.
    pub(super) printed: HashSet<(&'static str, String)>,
}

impl Results {
    /// Reports whether a run is a finding, and is a better example than any confirmed run with the same
    /// cause.
    pub(super) fn is_best_example(&self, index: usize, run: &EvaluatedRun) -> bool {
        let Some(cause) = &run.cause else { return false };
        let Some((best, _)) = self.examples.get(&cause.key) else { return true };

        // Break ties by the plan's index and not by which run finished first, so that the report is the same
        // for any number of jobs.
        (run.rank(), index) <= (self.runs[best].rank(), *best)
    }

    /// Reports whether any run has confirmed this run's cause.
    pub(super) fn has_confirmed_cause(&self, run: &EvaluatedRun) -> bool {
        run.cause.as_ref().is_some_and(|cause| self.examples.contains_key(&cause.key))
    }

    /// Reports whether a plan is likely to run into a deadlock that is already confirmed.
    pub(super) fn expects_deadlock(&self, plan: &Plan, has_server: bool) -> bool {
        // Without a server, an outage lasts until the end of the run. So wherever it starts, it can also hit
        // the call that causes the deadlock.
        let reaches_all_calls = plan.failure.spec().is_outage() && !has_server;

        self.examples.values().any(|(index, _)| {
            let EvaluatedRun { cause, run, .. } = &self.runs[index];
            cause.as_ref().is_some_and(|cause| cause.mistake == Mistake::Deadlock)
                && (reaches_all_calls || run.plan.calling_function() == plan.calling_function())
        })
    }

    /// Returns the full output and recording for the example of a finding, if they were kept.
    pub(super) fn evidence(&self, example: &EvaluatedRun) -> Option<&TrialResult> {
        if let Some((_, result)) = self.examples.get(&example.cause.as_ref()?.key) {
            return Some(result);
        }

        let (_, result) =
            self.unconfirmed.iter().find(|(index, _)| self.runs[index].run.plan == example.run.plan)?;
        Some(result)
    }

    /// Adds a run, or replaces an earlier run of the same plan. The run may become its finding's example.
    pub(super) fn add(&mut self, index: usize, run: EvaluatedRun, result: TrialResult) {
        self.unconfirmed.remove(&index);

        if let Some(cause) = &run.cause {
            if run.confirmed {
                self.waits.record_no_recovery(&cause.symptom);
                if self.is_best_example(index, &run) {
                    self.examples.insert(cause.key.clone(), (index, result));
                }
            } else if self.unconfirmed.len() < MAX_UNCONFIRMED_RESULTS {
                self.unconfirmed.insert(index, result);
            }
        }

        self.runs.insert(index, run);
    }
}
