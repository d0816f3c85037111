//! Runs the tests that are written in Python.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use strongroom_testkit::{Finished, bin_dir, python, run_with};

const NEXTEST_CONFIGURATION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.config/nextest.toml");
/// How much sooner than its test a program is stopped, so that the failure shows its output.
const TIME_TO_REPORT: Duration = Duration::from_secs(60);

/// Returns the command for a Python program, which is named by its path from `tests/`.
pub fn command(file: &str) -> Command {
    let mut command = Command::new(python());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
    command
}

/// Runs such a command.
///
/// # Panics
///
/// When it fails, or exceeds the test's timeout.
#[track_caller]
pub fn run(command: &mut Command) -> Finished {
    command.env("PATH", crate::search_path());
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    run_with(command, b"", timeout().saturating_sub(TIME_TO_REPORT)).expect_success()
}

/// Returns the time after which nextest kills this test. Without nextest, that's its longest timeout.
fn timeout() -> Duration {
    let configuration = fs::read_to_string(NEXTEST_CONFIGURATION).expect("nextest's configuration");
    let timeouts = configuration.lines().filter(|line| line.starts_with("slow-timeout")).map(|line| {
        let (period, count) = line.split_once("s\",").expect("a period in seconds, and a count");
        let number = |text: &str| text.trim_matches(|letter: char| !letter.is_ascii_digit()).parse::<u64>();
        number(period).expect("a period") * number(count).expect("a count")
    });

    let has_no_group = env::var("NEXTEST_TEST_GROUP").as_deref() == Ok("@global");
    let seconds = if has_no_group { timeouts.min() } else { timeouts.max() };
    Duration::from_secs(seconds.expect("a slow-timeout"))
}
