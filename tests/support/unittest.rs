//! Runs the tests that are written in Python.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{Finished, bin_dir, python, run_with};

/// The variable in which `cargo xtask test` passes the seconds after which it kills a test.
const TIMEOUT: &str = "STRONGROOM_TEST_TIMEOUT";
/// The timeout without that variable, which is enough for the longest test.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3600);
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
    let seconds = env::var(TIMEOUT).ok().and_then(|seconds| seconds.parse().ok());
    let timeout = seconds.map_or(DEFAULT_TIMEOUT, Duration::from_secs).saturating_sub(TIME_TO_REPORT);
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    run_with(command, b"", timeout).expect_success()
}
