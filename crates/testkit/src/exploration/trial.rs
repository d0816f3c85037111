//! One run of an exploring test: its recording, or its fault.

use std::mem;
use std::sync::{MutexGuard, PoisonError};

use super::Failure;
use super::recording::Recording;
use crate::cluster::Cluster;

/// The state of a run. The cluster holds it, because the test ends the run's fault by clearing the plan.
#[derive(Debug, Default)]
pub(crate) enum Trial {
    /// The cluster isn't explored.
    #[default]
    None,
    Recording(Recording),
    /// The failures of the recorded calls, or why there are none.
    Recorded(Result<Vec<Failure>, String>),
    /// A failure's plan is loaded.
    Loaded,
    Ended {
        happened: bool,
    },
}

impl Cluster {
    /// Loads a failure's plan. Without a failure, it begins to record, with arguments for `strongroom trace plans`.
    pub(super) fn begin_trial(&self, failure: Option<&Failure>, arguments: &[String]) {
        let trial = match failure {
            Some(failure) => {
                self.replace_plan(&failure.plan);
                Trial::Loaded
            }
            None => Trial::Recording(Recording::start(self.on_nodes(&["trace", "plans"]).args(arguments))),
        };
        *self.trial() = trial;
    }

    /// Ends the recording, or notes whether the fault has happened. Does nothing the second time.
    pub(crate) fn end_trial(&self) {
        let mut trial = self.trial();
        *trial = match mem::take(&mut *trial) {
            Trial::Recording(recording) => Trial::Recorded(recording.finish()),
            Trial::Loaded => Trial::Ended { happened: self.plan().iter().any(|fault| fault.happened > 0) },
            other => other,
        };
    }

    /// Ends the run and its fault, unless the test has done that. Returns the run's last state.
    pub(super) fn finish_trial(&self) -> Trial {
        if matches!(*self.trial(), Trial::Loaded) {
            self.clear_plan();
        }
        self.end_trial();
        mem::take(&mut *self.trial())
    }

    fn trial(&self) -> MutexGuard<'_, Trial> {
        self.trial.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
