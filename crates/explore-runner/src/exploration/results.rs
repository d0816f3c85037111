//! What the runs of an exploration have shown so far.

use std::collections::{BTreeMap, HashMap, HashSet};

use strongroom_explore::{EvaluatedRun, Mistake, Plan};

use crate::exploration::waits::Waits;
use crate::trial::Observed;

/// The most unconfirmed runs whose output and calls stay in memory.
const MAX_SUSPECTS: usize = 16;

/// What has run so far.
#[derive(Default)]
pub(crate) struct Results {
    /// The runs, by the places of their plans.
    pub(crate) runs: BTreeMap<usize, EvaluatedRun>,
    /// For the key of each confirmed cause, the place and the run of its best example.
    examples: HashMap<String, (usize, Observed)>,
    /// The runs that wait for their confirmation, or never got one, by their places.
    suspects: HashMap<usize, Observed>,
    pub(crate) waits: Waits,
    /// The headings and IDs that the progress has shown.
    pub(crate) announced: HashSet<(&'static str, String)>,
}

impl Results {
    /// Reports whether a run is no finding, or one that has a better example.
    pub(crate) fn is_settled(&self, place: usize, judged: &EvaluatedRun) -> bool {
        // The rank decides, so a command's report is the same with any number of jobs.
        judged.cause.as_ref().is_none_or(|cause| {
            self.examples
                .get(&cause.key)
                .is_some_and(|(best, _)| (self.runs[best].rank(), *best) < (judged.rank(), place))
        })
    }

    /// Reports whether a run has a cause that is confirmed.
    pub(crate) fn is_confirmed(&self, judged: &EvaluatedRun) -> bool {
        judged.cause.as_ref().is_some_and(|cause| self.examples.contains_key(&cause.key))
    }

    /// Reports whether a plan resembles one after which the program hangs.
    pub(crate) fn expects_deadlock(&self, plan: &Plan, has_server: bool) -> bool {
        let function = |plan: &Plan| plan.caller.as_ref().and_then(|frame| frame.function.clone());
        // An outage lasts until a command reaches the call after which it hangs, wherever it begins.
        let reaches_all_calls = plan.failure.spec().is_outage() && !has_server;
        self.examples.values().map(|(place, _)| &self.runs[place]).any(
            |EvaluatedRun { cause, run, .. }| {
                cause.as_ref().is_some_and(|cause| cause.mistake == Mistake::Deadlock)
                    && (reaches_all_calls || function(&run.plan) == function(plan))
            },
        )
    }

    /// Returns what was observed in the example of a finding.
    pub(crate) fn evidence(&self, example: &EvaluatedRun) -> Option<&Observed> {
        match self.examples.get(&example.cause.as_ref()?.key) {
            Some((_, observed)) => Some(observed),
            None => self
                .suspects
                .iter()
                .find(|(place, _)| self.runs[place].run.plan == example.run.plan)
                .map(|(_, observed)| observed),
        }
    }

    /// Adds a run, which may become the example of its finding.
    pub(crate) fn add(&mut self, place: usize, judged: EvaluatedRun, observed: Observed) {
        self.suspects.remove(&place);
        if let Some(cause) = judged.cause.as_ref().filter(|_| judged.confirmed) {
            self.waits.outlasted(&cause.symptom);
            if !self.is_settled(place, &judged) {
                self.examples.insert(cause.key.clone(), (place, observed));
            }
        } else if judged.cause.is_some() && self.suspects.len() < MAX_SUSPECTS {
            self.suspects.insert(place, observed);
        }
        self.runs.insert(place, judged);
    }
}
