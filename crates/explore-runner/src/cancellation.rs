//! Ends an exploration early: at a signal, at the end of its budget, or because a job has failed.

use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;

use parking_lot::Mutex;

use crate::error::RunnerError;

/// Why an exploration ends early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Signal(i32),
    Budget,
    Error,
}

/// Tells all jobs at once.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    reason: OnceLock<Reason>,
    /// The connections to the supervisors. Each ends its run when its connection ends.
    supervisors: Mutex<Vec<UnixStream>>,
}

impl Stop {
    /// Ends all runs. The first reason stays.
    pub(crate) fn now(&self, reason: Reason) {
        let _ = self.reason.set(reason);
        // A supervisor may have ended already.
        self.supervisors.lock().drain(..).for_each(|connection| drop(connection.shutdown(Shutdown::Write)));
    }

    pub(crate) fn add(&self, supervisor: UnixStream) {
        self.supervisors.lock().push(supervisor);
    }

    pub(crate) fn reason(&self) -> Option<Reason> {
        self.reason.get().copied()
    }

    /// Fails if the exploration must end.
    pub(crate) fn check(&self) -> Result<(), RunnerError> {
        let message = match self.reason() {
            None => return Ok(()),
            Some(Reason::Budget) => {
                "the budget ended before the first fault was tried: give a larger --budget, or a shorter command"
            }
            Some(Reason::Signal(_) | Reason::Error) => {
                "the exploration was interrupted before the first fault was tried"
            }
        };
        Err(RunnerError::refused(message))
    }
}
