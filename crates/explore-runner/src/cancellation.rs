//! Cancels an exploration early: on a signal, when its time budget runs out, or because a job has failed.
//!
//! A *job* is a worker that performs one run at a time. Its *supervisor* is the helper process that starts
//! the run's programs.

use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;

use parking_lot::Mutex;

use crate::error::RunnerError;

/// Why an exploration was canceled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CancelReason {
    Signal(i32),
    Budget,
    Error,
}

/// The cancellation state that all jobs share.
#[derive(Debug, Default)]
pub(crate) struct Cancellation {
    reason: OnceLock<CancelReason>,
    /// The connections to the supervisors. A supervisor kills its current run when its connection closes.
    supervisors: Mutex<Vec<UnixStream>>,
}

impl Cancellation {
    /// Aborts all current runs. If this is called more than once, the first reason is kept.
    pub(crate) fn cancel(&self, reason: CancelReason) {
        // `set` fails if there already is a reason.
        let _ = self.reason.set(reason);

        for connection in self.supervisors.lock().drain(..) {
            // An error is ignored, because it means that the supervisor has already exited.
            let _ = connection.shutdown(Shutdown::Write);
        }
    }

    /// Registers a supervisor's connection, which [`Self::cancel`] will close.
    pub(crate) fn register(&self, supervisor: UnixStream) {
        self.supervisors.lock().push(supervisor);
    }

    pub(crate) fn reason(&self) -> Option<CancelReason> {
        self.reason.get().copied()
    }

    pub(crate) fn is_canceled(&self) -> bool {
        self.reason().is_some()
    }

    /// Reports whether a signal or the budget canceled the exploration, as opposed to an error in a job.
    pub(crate) fn is_interrupted(&self) -> bool {
        matches!(self.reason(), Some(CancelReason::Signal(_) | CancelReason::Budget))
    }

    /// Returns an error if the exploration has been canceled. The user only sees the error's message if the
    /// exploration has no results to report.
    pub(crate) fn check(&self) -> Result<(), RunnerError> {
        let message = match self.reason() {
            None => return Ok(()),
            Some(CancelReason::Budget) => {
                "the budget ran out before the first fault was tried: use a larger --budget or a shorter \
                 command"
            }
            Some(CancelReason::Signal(_) | CancelReason::Error) => {
                "the exploration was interrupted before the first fault was tried"
            }
        };
        Err(RunnerError::rejected(message))
    }
}
