//! The errors that end an exploration without a result.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use strongroom_daemon_control::ControlError;

/// Why an exploration has no result. Each message states what failed, and what the user should change.
///
/// The type is serializable because the helper processes in `supervisor/` send their errors to the main
/// process.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum RunnerError {
    /// The command can't be explored, or there is no finding to replay.
    #[error("{0}")]
    Rejected(String),
    /// A file can't be read or written.
    #[error("{0}")]
    File(String),
    /// The daemon rejected a fault plan.
    #[error("{0}")]
    FaultPlan(String),
    /// A request to the daemon failed. Supervisors never return this variant, so it isn't serialized.
    #[serde(skip)]
    #[error(transparent)]
    Control(#[from] ControlError),
    /// A method of [`Host`](crate::Host) failed. The message is ready to print.
    #[error("{0}")]
    Host(String),
}

impl RunnerError {
    pub(crate) fn rejected(message: impl Into<String>) -> Self {
        Self::Rejected(message.into())
    }
}

/// Returns a function for `map_err` that produces the message "PATH can't be ACTION: ERROR". `action` is a
/// past participle, such as `written`.
pub(crate) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RunnerError + use<> {
    let path = path.to_owned();
    move |error| RunnerError::File(format!("{} can't be {action}: {error}", path.display()))
}
