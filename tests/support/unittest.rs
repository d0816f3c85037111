//! Runs the tests that are written in Python.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{Finished, bin_dir, python, run_with};

/// The time after which nextest kills a test that is in none of the groups of `.config/nextest.toml`.
const USUAL_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout in the group `one-hour`, and without nextest.
const LONG_TIMEOUT: Duration = Duration::from_secs(3600);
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
    let has_no_group = env::var("NEXTEST_TEST_GROUP").as_deref() == Ok("@global");
    let timeout = if has_no_group { USUAL_TIMEOUT } else { LONG_TIMEOUT } - TIME_TO_REPORT;

    command.env("PATH", crate::search_path());
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    run_with(command, b"", timeout).expect_success()
}
