//! `strongroom trace`: records the calls that applications make to a cluster, and analyzes recordings.
//!
//! A *recording* is a text file in which each line is a JSON object that describes one call.

mod advice;
mod errors;
pub(super) mod plans;
mod summary;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::thread;
use std::time::Duration;

use strongroom_daemon_control::{ControlRequest, RecordedCalls, call};
use strongroom_daemon_home::Home;

use self::summary::Summary;
use super::node::select;
use crate::args::TraceCommand;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};

/// The environment variable that names the file to which calls are recorded.
const TRACE_VARIABLE: &str = "STRONGROOM_TRACE";
/// How often the daemon is queried for new calls while they are being recorded.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum length of a line in a recording, in bytes.
const MAX_LINE_LEN: u64 = 1024 * 1024;

/// Runs a subcommand of `strongroom trace`.
pub(crate) fn run(command: &TraceCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        TraceCommand::Record { home, cluster } => {
            let (home, cluster) = select(home, cluster.as_deref())?;
            record(&home, &cluster)
        }
        TraceCommand::Plans { file: Some(file), choice, .. } => plans::from_file(file, choice),
        TraceCommand::Plans { file: None, home, cluster, choice } => {
            let (home, cluster) = select(home, cluster.as_deref())?;
            plans::from_live_calls(&home, &cluster, choice, printer)
        }
        TraceCommand::Errors { last, selection } => errors::list(selection, *last),
        TraceCommand::Summary { file } => {
            let summary = summarize_file(file)?;
            Ok(summary.to_text().with_json(summary.to_json()))
        }
    }
}

/// Prints a cluster's calls until a signal terminates the process, or standard output is closed.
fn record(home: &Home, cluster: &str) -> Result<Output, CliError> {
    let mut next_sequence_number = None;
    loop {
        let calls = fetch_calls(home, cluster, next_sequence_number)?;
        if calls.lost > 0 {
            let _ = writeln!(
                io::stderr(),
                "{} calls were lost, because they arrived faster than this command could print them",
                calls.lost
            );
        }

        match print_lines(&calls.lines) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Output::Nothing),
            Err(error) => {
                return Err(CliError::new(ErrorCode::File, format!("the calls can't be written: {error}")));
            }
        }

        next_sequence_number = Some(calls.next);
        thread::sleep(POLL_INTERVAL);
    }
}

fn print_lines(lines: &[String]) -> io::Result<()> {
    let mut text = lines.join("\n");
    if !text.is_empty() {
        text.push('\n');
    }

    io::stdout().write_all(text.as_bytes())?;
    io::stdout().flush()
}

/// Returns a cluster's calls, starting at the sequence number `from`. The request also makes the daemon start
/// or continue recording. Pass `None` the first time, and afterward the `next` of the previous response.
fn fetch_calls(home: &Home, cluster: &str, from: Option<u64>) -> Result<RecordedCalls, CliError> {
    let request = ControlRequest::Calls { cluster: cluster.to_owned(), from };
    call(home, request).map_err(map_rejection(ErrorCode::NoCluster))
}

/// If `STRONGROOM_TRACE` names a file, tells a new daemon to append the AWS calls that it serves to that
/// file.
///
/// PKCS#11 calls are recorded inside the application, but an AWS client loads no Strongroom library that
/// could record its calls.
pub(super) fn record_aws_calls(home: &Home) -> Result<(), CliError> {
    match std::env::var_os(TRACE_VARIABLE).and_then(|file| std::path::absolute(file).ok()) {
        Some(file) => Ok(call(home, ControlRequest::RecordAwsCalls { file })?),
        None => Ok(()),
    }
}

/// Returns a message for the report of `explore` if AWS CloudHSM would reject some calls in a recording.
pub(super) fn advice_for_explore(recording: &[u8]) -> Vec<String> {
    let mut summary = Summary::default();
    for (line, number) in recording.split(|byte| *byte == b'\n').zip(1..) {
        // Invalid lines are skipped, because a process that was killed can leave an incomplete line.
        let _ = summary.add(number, line);
    }
    advice::for_explore(&summary)
}

/// Reads a recording line by line, and fails if it has an invalid line or no calls.
fn summarize_file(path: &Path) -> Result<Summary, CliError> {
    let mut input = BufReader::new(open_recording(path).map_err(|error| read_error(path, &error))?);
    let mut summary = Summary::default();

    for number in 1.. {
        let mut line = Vec::new();
        let mut limited_input = input.by_ref().take(MAX_LINE_LEN);
        let length = limited_input.read_until(b'\n', &mut line).map_err(|error| read_error(path, &error))?;
        if length == 0 {
            break;
        }

        // An application that was killed, or is still running, may have written only part of its last call.
        // Such a line is skipped instead of being an error.
        let is_at_end_of_file = !line.ends_with(b"\n") && (length as u64) < MAX_LINE_LEN;
        if is_at_end_of_file && summary::is_truncated(&line) {
            summary.has_truncated_line = true;
            break;
        }

        summary.add(number, &line).map_err(|error| {
            CliError::new(ErrorCode::FileContent, format!("line {number} of {} {error}", path.display()))
        })?;
    }

    if summary.is_empty() {
        let message = format!(
            "the trace file {} contains no calls: record the trace while the application runs",
            path.display()
        );
        return Err(CliError::new(ErrorCode::FileContent, message));
    }
    Ok(summary)
}

/// Opens a recording. The path `-` stands for standard input.
fn open_recording(path: &Path) -> io::Result<Box<dyn Read>> {
    if path == Path::new("-") { Ok(Box::new(io::stdin())) } else { Ok(Box::new(File::open(path)?)) }
}

fn read_error(path: &Path, error: &io::Error) -> CliError {
    CliError::new(ErrorCode::File, format!("the trace file {} can't be read: {error}", path.display()))
}
