//! `strongroom trace ...`.

mod advice;
mod errors;
pub(super) mod plans;
mod summary;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::thread;
use std::time::Duration;

use strongroom_daemon_control::{ControlRequest, RecordedCalls, call};
use strongroom_daemon_home::Home;

use super::node::select;
use crate::args::TraceCommand;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};
use summary::Summary;

/// The variable that names the file of a recording.
pub(super) const VARIABLE: &str = "STRONGROOM_TRACE";

/// How often the daemon is asked for calls.
const PAUSE: Duration = Duration::from_millis(100);
/// The longest line of a recording, in bytes.
const MAX_LINE: u64 = 1024 * 1024;

/// Records calls, or reads a recording.
pub(crate) fn run(command: &TraceCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        TraceCommand::Record { home, cluster } => {
            let (home, cluster) = select(home, cluster.as_deref())?;
            record(&home, &cluster)
        }
        TraceCommand::Plans { file: Some(file), choice, .. } => plans::of_file(file, choice),
        TraceCommand::Plans { file: None, home, cluster, choice } => {
            let (home, cluster) = select(home, cluster.as_deref())?;
            plans::of_cluster(&home, &cluster, choice, printer)
        }
        TraceCommand::Errors { last, selection } => errors::list(selection, *last),
        TraceCommand::Summary { file } => {
            let summary = read(file)?;
            Ok(summary.text().with_json(summary.json()))
        }
    }
}

/// Prints calls until a signal ends the process, or nobody reads them any more.
fn record(home: &Home, cluster: &str) -> Result<Output, CliError> {
    let mut from = None;
    loop {
        let calls = fetch(home, cluster, from)?;
        if calls.lost > 0 {
            let message = format!(
                "{} calls were lost, because they came faster than this could print them",
                calls.lost
            );
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "{message}");
        }
        let mut text = calls.lines.join("\n");
        if !text.is_empty() {
            text.push('\n');
        }
        match io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Output::Nothing),
            Err(error) => {
                return Err(CliError::new(ErrorCode::File, format!("the calls can't be written: {error}")));
            }
        }
        from = Some(calls.next);
        thread::sleep(PAUSE);
    }
}

/// Makes a new daemon append its AWS calls to the file in `STRONGROOM_TRACE`, if that is set. No library of
/// Strongroom runs in an AWS client, which could do it.
pub(super) fn record_aws_calls(home: &Home) -> Result<(), CliError> {
    match std::env::var_os(VARIABLE).and_then(|file| std::path::absolute(file).ok()) {
        Some(file) => Ok(call(home, ControlRequest::RecordAwsCalls { file })?),
        None => Ok(()),
    }
}

/// Begins to record, or goes on, and returns calls from a number on.
fn fetch(home: &Home, cluster: &str, from: Option<u64>) -> Result<RecordedCalls, CliError> {
    let request = ControlRequest::Calls { cluster: cluster.to_owned(), from };
    call(home, request).map_err(map_rejection(ErrorCode::NoCluster))
}

/// Returns what `trace summary` advises for the lines of a recording.
pub(super) fn advice_for(recording: &[u8]) -> Vec<String> {
    let mut summary = Summary::default();
    for (line, number) in recording.split(|byte| *byte == b'\n').zip(1..) {
        // A killed process leaves half a line.
        let _ = summary.add(number, line);
    }
    advice::for_explore(&summary)
}

fn read(path: &Path) -> Result<Summary, CliError> {
    let failed = |error: io::Error| {
        CliError::new(ErrorCode::File, format!("the recording {} can't be read: {error}", path.display()))
    };
    let mut summary = Summary::default();
    let mut input: Box<dyn BufRead> = if path == Path::new("-") {
        Box::new(BufReader::new(io::stdin()))
    } else {
        Box::new(BufReader::new(File::open(path).map_err(failed)?))
    };
    for number in 1.. {
        let mut line = Vec::new();
        let length = io::Read::take(&mut input, MAX_LINE).read_until(b'\n', &mut line).map_err(failed)?;
        if length == 0 {
            break;
        }
        // An application that was killed, or still runs, may have written a part of its last call.
        let is_last = !line.ends_with(b"\n") && (length as u64) < MAX_LINE;
        if is_last && summary::is_cut(&line) {
            summary.unfinished = true;
            break;
        }
        summary.add(number, &line).map_err(|problem| {
            let message = format!("line {number} of {} {problem}", path.display());
            CliError::new(ErrorCode::FileContent, message)
        })?;
    }
    if summary.is_empty() {
        let message =
            format!("the recording {} has no calls: record while the application runs", path.display());
        return Err(CliError::new(ErrorCode::FileContent, message));
    }
    Ok(summary)
}
