//! Errors that keep the daemon from starting.

use std::path::PathBuf;

use strongroom_daemon_home::HomeError;

use crate::aws::{AwsError, XksError};
use crate::config::ConfigError;
use crate::manager::StartError;

/// Why the daemon doesn't start. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration file can't be used.
    #[error("the configuration {}: {problem}", file.display())]
    Config {
        /// The path of the configuration file.
        file: PathBuf,
        /// The error, with its position in the file if that is known.
        problem: ConfigError,
    },
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The clusters can't be opened.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The AWS APIs can't be served.
    #[error(transparent)]
    Aws(#[from] AwsError),
    /// The external key store (XKS) proxy can't be served.
    #[error(transparent)]
    Xks(#[from] XksError),
}
