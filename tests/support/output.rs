//! Reads what the command prints.

use std::process::Command;

use serde_json::Value;
use strongroom_testkit::{run, run_any};

/// Runs a command that must succeed, and returns the member `data` of its output.
///
/// # Panics
///
/// When it ends otherwise, or prints no JSON.
#[track_caller]
pub fn data(command: &mut Command) -> Value {
    let mut printed: Value = serde_json::from_str(&run(command).stdout()).expect("JSON");
    assert_eq!(printed["error_code"], 0, "{printed}");
    printed["data"].take()
}

/// Runs a command that must fail, and returns its error message.
///
/// # Panics
///
/// When it ends otherwise, or prints no JSON.
#[track_caller]
pub fn error_message(command: &mut Command) -> String {
    let printed: Value = serde_json::from_str(&run_any(command).expect_failure().stdout()).expect("JSON");
    assert_eq!(printed["error_code"], 1, "{printed}");
    printed["data"].as_str().expect("a message").to_owned()
}
