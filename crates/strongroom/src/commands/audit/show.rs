//! `strongroom audit show`.

use std::io::{self, Write};
use std::thread;
use std::time::Duration;

use strongroom_daemon_audit::{Record, Tail, stored};
use strongroom_explore::report::count;
use strongroom_model::NodeId;

use super::{LogLocation, cloudhsm_format};
use crate::args::AuditFormat;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{self, Output, Row, Text};

/// The time between two searches for new records.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The cells from which a terminal gets years, roles and whole responses in the table.
const WIDE: usize = 160;

/// Prints records while it reads them.
pub(super) fn lines(
    location: &LogLocation,
    from: u64,
    format: AuditFormat,
    follow: bool,
) -> Result<Output, CliError> {
    let mut tails = tails(location)?;
    let mut shown = None;
    loop {
        let mut is_quiet = true;
        for (node, tail) in &mut tails {
            loop {
                let lines = next(tail)?;
                if lines.is_empty() {
                    break;
                }
                is_quiet = false;
                let text = render(*node, &lines, from, format, &mut shown);
                match io::stdout().write_all(text.as_bytes()) {
                    Ok(()) => {}
                    // The reader, such as `head`, has seen enough.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Output::Nothing),
                    Err(error) => {
                        return Err(CliError::new(
                            ErrorCode::File,
                            format!("standard output didn't accept the whole log: {error}"),
                        ));
                    }
                }
            }
        }
        match (follow, is_quiet) {
            (false, _) => return Ok(Output::Nothing),
            (true, true) => thread::sleep(POLL_INTERVAL),
            (true, false) => {}
        }
    }
}

/// Returns a table with a line for each record. The newest are last.
pub(super) fn table(location: &LogLocation, from: u64) -> Result<Output, CliError> {
    let text = Text::new();
    let is_brief = text.width().is_some_and(|width| width < WIDE);
    let (mut rows, mut damaged, mut last_reset) = (Vec::new(), 0, None);
    for (node, mut tail) in tails(location)? {
        // The records of a node keep their order, even if the clock was set back.
        let mut latest = 0;
        loop {
            let lines = next(&mut tail)?;
            if lines.is_empty() {
                break;
            }
            for record in lines.iter().map(|line| stored(&String::from_utf8_lossy(line))) {
                damaged += usize::from(record.is_none());
                let Some(record) = record.filter(|record| record.sequence >= from) else { continue };
                latest = record.time_usecs.max(latest);
                if record.is_password_reset() {
                    last_reset = last_reset.max(Some((record.time_usecs, about(&record).join(" "))));
                }
                rows.push((latest, if is_brief { brief_row(node, &record) } else { row(node, &record) }));
            }
        }
    }
    rows.sort_by_key(|(time, _)| *time);
    let columns = match is_brief {
        true => [
            Fixed("time (UTC)"),
            Label("opcode"),
            Fixed("result"),
            Label("by"),
            Label("about"),
            Fixed("node"),
            Optional("seq"),
        ],
        false => [
            Fixed("time"),
            Fixed("node"),
            Fixed("seq"),
            Fixed("opcode"),
            Label("by"),
            Label("about"),
            Label("response"),
        ],
    };
    let mut text =
        text.table_or(&columns, rows.into_iter().map(|(_, row)| row), "There are no such records.");
    if let Some((time, user)) = last_reset {
        let (time, user) = (output::format_time(time / 1_000_000), output::visible(&user));
        text =
            text.warning(format!("The last password reset by the daemon's owner was for {user}, at {time}."));
    }
    if damaged > 0 {
        text = text.warning(format!(
            "Left out {} without a record: run `strongroom audit verify`.",
            count(damaged, "line")
        ));
    }
    Ok(text.without_json())
}

fn tails(location: &LogLocation) -> Result<Vec<(NodeId, Tail)>, CliError> {
    let nodes = location.nodes()?.into_iter();
    Ok(nodes.map(|node| (node, Tail::new(&location.home, &location.cluster, node))).collect())
}

fn next(tail: &mut Tail) -> Result<Vec<Vec<u8>>, CliError> {
    tail.next_lines().map_err(CliError::from)
}

/// Formats lines of a log. `shown` is the node whose heading was printed last.
fn render(
    node: NodeId,
    lines: &[Vec<u8>],
    from: u64,
    format: AuditFormat,
    shown: &mut Option<NodeId>,
) -> String {
    let mut text = String::new();
    for line in lines {
        let line = String::from_utf8_lossy(line);
        let record = stored(&line);
        if record.as_ref().is_some_and(|record| record.sequence < from) {
            continue;
        }
        if format == AuditFormat::Json {
            text.push_str(&line);
            text.push('\n');
            continue;
        }
        if shown.replace(node) != Some(node) {
            let hsm = record.as_ref().map(|record| output::visible(&record.hsm)).unwrap_or_default();
            text.push_str(&format!("--- node {}, HSM {hsm}\n\n", node.0));
        }
        match record {
            Some(record) => text.push_str(&cloudhsm_format::text(&record)),
            None => text.push_str("--- a line that isn't a record; run `strongroom audit verify`\n\n"),
        }
    }
    text
}

fn row(node: NodeId, record: &Record) -> Row {
    let (time, sequence) =
        (output::format_time(record.time_usecs / 1_000_000), format!("{:#x}", record.sequence));
    let by = record.session_user.as_deref().unwrap_or_default();
    let about = [about(record), Vec::from_iter(record.note.clone())].concat().join(" ");
    Row::new(&[&time, &node.0, &sequence, &record.opcode_name(), &by, &about, &response(record)])
        .highlighted(has_failed(record) || record.is_password_reset())
}

/// Returns a row for 80 cells. The response of a failure and the note are below it.
fn brief_row(node: NodeId, record: &Record) -> Row {
    let time = output::format_time(record.time_usecs / 1_000_000);
    let time = time.split_once('-').map_or("", |(_year, rest)| rest);
    let by = record.session_user.as_deref().unwrap_or_default();
    let by = by.split_once(':').map_or(by, |(_role, name)| name);
    let (opcode, has_failed) = (record.opcode_name().trim_start_matches("CN_"), has_failed(record));
    let result = if has_failed { "failed" } else { "ok" };
    let notes: Vec<String> =
        has_failed.then(|| response(record)).into_iter().chain(record.note.clone()).collect();
    Row::new(&[
        &time,
        &opcode,
        &result,
        &by,
        &about(record).join(" "),
        &node.0,
        &format!("{:#x}", record.sequence),
    ])
    .highlighted(has_failed || record.is_password_reset())
    .with_note((!notes.is_empty()).then(|| notes.join("; ")))
}

/// Returns the user and the keys of a record.
fn about(record: &Record) -> Vec<String> {
    let keys = [record.secret_key_handle, record.public_key_handle].into_iter().flatten();
    let keys = keys.filter(|handle| *handle != 0).map(|handle| format!("{handle:#x}"));
    record.user_name.clone().into_iter().chain(keys).collect()
}

/// Returns the response without the words that all have.
fn response(record: &Record) -> String {
    record.response.replacen("HSM Return: ", "", 1).replacen("HSM Error: ", "", 1)
}

fn has_failed(record: &Record) -> bool {
    !record.response.starts_with("0:")
}
