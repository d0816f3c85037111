//! [`Cluster`], and the paths, credentials and commands with which a test uses it.

mod bound_module;
mod builder;
mod guard;
mod lifecycle;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use serde::Deserialize;
use tempfile::TempDir;

use crate::binaries::strongroom;
use crate::exploration::Trial;
use crate::process::{Finished, run_any};
pub use builder::Builder;
use guard::Guard;

/// The name of the data directory inside a cluster's temporary directory. It's short because the path of a
/// Unix socket is limited to 107 bytes.
const HOME_NAME: &str = "h";

/// The environment variables that are removed for a test. If a test inherited them, the daemon or a client
/// could use another data directory, user or log.
pub(crate) const CLEARED_VARIABLES: [&str; 10] = [
    "STRONGROOM_HOME",
    "STRONGROOM_CONFIG",
    "STRONGROOM_ROLE",
    "STRONGROOM_PIN",
    "CLOUDHSM_ROLE",
    "CLOUDHSM_PIN",
    "CLOUDHSM_CONFIG_FILENAME",
    "n3fips_password",
    "STRONGROOM_LOG",
    "STRONGROOM_LOG_FILE",
];

/// A cluster with its own daemon and data directory. Dropping it stops the daemon and deletes the directory.
#[derive(Debug)]
pub struct Cluster {
    /// Cleans up if the test process dies. Declared before `directory`, so that the guard is dropped first.
    _guard: Guard,
    directory: TempDir,
    pub(crate) builder: Builder,
    /// The output of the most recent `strongroom up`.
    pub(crate) up: UpOutput,
    officer_password: Option<String>,
    /// The path of the clients' configuration, if they connect over TLS.
    tls_config: Option<PathBuf>,
    /// The state of the current run, if the cluster belongs to a test that uses [`explore`](crate::explore).
    pub(crate) trial: Mutex<Trial>,
    /// Whether the test itself has loaded the current fault plan, as opposed to [`explore`](crate::explore).
    /// Only the test's own plan is checked for faults that never fired, because `explore` reports those
    /// itself.
    pub(crate) has_own_plan: AtomicBool,
}

/// The JSON output of `strongroom up`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct UpOutput {
    module: PathBuf,
    config: PathBuf,
    slot: u64,
    token_label: String,
    crypto_users: Vec<CryptoUser>,
    pub(crate) nodes: Vec<Node>,
    pid: u32,
    aws_endpoint: Option<String>,
}

#[derive(Debug, Deserialize)]
struct CryptoUser {
    username: String,
    pin: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Node {
    pub(crate) socket: PathBuf,
    pub(crate) address: Option<String>,
}

impl Cluster {
    /// Returns a builder for a cluster with custom settings.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Starts the default cluster: 2 nodes, profile `standard`, officer `admin`, crypto user `app`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster doesn't start, like [`Builder::start`].
    #[track_caller]
    pub fn start() -> Self {
        Self::builder().start()
    }

    /// Starts a cluster without users, for tests that call `C_InitToken`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster doesn't start, like [`Builder::start`].
    #[track_caller]
    pub fn uninitialized() -> Self {
        Self::builder().uninitialized().start()
    }

    /// Returns the daemon's data directory.
    pub fn home(&self) -> PathBuf {
        self.directory.path().join(HOME_NAME)
    }

    /// Returns a directory for the test's own files, which is deleted with the cluster. Other users can open
    /// files in it.
    pub fn folder(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the path of the module, `libstrongroom_pkcs11.so`. The path is the same for all clusters, and
    /// the environment determines which cluster the module uses. To use several clusters in one process, call
    /// [`Self::bound_module`].
    pub fn module(&self) -> &Path {
        &self.up.module
    }

    /// Returns the path of the clients' configuration, in the format of `client.toml`.
    pub fn config(&self) -> &Path {
        self.tls_config.as_deref().unwrap_or(&self.up.config)
    }

    /// Returns the TLS address of each node, as `IP:PORT`.
    pub fn addresses(&self) -> Vec<&str> {
        self.up.nodes.iter().filter_map(|node| node.address.as_deref()).collect()
    }

    /// Returns the path of the CA certificate with which clients verify the cluster's certificate.
    pub fn ca(&self) -> PathBuf {
        self.home().join("authorities/customerCA.crt")
    }

    /// Runs `strongroom configure` to write a client configuration for TLS to `file`. Passes the first node's
    /// address, the CA's certificate, and the arguments in `more`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster has no TLS address, or if the command times out.
    #[track_caller]
    pub fn configure(&self, file: &Path, more: &[&str]) -> Finished {
        let mut command = self.command(strongroom());
        command.args(["configure", "-a", self.addresses()[0], "--hsm-ca-cert"]).arg(self.ca()).args(more);
        run_any(command.arg("--config").arg(file))
    }

    /// Returns the number of the cluster's slot.
    pub fn slot(&self) -> u64 {
        self.up.slot
    }

    /// Returns the label of the token.
    pub fn token_label(&self) -> &str {
        &self.up.token_label
    }

    /// Returns the path of each node's socket.
    pub fn sockets(&self) -> Vec<&Path> {
        self.up.nodes.iter().map(|node| node.socket.as_path()).collect()
    }

    /// Returns the PIN of the first crypto user, `name:password`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster has no crypto user.
    #[track_caller]
    pub fn pin(&self) -> &str {
        &self.up.crypto_users.first().expect("a cluster with a crypto user").pin
    }

    /// Returns the PIN of a crypto user, `name:password`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster wasn't started with a crypto user of this name.
    #[track_caller]
    pub fn pin_of(&self, name: &str) -> &str {
        let user = self.up.crypto_users.iter().find(|user| user.username == name);
        &user.unwrap_or_else(|| panic!("no crypto user {name} was created")).pin
    }

    /// Returns the password of the officer `admin`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster was created without users.
    #[track_caller]
    pub fn officer_password(&self) -> &str {
        self.officer_password.as_deref().expect("a cluster with an officer")
    }

    /// Returns the officer's PIN, `admin:password`.
    ///
    /// # Panics
    ///
    /// Panics if the cluster was created without users.
    #[track_caller]
    pub fn officer_pin(&self) -> String {
        format!("admin:{}", self.officer_password())
    }

    /// Returns the daemon's process ID.
    pub fn daemon_pid(&self) -> u32 {
        self.up.pid
    }

    /// Returns the endpoint of the AWS APIs, if the cluster was started with the option `--aws`.
    pub fn aws_endpoint(&self) -> Option<&str> {
        self.up.aws_endpoint.as_deref()
    }

    /// Returns the environment variables that make a client use this cluster.
    pub fn envs(&self) -> [(&'static str, &Path); 1] {
        [("STRONGROOM_CONFIG", self.config())]
    }

    /// Returns a command for `program`, with an environment in which the module uses this cluster.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        for name in CLEARED_VARIABLES {
            command.env_remove(name);
        }
        command.envs(self.envs());
        command
    }

    /// Returns a `strongroom` command for the cluster's data directory, to which the test can add arguments.
    pub fn strongroom(&self, subcommand: &[&str]) -> Command {
        let mut command = self.command(strongroom());
        command.env_remove("STRONGROOM_CONFIG").args(subcommand).arg("--home").arg(self.home());
        command
    }

    /// Sets this process's environment, so that a module in this process uses the cluster.
    ///
    /// No other thread may access the environment during this call. Call it before starting other threads, in
    /// a test binary that contains no other tests.
    pub fn configure_this_process(&self) {
        for name in CLEARED_VARIABLES {
            // SAFETY: the caller ensures that no other thread accesses the environment, as this method's
            // documentation requires.
            unsafe { std::env::remove_var(name) };
        }

        for (name, value) in self.envs() {
            // SAFETY: the caller ensures that no other thread accesses the environment, as this method's
            // documentation requires.
            unsafe { std::env::set_var(name, value) };
        }
    }

    /// Returns a `strongroom` command like [`Self::strongroom`], which also selects this cluster by name.
    pub(crate) fn cluster_command(&self, arguments: &[&str]) -> Command {
        let mut command = self.strongroom(arguments);
        command.args(["--cluster", self.builder.cluster_name()]);
        command
    }
}
