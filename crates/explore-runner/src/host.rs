//! The interface through which this crate has the `strongroom` command create and inspect clusters.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ClusterStatus, ObjectSummary, Status};
use strongroom_daemon_home::Home;
use strongroom_softhsm_files::TokenDirectory;

use crate::error::RunnerError;

/// The environment variables with which programs find a cluster.
pub type Environment = BTreeMap<&'static str, OsString>;

/// Creates and inspects clusters on behalf of the runner. The methods fail with [`RunnerError::Host`].
pub trait Host: Sync {
    /// Returns the arguments that make the current executable run [`crate::supervisor::serve`].
    fn supervisor_arguments(&self) -> &[&str];

    /// Prepares a new data directory for its first daemon.
    fn prepare_home(&self, home: &Home) -> Result<(), RunnerError>;

    /// Creates the cluster in a daemon that has just started, and returns the variables for `--setup`. Files
    /// that the variables refer to are written to `directory`.
    fn create_cluster(
        &self,
        home: &Home,
        directory: &Path,
        status: Status,
    ) -> Result<Environment, RunnerError>;

    /// Prepares a copy of the created cluster for a run, and returns the variables for the run's programs.
    fn open_cluster(&self, home: &Home, directory: &Path, status: Status)
    -> Result<Environment, RunnerError>;

    /// Stops a daemon so that its data directory can be copied.
    fn stop_daemon(&self, home: &Home) -> Result<(), RunnerError>;

    /// Returns a string that changes whenever the cluster's options do. An unfinished exploration is only
    /// resumed if this string is unchanged.
    fn fingerprint(&self) -> String;

    /// Returns the daemons of the SoftHSM tokens that programs with these variables have used.
    fn token_daemons(&self, environment: &Environment) -> Vec<TokenDaemon>;

    /// Returns the objects of a SoftHSM token.
    fn token_objects(&self, directory: &TokenDirectory) -> Vec<ObjectSummary>;

    /// Returns warnings about cluster options that have no effect. That happens if the command uses SoftHSM
    /// tokens, or starts its own clusters without those options.
    fn ignored_options(&self, cluster: &ClusterStatus, environment: &Environment) -> Vec<String>;

    /// Returns messages about the calls in a recording that AWS CloudHSM would reject.
    fn advice(&self, recording: &[u8]) -> Vec<String>;
}

/// The daemon that serves one token when Strongroom replaces SoftHSM. In that mode, each token has its own
/// daemon.
#[derive(Debug)]
pub struct TokenDaemon {
    /// The token's directory.
    pub directory: PathBuf,
    /// The daemon's data directory. `None` if the daemon isn't running.
    pub home: Option<Home>,
}
