//! `strongroom import softhsm`, with tokens that Debian's SoftHSM creates.

mod database;
mod equality;
mod interruption;
mod refusals;
mod settings;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use serde_json::Value;
use strongroom_testkit::{Cluster, DEFAULT_TIMEOUT, Finished, run, run_with};
use strongroom_tests::program;

const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";
const PIN: &str = "1234";
const SO_PIN: &str = "5678-officer";

/// SoftHSM with its own directory of tokens, beside a cluster whose daemon imports them.
struct SoftHsm<'a>(&'a Cluster);

impl<'a> SoftHsm<'a> {
    /// Writes a configuration without tokens.
    fn new(cluster: &'a Cluster) -> Self {
        assert!(
            Path::new(SOFTHSM).is_file(),
            "this test needs {SOFTHSM}: install the Debian package softhsm2"
        );
        let softhsm = Self(cluster);
        fs::create_dir(softhsm.tokens()).expect("a folder for tokens");
        let config = format!("directories.tokendir = {}\nlog.level = ERROR\n", softhsm.tokens().display());
        fs::write(softhsm.config(), config).expect("a configuration");
        softhsm
    }

    fn tokens(&self) -> PathBuf {
        self.0.folder().join("tokens")
    }

    fn config(&self) -> PathBuf {
        self.0.folder().join("softhsm2.conf")
    }

    /// Creates a token.
    fn create(&self, label: &str, pin: &str) {
        let mut command = Command::new(program("softhsm2-util", "softhsm2"));
        command.args(["--init-token", "--free", "--label", label, "--pin", pin, "--so-pin", SO_PIN]);
        run(command.env("SOFTHSM2_CONF", self.config()));
    }

    /// Returns the labels of the tokens, in the order in which SoftHSM lists its slots.
    fn labels(&self) -> Vec<String> {
        let mut command = Command::new(program("softhsm2-util", "softhsm2"));
        let slots = run(command.arg("--show-slots").env("SOFTHSM2_CONF", self.config())).stdout();
        let labels = slots.lines().filter_map(|line| line.trim().strip_prefix("Label: "));
        labels.map(|label| label.trim().to_owned()).collect()
    }

    /// Returns the folder of a token.
    fn folder_of(&self, label: &str) -> PathBuf {
        let found = strongroom_softhsm::read(&self.tokens()).expect("tokens").tokens;
        found.iter().find(|token| token.label() == label).expect("a token").path().to_owned()
    }

    /// Runs `pkcs11-tool` with a token.
    fn tool(&self, label: &str, pin: &str, arguments: &[&str]) -> Finished {
        let mut command = Command::new(program("pkcs11-tool", "opensc"));
        command.args(["--module", SOFTHSM, "--token-label", label, "--login", "--pin", pin]).args(arguments);
        run(command.env("SOFTHSM2_CONF", self.config()))
    }

    /// The command that imports the tokens of this directory.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.0.strongroom(&["import", "softhsm"]);
        command.arg("--tokendir").arg(self.tokens()).args(arguments);
        command
    }

    /// Imports tokens, and returns what the command says.
    fn import(&self, arguments: &[&str]) -> Value {
        data(&run(&mut self.command(arguments)))
    }

    /// Tries to import tokens, and returns the message of the refusal.
    fn refusal(&self, arguments: &[&str]) -> String {
        let finished = run_with(&mut self.command(arguments), b"", DEFAULT_TIMEOUT).expect_failure();
        data(&finished).as_str().expect("a message").to_owned()
    }

    /// The content and the time of the last change of every file and folder.
    fn state(&self) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
        let mut state = BTreeMap::new();
        let mut left = vec![self.tokens()];
        while let Some(path) = left.pop() {
            let changed = path.metadata().and_then(|metadata| metadata.modified()).expect("a time");
            if path.is_dir() {
                left.extend(
                    fs::read_dir(&path).expect("a folder").map(|entry| entry.expect("an entry").path()),
                );
            }
            state.insert(path.clone(), (changed, fs::read(&path).unwrap_or_default()));
        }
        state
    }
}

fn data(finished: &Finished) -> Value {
    let mut printed: Value = serde_json::from_str(&finished.stdout())
        .unwrap_or_else(|error| panic!("{error}: {}", finished.report()));
    printed["data"].take()
}

/// The names of all clusters.
fn clusters(cluster: &Cluster) -> Vec<String> {
    let status = data(&run(&mut cluster.strongroom(&["status"])));
    let clusters = status["clusters"].as_array().expect("clusters");
    clusters.iter().map(|cluster| cluster["name"].as_str().expect("a name").to_owned()).collect()
}
