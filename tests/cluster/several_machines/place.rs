//! One member of etcd and several data directories, all on this machine.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use strongroom_testkit::{run, run_with, strongroom};
use strongroom_tests::etcd::Member;
use strongroom_tests::installation::{CRYPTO_USER, PATIENCE};
use strongroom_tests::program;

/// An etcd, and data directories beside it.
pub(super) struct Place {
    folder: PathBuf,
    pub(super) etcd: Member,
}

impl Place {
    pub(super) fn new(more: &[&str]) -> Self {
        let folder = env::temp_dir();
        let etcd = Member::alone(&folder, more);
        Self { folder, etcd }
    }

    pub(super) fn home(&self, name: &str) -> PathBuf {
        self.folder.join(name).join("h")
    }

    pub(super) fn strongroom(&self, home: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(strongroom());
        command.args(arguments).arg("--home").arg(self.home(home));
        command.env("STRONGROOM_PIN", CRYPTO_USER).env("STRONGROOM_ROLE", "crypto-user");
        command
    }

    /// Returns the command that creates a cluster in etcd.
    pub(super) fn up(&self, home: &str) -> Command {
        let store = format!("etcd://{}", self.etcd.address);
        self.strongroom(home, &["up", "--store", &store, "--nodes", "1", "--crypto-user", CRYPTO_USER])
    }

    pub(super) fn restart_etcd(&mut self, meanwhile: impl FnOnce(&Path)) {
        self.etcd.kill();
        meanwhile(&self.folder);
        self.etcd.start(Command::new(program("etcd", "etcd-server")));
    }

    /// Calls etcd's HTTP interface, as its administrator does.
    pub(super) fn call_etcd(&self, path: &str, request: &Value) -> Value {
        let mut curl = Command::new(program("curl", "curl"));
        curl.args(["-sSf", "--max-time", "20", "-d", &request.to_string()]);
        let answer = run(curl.arg(format!("http://{}/v3/{path}", self.etcd.address))).stdout();
        serde_json::from_str(&answer).expect("JSON")
    }

    pub(super) fn keys(&self, home: &str) -> String {
        run(&mut self.strongroom(home, &["key", "list"])).stdout()
    }

    pub(super) fn create_key(&self, label: &str) {
        run(&mut self.new_key(home_of_all(), label));
    }

    pub(super) fn new_key(&self, home: &str, label: &str) -> Command {
        let arguments = ["key", "generate-symmetric", "aes", "--key-length-bytes", "32", "--label", label];
        self.strongroom(home, &arguments)
    }
}

/// The data directory in which most tests create their cluster.
const fn home_of_all() -> &'static str {
    "a"
}

/// Runs a command that must fail, and checks what it says.
#[track_caller]
pub(super) fn refused(command: &mut Command, expected: &str) {
    let ended = run_with(command, b"", PATIENCE).expect_failure();
    assert!(ended.report().contains(expected), "it doesn't say {expected:?}: {}", ended.report());
}
