//! `strongroom audit show`, which prints audit records without verifying them.

use std::io::{self, Write};
use std::thread;
use std::time::Duration;

use strongroom_daemon_audit::{self as audit, Record, Tail};
use strongroom_model::NodeId;
use strongroom_text::format::pluralize;

use super::LogLocation;
use super::cloudhsm_format::format_record;
use crate::args::AuditFormat;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{self, Fixed, Label, Optional};
use crate::output::{Output, Row, Text, format_time, visible};

/// How long `--follow` sleeps when no log has new records.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum terminal width, in cells, for the wide table, which includes years, roles and full responses.
const MIN_WIDE_TABLE_WIDTH: usize = 160;

const WIDE_COLUMNS: [Column; 7] = [
    Fixed("time"),
    Fixed("node"),
    Fixed("seq"),
    Fixed("opcode"),
    Label("by"),
    Label("about"),
    Label("response"),
];
const NARROW_COLUMNS: [Column; 7] = [
    Fixed("time (UTC)"),
    Label("opcode"),
    Fixed("result"),
    Label("by"),
    Label("about"),
    Fixed("node"),
    Optional("seq"),
];

/// Prints the records whose sequence number is at least `from`, as they are read. With `follow`, the function
/// keeps waiting for new records.
pub(super) fn print_records(
    location: &LogLocation,
    from: u64,
    format: AuditFormat,
    follow: bool,
) -> Result<Output, CliError> {
    let mut tails = open_tails(location)?;
    let mut renderer = Renderer { from, format, current_node: None };

    loop {
        let mut has_new_lines = false;
        for (node, tail) in &mut tails {
            while let Some(lines) = next_lines(tail)? {
                has_new_lines = true;
                if let Err(error) = io::stdout().write_all(renderer.render(*node, &lines).as_bytes()) {
                    return handle_write_error(&error);
                }
            }
        }

        if !follow {
            return Ok(Output::Nothing);
        }
        if !has_new_lines {
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Returns a table of the records whose sequence number is at least `from`, with the newest record last.
pub(super) fn table(location: &LogLocation, from: u64) -> Result<Output, CliError> {
    let text = Text::new();
    let is_narrow = text.width().is_some_and(|width| width < MIN_WIDE_TABLE_WIDTH);

    let mut table = RecordTable { is_narrow, ..RecordTable::default() };
    for (node, tail) in open_tails(location)? {
        table.add_log(node, tail, from)?;
    }
    Ok(table.append_to(text).without_json())
}

/// Converts the lines of logs to JSON lines, or to text with a heading wherever the node changes.
struct Renderer {
    /// The sequence number of the first record to print.
    from: u64,
    format: AuditFormat,
    /// The node whose heading was printed last.
    current_node: Option<NodeId>,
}

impl Renderer {
    fn render(&mut self, node: NodeId, lines: &[Vec<u8>]) -> String {
        let mut text = String::new();
        for line in lines {
            let line = String::from_utf8_lossy(line);
            let record = audit::parse_unverified(&line);
            if record.as_ref().is_some_and(|record| record.sequence < self.from) {
                continue;
            }

            if self.format == AuditFormat::Json {
                text.push_str(&line);
                text.push('\n');
                continue;
            }

            if self.current_node != Some(node) {
                self.current_node = Some(node);
                let hsm = record.as_ref().map(|record| visible(&record.hsm)).unwrap_or_default();
                text.push_str(&format!("--- node {}, HSM {hsm}\n\n", node.0));
            }
            match record {
                Some(record) => text.push_str(&format_record(&record)),
                None => text.push_str("--- a line that isn't a record; run `strongroom audit verify`\n\n"),
            }
        }
        text
    }
}

/// A password reset by the daemon's owner. Resets are ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PasswordReset {
    time_usecs: u64,
    user: String,
}

/// Merges the logs of several nodes into one table, and collects the warnings to print below the table.
#[derive(Default)]
struct RecordTable {
    is_narrow: bool,
    /// The rows, each with the time in microseconds by which it's sorted.
    rows: Vec<(u64, Row)>,
    /// The number of lines that aren't records.
    corrupt_line_count: usize,
    /// The latest password reset. It gets a warning, so that readers of a long table don't overlook it.
    last_reset: Option<PasswordReset>,
}

impl RecordTable {
    /// Adds the records of a node's log whose sequence number is at least `from`.
    fn add_log(&mut self, node: NodeId, mut tail: Tail, from: u64) -> Result<(), CliError> {
        // The sort key never decreases, so a node's records keep their order even if the clock was set back.
        let mut sort_time = 0;

        while let Some(lines) = next_lines(&mut tail)? {
            for line in &lines {
                let Some(record) = audit::parse_unverified(&String::from_utf8_lossy(line)) else {
                    self.corrupt_line_count += 1;
                    continue;
                };
                if record.sequence >= from {
                    sort_time = sort_time.max(record.time_usecs);
                    self.add_record(node, &record, sort_time);
                }
            }
        }
        Ok(())
    }

    fn add_record(&mut self, node: NodeId, record: &Record, sort_time: u64) {
        if record.is_password_reset() {
            let reset = PasswordReset { time_usecs: record.time_usecs, user: subjects(record).join(" ") };
            self.last_reset = self.last_reset.take().max(Some(reset));
        }

        let row = if self.is_narrow { narrow_row(node, record) } else { wide_row(node, record) };
        self.rows.push((sort_time, row.highlighted(has_failed(record) || record.is_password_reset())));
    }

    fn append_to(mut self, text: Text) -> Text {
        self.rows.sort_by_key(|(time, _)| *time);
        let rows = self.rows.into_iter().map(|(_, row)| row);
        let columns = if self.is_narrow { NARROW_COLUMNS } else { WIDE_COLUMNS };
        let mut text = text.table_or(&columns, rows, "No records match.");

        if let Some(PasswordReset { time_usecs, user }) = self.last_reset {
            text = text.warning(format!(
                "The last password reset by the daemon's owner was for {}, at {}.",
                visible(&user),
                format_usecs(time_usecs)
            ));
        }
        if self.corrupt_line_count > 0 {
            let lines = pluralize(self.corrupt_line_count, "line");
            text = text
                .warning(format!("Skipped {lines} without a valid record: run `strongroom audit verify`."));
        }
        text
    }
}

/// Returns a reader for the log of each selected node.
fn open_tails(location: &LogLocation) -> Result<Vec<(NodeId, Tail)>, CliError> {
    let LogLocation { home, cluster, node } = location;
    let nodes = audit::nodes(home, cluster, *node)?;
    Ok(nodes.into_iter().map(|node| (node, Tail::new(home, cluster, node))).collect())
}

/// Returns the next batch of lines, or `None` at the current end of the log.
fn next_lines(tail: &mut Tail) -> Result<Option<Vec<Vec<u8>>>, CliError> {
    let lines = tail.next_lines()?;
    Ok(if lines.is_empty() { None } else { Some(lines) })
}

/// Returns the result of the command after a write to standard output has failed.
fn handle_write_error(error: &io::Error) -> Result<Output, CliError> {
    // A reader such as `head` closes the pipe once it has read enough, which isn't a failure.
    if error.kind() == io::ErrorKind::BrokenPipe {
        return Ok(Output::Nothing);
    }
    Err(CliError::new(
        ErrorCode::File,
        format!("the log couldn't be written completely to standard output: {error}"),
    ))
}

fn wide_row(node: NodeId, record: &Record) -> Row {
    let time = format_usecs(record.time_usecs);
    let sequence = format!("{:#x}", record.sequence);
    let user = record.session_user.as_deref().unwrap_or_default();
    let mut about = subjects(record);
    about.extend(record.note.clone());

    Row::new(&[
        &time,
        &node.0,
        &sequence,
        &record.opcode_name(),
        &user,
        &about.join(" "),
        &short_response(record),
    ])
}

/// Returns a row that fits a terminal of 80 cells. An error response and the record's note go below the row.
fn narrow_row(node: NodeId, record: &Record) -> Row {
    let time = format_usecs(record.time_usecs);
    let time = time.split_once('-').map_or("", |(_year, rest)| rest);
    let opcode = record.opcode_name().trim_start_matches("CN_");
    let result = if has_failed(record) { "failed" } else { "ok" };
    let user = record.session_user.as_deref().unwrap_or_default();
    let user = user.split_once(':').map_or(user, |(_role, name)| name);
    let sequence = format!("{:#x}", record.sequence);
    let row = Row::new(&[&time, &opcode, &result, &user, &subjects(record).join(" "), &node.0, &sequence]);

    let mut notes = Vec::new();
    if has_failed(record) {
        notes.push(short_response(record));
    }
    notes.extend(record.note.clone());

    if notes.is_empty() { row } else { row.with_note(Some(notes.join("; "))) }
}

/// Returns the name of the user and the handles of the keys that a record is about. The handle 0 means "no
/// key", and is omitted.
fn subjects(record: &Record) -> Vec<String> {
    let handles = [record.secret_key_handle, record.public_key_handle].into_iter().flatten();
    let keys = handles.filter(|handle| *handle != 0).map(|handle| format!("{handle:#x}"));
    record.user_name.clone().into_iter().chain(keys).collect()
}

/// Returns a record's response without the prefix `HSM Return: ` or `HSM Error: `.
fn short_response(record: &Record) -> String {
    record.response.replacen("HSM Return: ", "", 1).replacen("HSM Error: ", "", 1)
}

/// Returns whether a record's response starts with a nonzero status code.
fn has_failed(record: &Record) -> bool {
    !record.response.starts_with("0:")
}

fn format_usecs(usecs: u64) -> String {
    format_time(usecs / 1_000_000)
}
