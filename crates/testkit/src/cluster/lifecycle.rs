//! Starts, stops, kills and restarts a cluster's daemon, and cleans up when the cluster is dropped.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::guard::Guard;
use super::{Builder, Cluster, HOME_NAME, UpOutput};
use crate::exploration::report_test_name;
use crate::process::{Finished, run_with};
use crate::wait::wait_for_exit;

const UP_TIMEOUT: Duration = Duration::from_secs(60);
const DOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for `strongroom trace errors`.
const TRACE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of lines from the end of the daemon's log to print when a test panics.
const MAX_LOG_LINES: usize = 30;

impl Cluster {
    /// Creates a temporary directory with a data directory inside it, and starts a daemon there.
    #[track_caller]
    pub(super) fn create(builder: Builder) -> Self {
        report_test_name();

        // The prefix is short because the path of a Unix socket is limited to 107 bytes.
        let directory = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
        allow_traversal(directory.path());
        let home = directory.path().join(HOME_NAME);
        create_home(&home, &builder);

        let mut cluster = Self {
            _guard: Guard::start(directory.path(), &home),
            directory,
            builder,
            up: UpOutput::default(),
            officer_password: None,
            tls_config: None,
            trial: Mutex::default(),
            has_own_plan: AtomicBool::new(false),
        };
        cluster.start_again();

        if cluster.builder.by_tls {
            let tls_config = cluster.folder().join("far.toml");
            cluster.configure(&tls_config, &[]).expect_success();
            cluster.tls_config = Some(tls_config);
        }
        cluster
    }

    /// Kills the daemon with `SIGKILL`, and waits until it has exited.
    ///
    /// # Panics
    ///
    /// Panics if the daemon isn't running, or doesn't exit in time.
    #[track_caller]
    pub fn kill(&mut self) {
        self.end_own_plan();

        let pid = Pid::from_raw(self.up.pid.cast_signed()).expect("the daemon's process id");
        kill_process(pid, Signal::KILL)
            .unwrap_or_else(|error| panic!("the daemon, process {}, can't be killed: {error}", self.up.pid));
        assert!(wait_for_exit(self.up.pid, DOWN_TIMEOUT), "the killed daemon is still running");
    }

    /// Stops the daemon with `strongroom down`, and keeps the data directory.
    ///
    /// # Panics
    ///
    /// Panics if the command fails, or if the daemon doesn't exit in time.
    #[track_caller]
    pub fn stop(&mut self) {
        self.end_own_plan();

        self.run_down().expect_success();
        assert!(
            wait_for_exit(self.up.pid, DOWN_TIMEOUT),
            "`strongroom down` returned before the daemon exited"
        );
    }

    /// Starts the daemon again with the same data directory. A daemon that is already running keeps running.
    ///
    /// # Panics
    ///
    /// Panics if `strongroom up` fails.
    #[track_caller]
    pub fn start_again(&mut self) {
        let mut command = self.strongroom(&["up"]);
        command.args(self.builder.arguments());
        // Only the first start loads the seed file, so that a restart doesn't recreate deleted keys.
        if let Some(file) = self.builder.seed.take() {
            command.arg("--seed").arg(file);
        }

        let finished = run_with(&mut command, b"", UP_TIMEOUT).expect_success();
        for line in finished.stderr().lines().filter(|line| line.starts_with("warning: ")) {
            eprintln!("Strongroom: {line}");
        }

        let mut output: Value = serde_json::from_str(&finished.stdout())
            .unwrap_or_else(|error| panic!("this isn't JSON ({error}): {}", finished.report()));
        let officer = output["data"]["officer"].take();
        self.up = serde_json::from_value(output["data"].take())
            .unwrap_or_else(|error| panic!("not what `up` should print ({error}): {}", finished.report()));
        self.officer_password = officer["password_file"]
            .as_str()
            .map(|file| read_officer_password(file, self.builder.cluster_name()));

        if self.builder.has_plan() {
            self.start_own_plan(&self.list_plan());
        }
    }

    /// Restarts the daemon with [`Self::stop`] and [`Self::start_again`].
    ///
    /// # Panics
    ///
    /// Panics if either step fails.
    #[track_caller]
    pub fn restart(&mut self) {
        self.stop();
        self.start_again();
    }

    /// Returns the last ten calls that nodes rejected, oldest first, each with the reason. The result is
    /// empty if the daemon isn't running.
    ///
    /// # Panics
    ///
    /// Panics if the daemon doesn't respond in time.
    pub fn failed_calls(&self) -> Vec<String> {
        let finished = run_with(&mut self.cluster_command(&["trace", "errors"]), b"", TRACE_TIMEOUT);
        if finished.success() { finished.parse_member("lines") } else { Vec::new() }
    }

    /// Returns the content of the daemon's log, or an empty string if the log doesn't exist.
    pub fn log(&self) -> String {
        let log = fs::read(self.home().join("daemon.log")).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    #[track_caller]
    fn run_down(&self) -> Finished {
        run_with(&mut self.strongroom(&["down"]), b"", DOWN_TIMEOUT)
    }

    /// Prints the last failed calls and the end of the daemon's log, to help diagnose a failed test. Catches
    /// panics, because a second panic during unwinding would abort the process.
    fn print_diagnostics(&self) {
        let calls = catch_unwind(AssertUnwindSafe(|| self.failed_calls())).unwrap_or_default();
        if !calls.is_empty() {
            eprintln!("--- last failed calls\n{}", calls.join("\n"));
        }

        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        let tail = &lines[lines.len().saturating_sub(MAX_LOG_LINES)..];
        eprintln!("--- last lines of the daemon's log\n{}", tail.join("\n"));
    }

    /// Stops the daemon, by force if necessary. Catches panics, because a second panic during unwinding would
    /// abort the process.
    fn shut_down(&self) {
        // Prefer `strongroom down` to the known process ID, because the test may have started another daemon
        // for this data directory.
        let is_stopped = catch_unwind(AssertUnwindSafe(|| self.run_down().success())).unwrap_or(false);
        if !is_stopped && let Some(pid) = Pid::from_raw(self.up.pid.cast_signed()) {
            let _ = kill_process(pid, Signal::KILL);
            wait_for_exit(self.up.pid, DOWN_TIMEOUT);
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Ending the fault plan can panic if a fault never fired. Defer that panic until the daemon has
        // stopped.
        let mut plan_check = Ok(());
        if thread::panicking() {
            self.print_diagnostics();
        } else {
            plan_check = catch_unwind(AssertUnwindSafe(|| self.end_own_plan()));
        }

        self.shut_down();

        if let Err(panic) = plan_check {
            resume_unwind(panic);
        }
    }
}

/// Creates a data directory with the files that the daemon reads at each start.
fn create_home(home: &Path, builder: &Builder) {
    fs::create_dir(home).expect("a new folder");
    allow_traversal(home);

    if let Some(config) = builder.config_file() {
        write_private(&home.join("config.toml"), config.as_bytes());
    }

    // Mark the directory as temporary, which disables flushing to disk
    // (`crates/daemon-home/src/temporary.rs`). Older daemons ignore the marker.
    if !builder.durable {
        let canonical = fs::canonicalize(home).expect("the path of a new folder");
        write_private(&home.join("temporary"), canonical.as_os_str().as_encoded_bytes());
    }
}

/// Lets other users traverse a directory, so that clients that run as those users can reach the sockets.
fn allow_traversal(directory: &Path) {
    fs::set_permissions(directory, Permissions::from_mode(0o711))
        .expect("permissions of a folder of one's own");
}

/// Writes a file that only its owner can read. The daemon rejects a configuration with secrets if other users
/// can read it.
fn write_private(path: &Path, content: &[u8]) {
    fs::write(path, content).expect("a new file");
    fs::set_permissions(path, Permissions::from_mode(0o600)).expect("permissions of a new file");
}

/// Reads the password of a cluster's officer `admin` from `file`, the data directory's `secrets.json`.
fn read_officer_password(file: &str, cluster: &str) -> String {
    let content = fs::read(file).unwrap_or_else(|error| panic!("{file} can't be read: {error}"));
    let secrets: Value = serde_json::from_slice(&content).expect("JSON in secrets.json");
    secrets[cluster]["officer"]["password"].as_str().expect("the officer's password").to_string()
}
