//! Starts, stops, kills and restarts the daemon.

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
use super::{Builder, Cluster, Up};
use crate::exploration::announce_test;
use crate::nodes::parse;
use crate::process::run_with;
use crate::wait::wait_for_end;

const UP_TIMEOUT: Duration = Duration::from_secs(60);
const DOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for `strongroom trace errors`.
const TRACE_TIMEOUT: Duration = Duration::from_secs(30);

impl Cluster {
    /// Creates a folder, and starts a daemon with a home directory in it.
    #[track_caller]
    pub(super) fn bring_up(builder: Builder) -> Self {
        announce_test();
        // The name is short because the path of a Unix socket has at most 107 bytes.
        let folder = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
        // Clients of other users need access to the sockets.
        fs::set_permissions(folder.path(), Permissions::from_mode(0o711))
            .expect("permissions of a folder of one's own");
        create_home(&folder.path().join("h"), &builder);
        let guard = Guard::start(folder.path());
        let mut cluster = Self {
            _guard: guard,
            folder,
            builder,
            up: Up::default(),
            officer_password: None,
            far: None,
            trial: Mutex::default(),
            has_own_plan: AtomicBool::new(false),
        };
        cluster.start_again();
        if cluster.builder.by_tls {
            let far = cluster.folder.path().join("far.toml");
            cluster.configure(&far, &[]).expect_success();
            cluster.far = Some(far);
        }
        cluster
    }

    /// Kills the daemon with `SIGKILL` and waits for its end.
    ///
    /// # Panics
    ///
    /// When it isn't running, or doesn't exit.
    #[track_caller]
    pub fn kill(&mut self) {
        self.end_own_plan();
        let pid = Pid::from_raw(self.up.pid.cast_signed()).expect("the daemon's process id");
        kill_process(pid, Signal::KILL)
            .unwrap_or_else(|error| panic!("the daemon, process {}, can't be killed: {error}", self.up.pid));
        assert!(wait_for_end(self.up.pid, DOWN_TIMEOUT), "the killed daemon is still there");
    }

    /// Stops the daemon with `strongroom down`, and keeps the home directory.
    ///
    /// # Panics
    ///
    /// When that fails.
    #[track_caller]
    pub fn stop(&mut self) {
        self.end_own_plan();
        run_with(&mut self.strongroom(&["down"]), b"", DOWN_TIMEOUT).expect_success();
        assert!(
            wait_for_end(self.up.pid, DOWN_TIMEOUT),
            "`strongroom down` returned before the daemon ended"
        );
    }

    /// Starts the daemon again with the same home directory. Does nothing if it runs.
    ///
    /// # Panics
    ///
    /// When that fails.
    #[track_caller]
    pub fn start_again(&mut self) {
        let mut command = self.strongroom(&["up"]);
        command.args(self.builder.arguments());
        if let Some(file) = self.builder.seed.take() {
            command.arg("--seed").arg(file);
        }
        let finished = run_with(&mut command, b"", UP_TIMEOUT).expect_success();
        for line in finished.stderr().lines().filter(|line| line.starts_with("warning: ")) {
            eprintln!("Strongroom: {line}");
        }

        let mut printed: Value = serde_json::from_str(&finished.stdout())
            .unwrap_or_else(|error| panic!("this isn't JSON ({error}): {}", finished.report()));
        let officer = printed["data"]["officer"].take();
        self.up = serde_json::from_value(printed["data"].take())
            .unwrap_or_else(|error| panic!("not what `up` should print ({error}): {}", finished.report()));
        self.officer_password = officer["password_file"].as_str().map(|file| {
            let secrets = fs::read(file).unwrap_or_else(|error| panic!("{file} can't be read: {error}"));
            let secrets: Value = serde_json::from_slice(&secrets).expect("JSON in secrets.json");
            let cluster = self.builder.name.as_deref().unwrap_or("default");
            secrets[cluster]["officer"]["password"].as_str().expect("the officer's password").to_string()
        });

        if self.builder.has_plan() {
            self.begin_own_plan(&self.list_plan());
        }
    }

    /// Calls [`Self::stop`] and [`Self::start_again`].
    ///
    /// # Panics
    ///
    /// When either fails.
    #[track_caller]
    pub fn restart(&mut self) {
        self.stop();
        self.start_again();
    }

    /// Returns the last ten calls that nodes refused, each with the reason. The oldest comes first. A daemon that doesn't run has
    /// none.
    ///
    /// # Panics
    ///
    /// When the daemon doesn't answer in time.
    pub fn failed_calls(&self) -> Vec<String> {
        let finished = run_with(&mut self.on_nodes(&["trace", "errors"]), b"", TRACE_TIMEOUT);
        if finished.success() { parse(&finished, "lines") } else { Vec::new() }
    }

    /// Returns the daemon's log, which is empty if there is none.
    pub fn log(&self) -> String {
        fs::read(self.home().join("daemon.log"))
            .map(|log| String::from_utf8_lossy(&log).into_owned())
            .unwrap_or_default()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // The daemon must end even if a fault never fired, so that panic waits.
        let mut verdict = Ok(());
        if !thread::panicking() {
            verdict = catch_unwind(AssertUnwindSafe(|| self.end_own_plan()));
        }

        if thread::panicking() {
            let calls = catch_unwind(AssertUnwindSafe(|| self.failed_calls())).unwrap_or_default();
            if !calls.is_empty() {
                eprintln!("--- last failed calls\n{}", calls.join("\n"));
            }
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(30)..];
            eprintln!("--- last lines of the daemon's log\n{}", tail.join("\n"));
        }
        // The test may have started another daemon for this home directory, so `strongroom down` comes first. A second panic
        // would abort the process.
        let asked = catch_unwind(AssertUnwindSafe(|| {
            run_with(&mut self.strongroom(&["down"]), b"", DOWN_TIMEOUT).success()
        }));
        let gone = matches!(asked, Ok(true));
        if let Some(pid) = (!gone).then_some(self.up.pid.cast_signed()).and_then(Pid::from_raw) {
            let _ = kill_process(pid, Signal::KILL);
            wait_for_end(self.up.pid, DOWN_TIMEOUT);
        }

        if let Err(panic) = verdict {
            resume_unwind(panic);
        }
    }
}

/// Creates a home directory with the files that the daemon reads at each start.
fn create_home(home: &Path, builder: &Builder) {
    fs::create_dir(home).expect("a new folder");
    fs::set_permissions(home, Permissions::from_mode(0o711)).expect("permissions of a folder of one's own");

    let write = |name, content: &[u8]| {
        let file = home.join(name);
        fs::write(&file, content).expect("a new file");
        // The daemon refuses a configuration with secrets that others can read.
        fs::set_permissions(file, Permissions::from_mode(0o600)).expect("permissions of a new file");
    };
    if let Some(config) = builder.config() {
        write("config.toml", config.as_bytes());
    }
    if !builder.durable {
        // `crates/daemon-home/src/temporary.rs` reads this mark. Older daemons ignore it.
        let real = fs::canonicalize(home).expect("the path of a new folder");
        write("temporary", real.as_os_str().as_encoded_bytes());
    }
}
