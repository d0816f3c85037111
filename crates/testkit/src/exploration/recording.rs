//! Runs `strongroom trace plans`, which records a test's calls and generates fault plans for them.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::{fmt, thread};

use serde_json::Value;

use super::Failure;
use crate::process::DEFAULT_TIMEOUT;

/// The command's name in messages.
const COMMAND: &str = "`strongroom trace plans`";

/// A running `strongroom trace plans`. The command prints one line of JSON when it starts recording, and
/// another with the fault plans once its standard input is closed. It therefore never outlives this process.
#[derive(Debug)]
pub(crate) struct Recording {
    child: Child,
    /// The lines of the command's standard output, which a thread forwards so that reading can time out.
    lines: Receiver<String>,
}

/// The reasons why a recording yields no failures to inject. Each message is printed after "because".
#[derive(Debug)]
pub(crate) enum RecordingError {
    /// The command didn't respond successfully.
    Response(ResponseError),
    /// The fault plans in the command's response can't be parsed.
    InvalidPlans(serde_json::Error),
    /// None of the selected failures applies to any recorded call. `calls` is the number of those calls.
    NoPlans { calls: Value },
}

/// The reasons why the command's next line isn't a successful response.
#[derive(Debug)]
pub(crate) enum ResponseError {
    /// The command has exited without a response, or has timed out.
    Missing,
    /// The line isn't valid JSON.
    NotJson { line: String },
    /// The command has responded with an error.
    Failed { message: String },
}

impl Recording {
    /// Starts the command, and waits until it reports that it's recording.
    pub(super) fn start(command: &mut Command) -> Self {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.unwrap_or_else(|error| panic!("{COMMAND} can't be started: {error}"));

        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));

        let recording = Self { child, lines };
        if let Err(error) = recording.next_response() {
            panic!("the test's trace can't be recorded, because {error}");
        }
        recording
    }

    /// Stops the recording, and returns the failures that can be injected into the recorded calls.
    pub(super) fn finish(mut self) -> Result<Vec<Failure>, RecordingError> {
        // Closing the standard input makes the command stop and print its plans.
        drop(self.child.stdin.take());
        let mut response = self.next_response().map_err(RecordingError::Response)?;

        let failures: Vec<Failure> =
            serde_json::from_value(response["plans"].take()).map_err(RecordingError::InvalidPlans)?;
        if failures.is_empty() {
            return Err(RecordingError::NoPlans { calls: response["calls"].take() });
        }
        Ok(failures)
    }

    /// Waits for the command's next line of JSON, and returns its member `data`.
    fn next_response(&self) -> Result<Value, ResponseError> {
        let line = self.lines.recv_timeout(DEFAULT_TIMEOUT).map_err(|_| ResponseError::Missing)?;
        let Ok(mut response) = serde_json::from_str::<Value>(&line) else {
            return Err(ResponseError::NotJson { line });
        };

        if response["error_code"] != 0 {
            let message = response["data"].as_str().unwrap_or(&line).to_owned();
            return Err(ResponseError::Failed { message });
        }
        Ok(response["data"].take())
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        // Killing the command loses nothing: either it has responded, or its response is no longer needed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl fmt::Display for RecordingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Response(error) => {
                write!(
                    f,
                    "{error}. The trace contains only the calls that the test makes on its cluster before \
                     `clear_plan`"
                )
            }
            Self::InvalidPlans(error) => write!(f, "{COMMAND} printed no plans: {error}"),
            Self::NoPlans { calls } => {
                write!(f, "none applies to the test's {calls} calls: change `failures` or `calls`")
            }
        }
    }
}

impl fmt::Display for ResponseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => write!(f, "{COMMAND} didn't respond; see its standard error"),
            Self::NotJson { line } => write!(f, "{COMMAND} printed no JSON: {line}"),
            Self::Failed { message } => write!(f, "{COMMAND} failed: {message}"),
        }
    }
}
