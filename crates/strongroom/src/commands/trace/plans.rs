//! `strongroom trace plans`: lists the fault plans that `explore` would try for a recording.
//!
//! A *recording* lists an application's calls, and each *plan* injects a failure into one of them. The test
//! kits (Strongroom's libraries for test frameworks) use this command to repeat a test once for each plan.

use std::io::{self, Read};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;

use serde_json::json;
use strongroom_daemon_home::Home;
use strongroom_explore::{FailureKind, MAX_RECORDING, Plan, Planner, Recording, Tried};
use strongroom_os::terminal::END_OF_INPUT;
use strongroom_text::format::pluralize;

use super::{POLL_INTERVAL, fetch_calls, open_recording, read_error};
use crate::args::Choice;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Printer, Row, Text, paragraph};

/// The number of nodes that is assumed for a recording from a file, where no cluster can be queried.
const ASSUMED_NODES: usize = 2;

/// Lists the plans for the calls in a recording. The path `-` stands for standard input.
pub(super) fn from_file(path: &Path, choice: &Choice) -> Result<Output, CliError> {
    // Read one byte more than the limit, so that `check_length` can detect an oversized recording.
    let mut bytes = Vec::new();
    open_recording(path)
        .and_then(|input| input.take(MAX_RECORDING + 1).read_to_end(&mut bytes))
        .map_err(|error| read_error(path, &error))?;
    check_length(&bytes)?;

    let text = strongroom_text::decode(&bytes).map_err(|error| {
        CliError::new(ErrorCode::FileContent, format!("the trace file {} {error}", path.display()))
    })?;
    list_plans(text.as_bytes(), choice, ASSUMED_NODES)
}

/// Records a cluster's calls until standard input is closed, and lists the plans for them.
///
/// A message is printed as soon as the recording has started, so that the caller knows when to run its test.
pub(super) fn from_live_calls(
    home: &Home,
    cluster: &str,
    choice: &Choice,
    printer: Printer,
) -> Result<Output, CliError> {
    let first_sequence_number = fetch_calls(home, cluster, None)?.next;
    let node_count = daemon::status(home)?
        .and_then(|status| status.clusters.into_iter().find(|candidate| candidate.name == cluster))
        .map_or(0, |cluster| cluster.nodes.len());

    let text = paragraph(format!(
        "Recording the calls to cluster {cluster}. Run the application, then press {END_OF_INPUT}."
    ));
    printer.print(Ok(text.with_json(json!({ "recording": true }))));

    let recording = record_until_end_of_input(home, cluster, first_sequence_number)?;
    list_plans(&recording, choice, node_count)
}

/// Collects a cluster's calls, starting with the sequence number `next`, until standard input is closed.
fn record_until_end_of_input(home: &Home, cluster: &str, mut next: u64) -> Result<Vec<u8>, CliError> {
    // Nothing is sent on this channel. The thread signals the end of the input, or a read error, by dropping
    // the sender.
    let (sender, end_of_input) = mpsc::channel::<()>();
    thread::spawn(move || {
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        drop(sender);
    });

    // The calls are fetched once more after the end of the input, so that the test's last calls are included.
    let mut recording = Vec::new();
    loop {
        let has_ended = end_of_input.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected);
        next = append_new_calls(&mut recording, home, cluster, next)?;
        if has_ended {
            return Ok(recording);
        }
    }
}

/// Appends calls to `recording`, starting with the sequence number `next`, until the daemon has no more.
/// Returns the sequence number at which to continue.
fn append_new_calls(
    recording: &mut Vec<u8>,
    home: &Home,
    cluster: &str,
    mut next: u64,
) -> Result<u64, CliError> {
    loop {
        let calls = fetch_calls(home, cluster, Some(next))?;
        if calls.lost > 0 {
            return Err(CliError::new(
                ErrorCode::Explore,
                "the calls came too fast to be recorded: make the test do each operation only a few times",
            ));
        }

        for line in &calls.lines {
            recording.extend_from_slice(line.as_bytes());
            recording.push(b'\n');
        }
        check_length(recording)?;

        if calls.next == next {
            return Ok(next);
        }
        next = calls.next;
    }
}

fn list_plans(recording: &[u8], choice: &Choice, node_count: usize) -> Result<Output, CliError> {
    let recording = Recording::parse_single_cluster(recording);
    if !recording.has_targets() {
        let message = "the trace contains no PKCS#11 call that can fail, and no AWS call: record it while \
                       the application makes such calls";
        return Err(CliError::new(ErrorCode::Explore, message));
    }

    // Without `--failures`, only the kinds of failure that the test kits try by default are planned.
    let mut selection = choice.selection();
    if selection.failures.is_empty() {
        selection.failures =
            FailureKind::ALL.into_iter().filter(|failure| failure.spec().tried == Tried::ByAll).collect();
    }

    let call_count = recording.len();
    let mut planner = Planner::new(&selection);
    let test_name = None;
    planner.add(&[recording], test_name, node_count);
    let plans = planner.finish();
    plans.check_limit().map_err(|error| CliError::new(ErrorCode::Explore, error.to_string()))?;

    let total = format!("{} for {}", pluralize(plans.required.len(), "plan"), pluralize(call_count, "call"));
    let text = add_table(Text::new(), &plans.required).blank_line().paragraph(total);
    Ok(text.with_json(json!({ "calls": call_count, "plans": plans.required })))
}

/// Appends a table with a row for each plan.
pub(crate) fn add_table(text: Text, plans: &[Plan]) -> Text {
    let columns = [Fixed("call"), Fixed("failure"), Fixed("round"), Label("key"), Optional("mechanism")];
    text.table(&columns, plans.iter().map(plan_row))
}

fn plan_row(plan: &Plan) -> Row {
    let failure = format!("{} {}", plan.failure, plan.code.as_deref().unwrap_or_default());
    let key = plan.key.as_deref().unwrap_or_default();
    let mechanism = plan.mechanism.as_deref().unwrap_or_default();
    Row::new(&[&plan.call, &failure.trim_end(), &plan.failure.round(), &key, &mechanism])
}

fn check_length(recording: &[u8]) -> Result<(), CliError> {
    if recording.len() as u64 > MAX_RECORDING {
        let message = "the trace is larger than 128 MiB: record a shorter run";
        return Err(CliError::new(ErrorCode::Explore, message));
    }
    Ok(())
}
