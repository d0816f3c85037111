//! `strongroom audit verify`, which checks that no audit record has been removed or changed.
//!
//! Each node has a log, which identifies the node by an HSM name of the form `SERIAL-NODE`. A log's *head*
//! identifies its last record. An *export* is a copy of logs that `strongroom audit export` has written.
//!
//! The files alone don't reveal that a log has been replaced with an older copy of itself. Therefore logs are
//! also compared with [`Anchor`]s: records that must exist according to the daemon or to an earlier export.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use strongroom_daemon_audit as audit;
use strongroom_daemon_audit::{Anchor, ChainKey, Finding, Report};
use strongroom_daemon_control::{AuditHead, ControlError, ControlRequest, call};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::NodeId;

use super::LogLocation;
use crate::args::AuditLogs;
use crate::commands::{enter_home, serve};
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text};
use crate::system::files;

/// The maximum number of problems that a message lists. A corrupt log can have a problem for each byte.
const MAX_REPORTED_PROBLEMS: usize = 20;
/// The maximum size of an export in MiB, enough for about seven million records. The whole export is held in
/// memory.
const MAX_EXPORT_MIB: u64 = 4096;

/// The last record of each log in an export, by the name of the log's HSM.
type ExportAnchors = BTreeMap<String, Anchor>;

/// The result of verifying one node's log.
struct VerifiedLog {
    /// The log's cluster, or `None` for a log in an export, which doesn't name its cluster.
    cluster: Option<String>,
    report: Report,
}

/// The reason why the logs of a cluster couldn't be verified at all.
#[derive(Debug, thiserror::Error)]
enum LogError {
    #[error(transparent)]
    Unreadable(#[from] HomeError),
    #[error(
        "the log of node {node} of cluster {cluster} is missing, although the daemon writes it: restore {}",
        path.display()
    )]
    Missing { cluster: String, node: u16, path: PathBuf },
}

/// Verifies the logs of the selected cluster, or of all clusters in the data directory.
///
/// The logs must include the last records that the daemon reports, if it's running, and the last records of
/// the export at `since`, if one is given. `from` is the sequence number at which the verification starts.
pub(super) fn verify_logs(
    selection: &AuditLogs,
    from: u64,
    since: Option<&Path>,
) -> Result<Output, CliError> {
    let home = enter_home(&selection.home)?;
    let key = chain_key(&home)?;
    let mut unmatched_anchors = match since {
        Some(export) => read_export_anchors(&key, export, from)?,
        None => ExportAnchors::new(),
    };
    let exported_log_count = unmatched_anchors.len();

    // The daemon is queried before the files are read, so that the files contain every record it reports.
    let daemon_heads = query_heads(&home)?;
    let heads = daemon_heads.as_deref().unwrap_or_default();
    let locations = match selection.cluster {
        Some(_) => vec![LogLocation::select(selection)?],
        None => all_locations(&home, selection.node.map(NodeId), heads)?,
    };

    let mut logs = Vec::new();
    let mut problems = Vec::new();
    for location in &locations {
        match verify_cluster(&key, location, from, heads, &mut unmatched_anchors) {
            Ok(reports) => {
                problems.extend(describe_problems(&format!("cluster {}", location.cluster), &reports));
                for report in reports {
                    logs.push(VerifiedLog { cluster: Some(location.cluster.clone()), report });
                }
            }
            Err(error) => problems.push(error.to_string()),
        }
    }

    // The anchors that remain belong to exported logs that weren't found in the data directory.
    let has_any_match = unmatched_anchors.len() < exported_log_count;
    for hsm in unmatched_anchors.keys() {
        if is_log_expected(hsm, selection, &logs, has_any_match) {
            problems.push(format!(
                "the export contains records from HSM {hsm}, whose log is missing or replaced"
            ));
        }
    }

    summarize(&logs, &problems, daemon_heads.is_some())
}

/// Verifies an export by itself, without comparing it with the logs in the data directory.
pub(super) fn verify_export(home: &Home, export: &Path, from: u64) -> Result<Output, CliError> {
    let reports = export_reports(&chain_key(home)?, export, from)?;
    let logs: Vec<_> = reports.into_iter().map(|report| VerifiedLog { cluster: None, report }).collect();
    let checked_with_daemon = false;
    summarize(&logs, &[], checked_with_daemon)
}

/// Queries the daemon for the last record of each log. As a side effect, the daemon updates each log's `head`
/// file. Returns `None` if no daemon is running.
pub(super) fn query_heads(home: &Home) -> Result<Option<Vec<AuditHead>>, CliError> {
    match call(home, ControlRequest::AuditHeads) {
        Ok(heads) => Ok(Some(heads)),
        Err(ControlError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(map_rejection(ErrorCode::Audit)(error)),
    }
}

/// Returns the key that authenticates the audit records of a data directory.
fn chain_key(home: &Home) -> Result<ChainKey, CliError> {
    // The daemon is tried first, because it may be the only process with access to the root keys.
    if let Ok(bytes) = call(home, ControlRequest::AuditKey) {
        return Ok(ChainKey::from_bytes(bytes));
    }

    let keys = serve::key_ring(home).map_err(|error| {
        let message = format!(
            "{}. The audit log can only be checked with the root key of its data directory",
            error.message()
        );
        CliError::new(ErrorCode::Home, message)
    })?;
    Ok(ChainKey::derive(keys.first_root()))
}

/// Verifies an export, and returns a report for each of its logs. Fails if the export has any problem.
fn export_reports(key: &ChainKey, export: &Path, from: u64) -> Result<Vec<Report>, CliError> {
    let content = files::read_required(export, MAX_EXPORT_MIB)?;
    let reports = audit::verify_export(key, &content, from, &BTreeMap::new());

    match describe_problems(&export.display().to_string(), &reports) {
        Some(message) => Err(CliError::new(ErrorCode::Audit, message)),
        None => Ok(reports),
    }
}

fn read_export_anchors(key: &ChainKey, export: &Path, from: u64) -> Result<ExportAnchors, CliError> {
    let reports = export_reports(key, export, from)?;
    Ok(reports.into_iter().filter_map(|report| Some((report.hsm, report.last?))).collect())
}

/// Returns the log locations of all clusters that the data directory or the daemon knows. If `node` is given,
/// clusters without that node are skipped.
fn all_locations(
    home: &Home,
    node: Option<NodeId>,
    heads: &[AuditHead],
) -> Result<Vec<LogLocation>, CliError> {
    let mut clusters = BTreeSet::from_iter(super::clusters_with_logs(home)?);
    clusters.extend(heads.iter().map(|head| head.cluster.clone()));

    if let Some(node) = node {
        clusters.retain(|cluster| {
            home.audit_of_node(cluster, node).exists()
                || heads.iter().any(|head| head.cluster == *cluster && head.node == node)
        });
        if clusters.is_empty() {
            let message = format!("no cluster has an audit log of node {}", node.0);
            return Err(CliError::new(ErrorCode::Node, message));
        }
    }

    Ok(clusters.into_iter().map(|cluster| LogLocation { home: home.clone(), cluster, node }).collect())
}

/// Verifies the logs of one cluster. The anchor of each log that is found is removed from `export_anchors`.
fn verify_cluster(
    key: &ChainKey,
    location: &LogLocation,
    from: u64,
    heads: &[AuditHead],
    export_anchors: &mut ExportAnchors,
) -> Result<Vec<Report>, LogError> {
    let LogLocation { home, cluster, node } = location;
    let streams = audit::streams(home, cluster, *node)?;
    let heads: Vec<&AuditHead> = heads
        .iter()
        .filter(|head| head.cluster == *cluster && node.is_none_or(|node| head.node == node))
        .collect();

    for head in &heads {
        if !streams.iter().any(|stream| stream.node == head.node) {
            let path = home.audit_of_node(cluster, head.node);
            return Err(LogError::Missing { cluster: cluster.clone(), node: head.node.0, path });
        }
    }

    let mut reports = Vec::new();
    for stream in &streams {
        let head = heads.iter().find(|head| head.node == stream.node);
        let daemon_anchor = head.and_then(|head| head_anchor(head));
        let hsm = head.map(|head| head.hsm.clone()).or_else(|| stream.hsm(key));
        let export_anchor = hsm.and_then(|hsm| export_anchors.remove(&hsm));

        let anchors: Vec<Anchor> = daemon_anchor.into_iter().chain(export_anchor).collect();
        reports.push(audit::verify(key, stream, head.map(|head| head.hsm.as_str()), from, &anchors));
    }
    Ok(reports)
}

fn head_anchor(head: &AuditHead) -> Option<Anchor> {
    let (sequence, hash) = head.last.clone()?;
    Some(Anchor { sequence, hash })
}

/// Returns whether it's a problem that `hsm` has a log in the export, but none among the verified `logs`.
///
/// An export can include nodes and clusters that `selection` excludes, and their logs aren't expected. An
/// export doesn't name its clusters, so the selected cluster is recognized by the serial number in its HSM
/// names. If none of the exported logs was found (`has_any_match` is false), that cluster's logs may have
/// been replaced with those of another serial number. In that case, the logs of every cluster are expected.
fn is_log_expected(hsm: &str, selection: &AuditLogs, logs: &[VerifiedLog], has_any_match: bool) -> bool {
    let (serial, node) = hsm.rsplit_once('-').unwrap_or((hsm, ""));
    if selection.node.is_some_and(|selected| node != selected.to_string()) {
        return false;
    }

    selection.cluster.is_none() || !has_any_match || logs.iter().any(|log| log.report.hsm.starts_with(serial))
}

/// Returns a message about the problems in `reports`, or `None` if the logs are intact. `source` names the
/// cluster or the export that the logs belong to.
fn describe_problems(source: &str, reports: &[Report]) -> Option<String> {
    if reports.is_empty() {
        return Some(format!("there are no audit records in {source}"));
    }

    let mut problems: Vec<String> = reports
        .iter()
        .flat_map(|report| report.problems.iter().map(|problem| describe_problem(&report.hsm, problem)))
        .collect();
    if problems.is_empty() {
        return None;
    }

    // A report lists only its first problems, and counts the rest in `more`.
    let total = problems.len() as u64 + reports.iter().map(|report| report.more).sum::<u64>();
    let omitted = total.saturating_sub(MAX_REPORTED_PROBLEMS as u64);
    problems.truncate(MAX_REPORTED_PROBLEMS);

    let suffix = if omitted == 0 { String::new() } else { format!("; and {omitted} more") };
    Some(format!("the audit log of {source} has been altered: {}{suffix}", problems.join("; ")))
}

fn describe_problem(hsm: &str, problem: &Finding) -> String {
    let prefix = if hsm.is_empty() { String::new() } else { format!("HSM {hsm}, ") };
    // Line 0 means that the problem isn't in a particular line.
    let line = if problem.line == 0 { String::new() } else { format!(" line {}", problem.line) };
    format!("{prefix}{}{line}: {}", problem.file, problem.what)
}

/// Returns the command's result: an error that lists the problems, or else a description of the intact logs.
fn summarize(
    logs: &[VerifiedLog],
    problems: &[String],
    checked_with_daemon: bool,
) -> Result<Output, CliError> {
    if !problems.is_empty() {
        return Err(CliError::new(ErrorCode::Audit, problems.join("; ")));
    }

    let streams: Vec<Value> = logs.iter().map(VerifiedLog::to_json).collect();
    let mut data = json!({"clean": true, "checked_with_daemon": checked_with_daemon, "streams": streams});
    let clusters: BTreeSet<&String> = logs.iter().filter_map(|log| log.cluster.as_ref()).collect();
    if !clusters.is_empty() {
        data["clusters"] = json!(clusters);
    }

    let columns = [Label("cluster"), Fixed("hsm"), Fixed("records"), Optional("first"), Optional("last")];
    let verdict = if checked_with_daemon {
        "No record is missing or changed."
    } else {
        "No record is missing or changed, judging by the files alone: no daemon was available to compare \
         them with."
    };
    Ok(Text::new().table(&columns, logs.iter().map(VerifiedLog::to_row)).paragraph(verdict).with_json(data))
}

impl VerifiedLog {
    fn to_row(&self) -> Row {
        let Self { cluster, report } = self;
        let first = format_sequence(report.first);
        let last = format_sequence(report.last.as_ref().map(|last| last.sequence));
        Row::new(&[&cluster.as_deref().unwrap_or_default(), &report.hsm, &report.records, &first, &last])
    }

    fn to_json(&self) -> Value {
        let Self { cluster, report } = self;
        let mut data = json!({
            "hsm": report.hsm,
            "records": report.records,
            "first": report.first,
            "last": report.last.as_ref().map(|last| last.sequence),
            "hash": report.last.as_ref().map(|last| last.hash.as_str()),
            "unfinished": report.unfinished,
        });

        if let Some(cluster) = cluster {
            data["cluster"] = cluster.as_str().into();
        }
        data
    }
}

fn format_sequence(sequence: Option<u64>) -> String {
    sequence.map(|number| format!("{number:#x}")).unwrap_or_default()
}
