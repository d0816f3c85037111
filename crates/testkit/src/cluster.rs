//! A temporary cluster for a test.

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

/// Variables that would make the daemon or a client use another home directory or user.
pub(crate) const FOREIGN: [&str; 10] = [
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

/// A cluster with its own daemon and home directory. Dropping it stops the daemon and deletes the directory.
#[derive(Debug)]
pub struct Cluster {
    /// Dropped before the folder.
    _guard: Guard,
    folder: TempDir,
    pub(crate) builder: Builder,
    pub(crate) up: Up,
    officer_password: Option<String>,
    /// The configuration of clients that connect over TLS.
    far: Option<PathBuf>,
    /// The run of an exploring test.
    pub(crate) trial: Mutex<Trial>,
    /// Whether the test has loaded the present plan itself. An exploration reports its own plans.
    pub(crate) has_own_plan: AtomicBool,
}

/// The output of `strongroom up`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Up {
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
    /// Returns a builder for a cluster with other than the default settings.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Starts the default cluster: 2 nodes, profile `standard`, officer `admin`, crypto user `app`.
    ///
    /// # Panics
    ///
    /// As [`Builder::start`].
    #[track_caller]
    pub fn start() -> Self {
        Self::builder().start()
    }

    /// Starts a cluster without users, for `C_InitToken`.
    ///
    /// # Panics
    ///
    /// As [`Builder::start`].
    #[track_caller]
    pub fn uninitialized() -> Self {
        Self::builder().uninitialized().start()
    }

    /// Returns the daemon's home directory.
    pub fn home(&self) -> PathBuf {
        self.folder.path().join("h")
    }

    /// Returns a directory for the test's own files, which is deleted with the cluster. Other users can read files in it.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the path of the module, `libstrongroom_pkcs11.so`. All clusters have the same one, and the
    /// environment decides which it uses. For several clusters in a process, use [`Self::bound_module`].
    pub fn module(&self) -> &Path {
        &self.up.module
    }

    /// Returns the path of the client's configuration, `client.toml`.
    pub fn config(&self) -> &Path {
        self.far.as_deref().unwrap_or(&self.up.config)
    }

    /// Returns the TLS address of each node, as `IP:PORT`.
    pub fn addresses(&self) -> Vec<&str> {
        self.up.nodes.iter().filter_map(|node| node.address.as_deref()).collect()
    }

    /// Returns the certificate of the CA that signed the cluster certificate.
    pub fn ca(&self) -> PathBuf {
        self.home().join("authorities/customerCA.crt")
    }

    /// Runs `strongroom configure` with the first node's address and more arguments, to write the configuration `file`.
    ///
    /// # Panics
    ///
    /// When it takes too long.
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
    /// When there is none.
    #[track_caller]
    pub fn pin(&self) -> &str {
        &self.up.crypto_users.first().expect("a cluster with a crypto user").pin
    }

    /// Returns the PIN of a crypto user, `name:password`.
    ///
    /// # Panics
    ///
    /// When there is none of this name.
    #[track_caller]
    pub fn pin_of(&self, name: &str) -> &str {
        let found = self.up.crypto_users.iter().find(|user| user.username == name);
        &found.unwrap_or_else(|| panic!("no crypto user {name} was made")).pin
    }

    /// Returns the officer's password.
    ///
    /// # Panics
    ///
    /// When the cluster was made without users.
    #[track_caller]
    pub fn officer_password(&self) -> &str {
        self.officer_password.as_deref().expect("a cluster with an officer")
    }

    /// Returns the officer's PIN, `admin:password`.
    ///
    /// # Panics
    ///
    /// When the cluster was made without users.
    #[track_caller]
    pub fn officer_pin(&self) -> String {
        format!("admin:{}", self.officer_password())
    }

    /// Returns the daemon's process id.
    pub fn daemon_pid(&self) -> u32 {
        self.up.pid
    }

    /// Returns the endpoint of the AWS APIs, if the cluster has the option `--aws`.
    pub fn aws_endpoint(&self) -> Option<&str> {
        self.up.aws_endpoint.as_deref()
    }

    /// Returns the environment variables that a client needs.
    pub fn envs(&self) -> [(&'static str, &Path); 1] {
        [("STRONGROOM_CONFIG", self.config())]
    }

    /// Returns a command for a program, with the environment variables that a client needs.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        FOREIGN.iter().for_each(|name| {
            command.env_remove(name);
        });
        command.envs(self.envs());
        command
    }

    /// Returns a `strongroom` command for the cluster's home directory, to which the test can add arguments.
    pub fn strongroom(&self, subcommand: &[&str]) -> Command {
        let mut command = self.command(strongroom());
        command.env_remove("STRONGROOM_CONFIG").args(subcommand).arg("--home").arg(self.home());
        command
    }

    /// Sets the environment of this process so that a module loaded into it uses the cluster.
    ///
    /// The environment belongs to the whole process: call it before other threads run, in a test binary
    /// of its own.
    pub fn configure_this_process(&self) {
        for name in FOREIGN {
            // SAFETY: the documentation requires that no other thread reads the environment.
            unsafe { std::env::remove_var(name) };
        }
        for (name, value) in self.envs() {
            // SAFETY: as above.
            unsafe { std::env::set_var(name, value) };
        }
    }
}
