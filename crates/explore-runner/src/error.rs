//! Why an exploration has no result.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::ControlError;

/// Why an exploration has no result. Each message says what failed, and what to change.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum RunnerError {
    /// The command can't be explored, or there is nothing to repeat.
    #[error("{0}")]
    Refused(String),
    /// A file can't be read or written.
    #[error("{0}")]
    File(String),
    /// The daemon has refused a fault plan.
    #[error("{0}")]
    FaultPlan(String),
    /// A request to the daemon has failed. Supervisors, which serialize their errors, send none.
    #[serde(skip)]
    #[error(transparent)]
    Control(#[from] ControlError),
    /// The host has failed. Its message is complete.
    #[error("{0}")]
    Host(String),
}

impl RunnerError {
    pub(crate) fn refused(message: impl Into<String>) -> Self {
        Self::Refused(message.into())
    }
}

/// Returns a function that says that a file can't be `done`, such as "written".
pub(crate) fn file_failure(done: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RunnerError + use<> {
    let path = path.to_owned();
    move |error| RunnerError::File(format!("{} can't be {done}: {error}", path.display()))
}
