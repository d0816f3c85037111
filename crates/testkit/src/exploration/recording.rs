//! The process `strongroom trace plans`, which records calls and makes plans for them.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use serde_json::Value;

use super::Failure;
use crate::process::DEFAULT_TIMEOUT;

const SHOWN: &str = "`strongroom trace plans`";

/// A running recording. It ends with its standard input, and thus with this process.
#[derive(Debug)]
pub(crate) struct Recording {
    child: Child,
    lines: Receiver<String>,
}

impl Recording {
    /// Starts the command, and waits until it records.
    pub(super) fn start(command: &mut Command) -> Self {
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = started.unwrap_or_else(|error| panic!("{SHOWN} can't be started: {error}"));
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let (send, lines) = mpsc::channel();
        thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| send.send(line)));
        let recording = Self { child, lines };
        recording.answer().unwrap_or_else(|why| panic!("the test can't be recorded, because {why}"));
        recording
    }

    /// Ends the recording. Returns the failures of its calls, or why there are none.
    pub(super) fn finish(mut self) -> Result<Vec<Failure>, String> {
        drop(self.child.stdin.take());
        let mut recorded = self.answer().map_err(|why| {
            format!("{why}. It only records the calls that the test makes on its cluster before `clear_plan`")
        })?;
        let failures: Vec<Failure> = serde_json::from_value(recorded["plans"].take())
            .map_err(|error| format!("{SHOWN} printed no plans: {error}"))?;
        if failures.is_empty() {
            return Err(format!(
                "none fits the test's {} calls: change `failures` or `calls`",
                recorded["calls"]
            ));
        }
        Ok(failures)
    }

    /// Returns the member `data` of the next line.
    fn answer(&self) -> Result<Value, String> {
        let line = self.lines.recv_timeout(DEFAULT_TIMEOUT);
        let line = line.map_err(|_| format!("{SHOWN} gave no answer; its standard error may say why"))?;
        let mut printed: Value =
            serde_json::from_str(&line).map_err(|_| format!("{SHOWN} printed no JSON: {line}"))?;
        if printed["error_code"] != 0 {
            return Err(format!("{SHOWN} failed: {}", printed["data"].as_str().unwrap_or(&line)));
        }
        Ok(printed["data"].take())
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        // It has answered, or nobody needs its answer.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
