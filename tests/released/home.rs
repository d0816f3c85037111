//! A copy of a released data directory, and the daemon that serves it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::process::Signal;
use serde_json::Value;
use strongroom_testkit::{Background, bin_dir, python, run, run_any, run_with, strongroom, wait_until};
use strongroom_tests::clock::at_another_time;
use strongroom_tests::level::is_full;
use tempfile::TempDir;

/// The data directory that `make.py` used, which stands in the clients' configuration.
const MADE_AT: &str = "/tmp/strongroom-released";
const SOON: Duration = Duration::from_secs(30);
/// The inventory uses every key of every user.
const LISTING: Duration = Duration::from_secs(120);

/// A copy of a released data directory.
pub(super) struct Released {
    folder: TempDir,
    /// What was in it.
    pub(super) contents: Value,
    source: PathBuf,
    /// Seconds from now to when it was made: logins, backups and tokens end by the clock.
    offset: i64,
    daemon: Option<Background>,
    /// Held, since the nodes of all copies have the same addresses.
    _alone: File,
}

/// Every released data directory, by its format. Only the full level opens those after the first three,
/// whose records differ from the present ones only by a few fields.
pub(super) fn all() -> Vec<(String, PathBuf)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    let mut found: Vec<_> = fs::read_dir(folder)
        .expect("the released homes")
        .flatten()
        .filter(|entry| entry.path().join("home.tar.gz").is_file())
        .map(|entry| (entry.file_name().into_string().expect("a number"), entry.path()))
        .collect();
    found.sort();
    if !is_full() {
        found.truncate(3);
    }
    assert!(!found.is_empty(), "there are no released homes");
    found
}

/// Returns the data directory of the oldest format, and at the full level all of them.
pub(super) fn sample() -> Vec<(String, PathBuf)> {
    let found: Vec<_> = all().into_iter().filter(|(name, _)| is_full() || name == "1").collect();
    assert!(!found.is_empty(), "there is no home of format 1");
    found
}

impl Released {
    /// Unpacks one in a temporary folder.
    pub(super) fn unpack(source: &Path) -> Self {
        let archive = source.join("home.tar.gz");
        let alone = File::open(&archive).expect("a released home");
        alone.lock().expect("a lock");
        let folder = tempfile::Builder::new().prefix("sr").tempdir().expect("a folder");
        run(Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(folder.path()));
        let contents = fs::read(source.join("contents.json")).expect("the list of its contents");
        let contents: Value = serde_json::from_slice(&contents).expect("JSON");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
        let offset = contents["time"].as_i64().expect("when it was made") - now.cast_signed();
        let home = Self { folder, contents, source: source.to_owned(), offset, daemon: None, _alone: alone };
        let config = home.path().join("client.toml");
        let text = fs::read_to_string(&config).expect("client.toml");
        fs::write(&config, text.replace(MADE_AT, &home.path().display().to_string())).expect("client.toml");
        home
    }

    pub(super) fn path(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    /// A `strongroom` command, on the day when the home was made.
    pub(super) fn command(&self, words: &str) -> Command {
        let mut command = self.then(Command::new(strongroom()));
        command.args(words.split(' '));
        command
    }

    /// The data that a command answers, as the officer or a crypto user.
    #[track_caller]
    pub(super) fn answer(&self, user: &str, words: &str) -> Value {
        let role = if user == "admin" { "admin" } else { "crypto-user" };
        let mut command = self.command(words);
        command.env("STRONGROOM_ROLE", role).env("STRONGROOM_PIN", format!("{user}:{user}-secret"));
        let mut answer: Value = serde_json::from_str(&run(&mut command).stdout()).expect("JSON");
        answer["data"].take()
    }

    /// Starts the daemon and waits until it serves.
    pub(super) fn start(&mut self) {
        let log = File::create(self.folder.path().join("log")).expect("a log");
        let mut daemon = Background::start(self.command("serve --aws 127.0.0.1:0").stderr(log));
        wait_until("the daemon serves", SOON, || {
            let log = || fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            assert!(daemon.is_running(), "the daemon has ended: {}", log());
            run_any(&mut self.command("status")).stdout().contains("\"running\":true")
        });
        self.daemon = Some(daemon);
    }

    /// Starts the daemon, and kills it after a while.
    pub(super) fn start_and_kill(&mut self, after: Duration) {
        self.daemon = Some(Background::start(&mut self.command("serve --aws 127.0.0.1:0")));
        std::thread::sleep(after);
        self.kill();
    }

    pub(super) fn kill(&mut self) {
        if let Some(mut daemon) = self.daemon.take() {
            daemon.signal(Signal::KILL);
            daemon.wait(SOON);
        }
    }

    pub(super) fn stop(&mut self) {
        if let Some(mut daemon) = self.daemon.take() {
            daemon.signal(Signal::TERM);
            assert!(daemon.wait(SOON).success());
        }
    }

    /// What `contents.py` finds in it now.
    #[track_caller]
    pub(super) fn list(&self) -> Value {
        let mut command = self.then(Command::new(python()));
        command.arg(self.source.with_file_name("contents.py")).arg(self.path());
        command.arg(self.source.join("contents.json"));
        command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
        serde_json::from_str(&run_with(&mut command, &[], LISTING).expect_success().stdout()).expect("JSON")
    }

    /// The same command on the day when the home was made.
    fn then(&self, mut command: Command) -> Command {
        at_another_time(&mut command, &format!("{:+}", self.offset));
        command.env_remove("STRONGROOM_CONFIG").env("STRONGROOM_HOME", self.path());
        command
    }
}
