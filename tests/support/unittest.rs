//! Runs files of tests that use Python's `unittest`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{Finished, bin_dir, python, run_with};

/// Less than the ten minutes of a test process, so that a failure shows the output.
const LIMIT: Duration = Duration::from_secs(540);
/// The same for the tests that `xtask/src/table.rs` gives an hour.
pub const VERY_LONG: Duration = Duration::from_secs(3500);

/// Runs the tests of a file, which is named by its path from `tests/`. Names of classes may follow, after spaces.
///
/// # Panics
///
/// When a test fails, or the file has none.
#[track_caller]
pub fn pass(file: &str) {
    pass_within(file, LIMIT);
}

/// As [`pass`], with another time limit.
///
/// # Panics
///
/// As [`pass`].
#[track_caller]
pub fn pass_within(file: &str, limit: Duration) {
    let ended = run(file, limit);
    let said = ended.stderr();
    assert!(said.contains("\nRan ") && !said.contains("\nRan 0 "), "{}", ended.report());
}

/// Runs a Python program, which is named by its path from `tests/`.
///
/// # Panics
///
/// When it fails, or exceeds the limit.
#[track_caller]
pub fn run(file: &str, limit: Duration) -> Finished {
    let mut command = Command::new(python());
    let (file, arguments) = file.split_once(' ').unwrap_or((file, ""));
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).args(arguments.split_whitespace());
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    run_with(&mut command, b"", limit).expect_success()
}
