//! What the runner needs from the program that uses it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ClusterStatus, ObjectSummary, Status};
use strongroom_daemon_home::Home;
use strongroom_softhsm_files::TokenDirectory;

use crate::error::RunnerError;

/// The variables with which programs find a cluster.
pub type Environment = BTreeMap<&'static str, OsString>;

/// Creates and describes clusters. Its methods fail with [`RunnerError::Host`].
pub trait Host: Sync {
    /// Returns the arguments with which this program runs [`crate::supervisor::serve`].
    fn supervisor_arguments(&self) -> &[&str];

    /// Prepares a new home directory for its first daemon.
    fn prepare_home(&self, home: &Home) -> Result<(), RunnerError>;

    /// Creates the cluster in a daemon that has just started. `folder` is for files that the variables name.
    fn create_cluster(&self, home: &Home, folder: &Path, status: Status) -> Result<Environment, RunnerError>;

    /// Makes a copy of that cluster ready for a run.
    fn open_cluster(&self, home: &Home, folder: &Path, status: Status) -> Result<Environment, RunnerError>;

    /// Stops a daemon so that its home directory can be copied.
    fn stop_daemon(&self, home: &Home) -> Result<(), RunnerError>;

    /// Returns a text that changes with the options of the cluster.
    fn fingerprint(&self) -> String;

    /// Returns the daemons of the SoftHSM tokens that programs with these variables have used.
    fn token_daemons(&self, environment: &Environment) -> Vec<TokenDaemon>;

    /// Returns the objects of a SoftHSM token.
    fn token_objects(&self, directory: &TokenDirectory) -> Vec<ObjectSummary>;

    /// Returns warnings about the cluster's options that the command's SoftHSM tokens or own clusters lack.
    fn ignored_options(&self, cluster: &ClusterStatus, environment: &Environment) -> Vec<String>;

    /// Returns sentences about the calls in a recording that AWS CloudHSM would refuse.
    fn advice(&self, recording: &[u8]) -> Vec<String>;
}

/// The daemon of a SoftHSM token.
#[derive(Debug)]
pub struct TokenDaemon {
    /// The token's directory.
    pub directory: PathBuf,
    /// The daemon's home directory, while it runs.
    pub home: Option<Home>,
}
