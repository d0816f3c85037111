//! `strongroom trace plans`: the plans that `explore` would try, for the test kits.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::thread;

use serde_json::json;
use strongroom_daemon_home::Home;
use strongroom_explore::report::count;
use strongroom_explore::{FailureKind, MAX_RECORDING, Plan, Planner, Recording, Selection, Tried};
use strongroom_os::terminal::END_OF_INPUT;

use super::{PAUSE, fetch};
use crate::args::Choice;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Printer, Row, Text, paragraph};

/// The nodes of a cluster that only a file tells about.
const USUAL_NODES: usize = 2;

/// Returns the plans for a recording in a file.
pub(super) fn of_file(path: &Path, choice: &Choice) -> Result<Output, CliError> {
    let mut bytes = Vec::new();
    let limit = MAX_RECORDING + 1;
    let read = match path == Path::new("-") {
        true => io::stdin().take(limit).read_to_end(&mut bytes),
        false => File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)),
    };
    read.map_err(|error| {
        CliError::new(ErrorCode::File, format!("the recording {} can't be read: {error}", path.display()))
    })?;
    check_length(&bytes)?;
    let text = strongroom_text::decode(&bytes).map_err(|why| {
        CliError::new(ErrorCode::FileContent, format!("the recording {} {why}", path.display()))
    })?;
    plans(text.as_bytes(), choice, USUAL_NODES)
}

/// Says when it records, and returns the plans for the calls until standard input ends.
pub(super) fn of_cluster(
    home: &Home,
    cluster: &str,
    choice: &Choice,
    printer: Printer,
) -> Result<Output, CliError> {
    let mut next = fetch(home, cluster, None)?.next;
    let clusters = daemon::status(home)?.into_iter().flat_map(|status| status.clusters);
    let nodes = clusters.filter(|has| has.name == cluster).map(|has| has.nodes.len()).sum();
    let text = paragraph(format!(
        "Recording the calls to cluster {cluster}. Run the application, then press {END_OF_INPUT}."
    ));
    printer.print(Ok(text.with_json(json!({ "recording": true }))));
    let (open, closed) = std::sync::mpsc::channel::<()>();
    thread::spawn(move || {
        // An error also means that nobody writes there any more.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        drop(open);
    });
    let mut bytes = Vec::new();
    loop {
        let has_ended = closed.recv_timeout(PAUSE) == Err(std::sync::mpsc::RecvTimeoutError::Disconnected);
        loop {
            let calls = fetch(home, cluster, Some(next))?;
            if calls.lost > 0 {
                return Err(CliError::new(
                    ErrorCode::Explore,
                    "the calls came too fast to be recorded: make the test do each operation only a few times",
                ));
            }
            calls.lines.iter().for_each(|line| bytes.extend(line.bytes().chain(*b"\n")));
            check_length(&bytes)?;
            if std::mem::replace(&mut next, calls.next) == calls.next {
                break;
            }
        }
        if has_ended {
            return plans(&bytes, choice, nodes);
        }
    }
}

fn plans(bytes: &[u8], choice: &Choice, nodes: usize) -> Result<Output, CliError> {
    let recording = Recording::of_one_cluster(bytes);
    if !recording.has_targets() {
        let message = "the recording has no PKCS#11 call that can fail, and no AWS call: record while the application makes some";
        return Err(CliError::new(ErrorCode::Explore, message));
    }
    let mut selection: Selection = choice.selection();
    if selection.failures.is_empty() {
        selection.failures =
            FailureKind::ALL.into_iter().filter(|failure| failure.spec().tried == Tried::ByAll).collect();
    }
    let calls = recording.len();
    let mut planner = Planner::new(&selection);
    planner.add(&[recording], None, nodes);
    let plans = planner.finish();
    plans.check_limit().map_err(|message| CliError::new(ErrorCode::Explore, message))?;
    let total = format!("{} for {}", count(plans.required.len(), "plan"), count(calls, "call"));
    Ok(table(Text::new(), &plans.required)
        .blank_line()
        .paragraph(total)
        .with_json(json!({ "calls": calls, "plans": plans.required })))
}

/// Adds a table with a line for each plan.
pub(crate) fn table(text: Text, plans: &[Plan]) -> Text {
    let row = |plan: &Plan| {
        let error = format!("{} {}", plan.failure, plan.code.as_deref().unwrap_or_default());
        let [mechanism, key] = [&plan.mechanism, &plan.key].map(|text| text.as_deref().unwrap_or_default());
        Row::new(&[&plan.call, &error.trim_end(), &plan.failure.round(), &key, &mechanism])
    };
    let columns = [Fixed("call"), Fixed("failure"), Fixed("round"), Label("key"), Optional("mechanism")];
    text.table(&columns, plans.iter().map(row))
}

fn check_length(bytes: &[u8]) -> Result<(), CliError> {
    match bytes.len() as u64 > MAX_RECORDING {
        true => Err(CliError::new(
            ErrorCode::Explore,
            "the recording has more than 128 MiB: record a shorter run",
        )),
        false => Ok(()),
    }
}
