//! `strongroom explore` finds planted mistakes, and none in correct programs. The tests are in `tests/explore`, in Python.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{bin_dir, python, run_with};

/// Less than the ten minutes of a test process, so that a failure shows the output.
const LIMIT: Duration = Duration::from_secs(540);

/// Runs the tests of a file.
#[track_caller]
fn pass(file: &str) {
    let mut command = Command::new(python());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("explore").join(file));
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    let ended = run_with(&mut command, b"", LIMIT).expect_success();
    let said = ended.stderr();
    assert!(said.contains("\nRan ") && !said.contains("\nRan 0 "), "{}", ended.report());
}

#[test]
fn twelve_corrected_programs_have_no_finding() {
    pass("test_corrected.py");
}

#[test]
fn twelve_planted_mistakes_are_found_and_replayed() {
    pass("test_mistaken.py");
}

#[test]
fn options_choose_plans_and_shape_runs() {
    pass("test_options.py");
}

#[test]
fn reports_serve_scripts_and_people() {
    pass("test_reports.py");
}

#[test]
fn an_interruption_leaves_nothing_and_the_next_start_continues() {
    pass("test_interruptions.py");
}

#[test]
fn a_command_that_cannot_be_explored_gets_advice() {
    pass("test_bad_input.py");
}

#[test]
fn the_sample_of_the_manual_has_three_findings() {
    pass("test_manual.py");
}
