//! Runs files of tests that use Python's `unittest`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{bin_dir, python, run_with};

/// Less than the ten minutes of a test process, so that a failure shows the output.
const LIMIT: Duration = Duration::from_secs(540);

/// Runs the tests of a file, which is named by its path from `tests/`.
///
/// # Panics
///
/// When a test fails, or the file has none.
#[track_caller]
pub fn pass(file: &str) {
    let mut command = Command::new(python());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    let ended = run_with(&mut command, b"", LIMIT).expect_success();
    let said = ended.stderr();
    assert!(said.contains("\nRan ") && !said.contains("\nRan 0 "), "{}", ended.report());
}
