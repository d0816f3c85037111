//! Tracks a *trial*: one run of a test under [`explore`](crate::explore). The first trial records the test's
//! calls, and each later one injects a fault.

use std::mem;
use std::sync::{MutexGuard, PoisonError};

use super::Failure;
use super::recording::{Recording, RecordingError};
use crate::cluster::Cluster;

/// The state of a run. It's stored in the [`Cluster`], because the test can end the recording or the fault
/// early, by calling [`Cluster::clear_plan`].
#[derive(Debug, Default)]
pub(crate) enum Trial {
    /// No run is in progress on this cluster.
    #[default]
    None,
    /// The test's calls are being recorded.
    Recording(Recording),
    /// The recording has ended, and has yielded the failures to inject.
    Recorded(Result<Vec<Failure>, RecordingError>),
    /// The fault plan that injects this run's failure is loaded.
    Loaded,
    /// The fault plan is no longer in effect. `has_fired` is true if its fault hit a call.
    Ended { has_fired: bool },
}

impl Cluster {
    /// Loads the fault plan of `failure`. If `failure` is `None`, starts a recording instead, and passes
    /// `arguments` to `strongroom trace plans`.
    pub(super) fn start_trial(&self, failure: Option<&Failure>, arguments: &[String]) {
        let trial = match failure {
            Some(failure) => {
                self.replace_plan(&failure.plan);
                Trial::Loaded
            }
            None => {
                Trial::Recording(Recording::start(self.cluster_command(&["trace", "plans"]).args(arguments)))
            }
        };
        *self.trial() = trial;
    }

    /// Stops the recording, or records whether the loaded fault has fired. Further calls have no effect.
    pub(crate) fn end_trial(&self) {
        let mut trial = self.trial();
        *trial = match mem::take(&mut *trial) {
            Trial::Recording(recording) => Trial::Recorded(recording.finish()),
            Trial::Loaded => Trial::Ended { has_fired: self.plan().iter().any(|fault| fault.happened > 0) },
            unchanged => unchanged,
        };
    }

    /// Like [`Self::end_trial`], but also clears the fault plan if the test hasn't done so. Returns the run's
    /// final state, and resets the cluster's state to [`Trial::None`].
    pub(super) fn take_finished_trial(&self) -> Trial {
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
