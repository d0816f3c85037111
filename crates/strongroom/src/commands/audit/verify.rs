//! `strongroom audit verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};
use strongroom_daemon_audit as audit;
use strongroom_daemon_audit::{Anchor, ChainKey, Report};
use strongroom_daemon_control::{AuditHead, ControlError, ControlRequest, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Blob, NodeId};

use super::LogLocation;
use crate::args::AuditLogs;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text};
use crate::system::files;

/// The maximum number of problems in a message; a log can have one for each byte.
const MAX_TOLD: usize = 20;
/// The largest export, in MiB: about seven million records. It's all in memory.
const MAX_EXPORT_MIB: u64 = 4096;

/// Checks the logs of one cluster or of all in a home directory: against the daemon if it runs, and against an earlier export.
pub(super) fn logs(selection: &AuditLogs, from: u64, since: Option<&Path>) -> Result<Output, CliError> {
    let home = crate::commands::enter_home(&selection.home)?;
    let key = key(&home)?;
    let mut earlier = match since {
        Some(file) => ends(&key, file, from)?,
        None => BTreeMap::new(),
    };
    let exported = earlier.len();
    // The daemon comes first, so that records written during the check are behind the end that it reports.
    let heads = heads(&home)?;
    let known = heads.as_deref().unwrap_or_default();
    let locations = match selection.cluster {
        Some(_) => vec![LogLocation::of(selection)?],
        None => all(&home, selection.node.map(NodeId), known)?,
    };
    let (mut checked, mut complaints) = (Vec::new(), Vec::new());
    for location in &locations {
        match check(&key, location, from, known, &mut earlier) {
            Ok(reports) => {
                complaints.extend(complaint(&format!("cluster {}", location.cluster), &reports));
                let of_cluster = |report| Checked { cluster: Some(location.cluster.clone()), report };
                checked.extend(reports.into_iter().map(of_cluster));
            }
            Err(problem) => complaints.push(problem),
        }
    }
    // An export can have more logs than those that were selected.
    let nothing_found = earlier.len() == exported;
    let is_selected = |hsm: &&String| {
        let (serial, node) = hsm.rsplit_once('-').unwrap_or((hsm, ""));
        let is_of_cluster = || checked.iter().any(|log| log.report.hsm.starts_with(serial));
        selection.node.is_none_or(|wanted| node == wanted.to_string())
            && (selection.cluster.is_none() || nothing_found || is_of_cluster())
    };
    let gone = earlier.keys().filter(is_selected);
    complaints.extend(
        gone.map(|hsm| format!("the export has records of HSM {hsm}, whose log is missing or replaced")),
    );
    tell(&checked, &complaints, heads.is_some())
}

/// Returns where the logs of all clusters are: those in the home directory, and those that the daemon writes.
fn all(home: &Home, node: Option<NodeId>, heads: &[AuditHead]) -> Result<Vec<LogLocation>, CliError> {
    let mut clusters = super::clusters(home)?;
    clusters.extend(heads.iter().map(|head| head.cluster.clone()));
    clusters.sort();
    clusters.dedup();
    let location = |cluster| LogLocation { home: home.clone(), cluster, node };
    let locations: Vec<_> = clusters.into_iter().map(location).collect();
    let Some(node) = node else { return Ok(locations) };
    let has_node = |location: &LogLocation| {
        home.audit_of_node(&location.cluster, node).exists()
            || heads.iter().any(|head| head.cluster == location.cluster && head.node == node)
    };
    let locations: Vec<_> = locations.into_iter().filter(has_node).collect();
    if locations.is_empty() {
        let message = format!("no cluster has an audit log of node {}", node.0);
        return Err(CliError::new(ErrorCode::Node, message));
    }
    Ok(locations)
}

/// Checks the logs of a cluster. Takes the records that it finds from `earlier`, the last ones of an export. Fails if a whole log
/// is missing.
fn check(
    key: &ChainKey,
    location: &LogLocation,
    from: u64,
    heads: &[AuditHead],
    earlier: &mut BTreeMap<String, Anchor>,
) -> Result<Vec<Report>, String> {
    let LogLocation { home, cluster, node } = location;
    let streams = audit::streams(home, cluster, *node).map_err(|error| error.to_string())?;
    let heads =
        heads.iter().filter(|head| head.cluster == *cluster && node.is_none_or(|node| head.node == node));
    let heads: Vec<&AuditHead> = heads.collect();
    let is_there = |head: &AuditHead| streams.iter().any(|stream| stream.node == head.node);
    if let Some(head) = heads.iter().find(|head| !is_there(head)) {
        return Err(format!(
            "the log of node {} of cluster {cluster} is missing, although the daemon writes it: restore {}",
            head.node.0,
            home.audit_of_node(cluster, head.node).display()
        ));
    }
    let reports = streams.iter().map(|stream| {
        let head = heads.iter().find(|head| head.node == stream.node);
        let mut anchors: Vec<Anchor> = head.and_then(|head| anchor(head)).into_iter().collect();
        let hsm = head.map(|head| head.hsm.clone()).or_else(|| stream.hsm(key));
        anchors.extend(hsm.and_then(|hsm| earlier.remove(&hsm)));
        audit::verify(key, stream, head.map(|head| head.hsm.as_str()), from, &anchors)
    });
    Ok(reports.collect())
}

/// Checks an export alone.
pub(super) fn export(home: &Home, file: &Path, from: u64) -> Result<Output, CliError> {
    let reports = audit::verify_export(&key(home)?, &read(file)?, from, &BTreeMap::new());
    let complaint = complaint(&file.display().to_string(), &reports);
    let checked: Vec<_> = reports.into_iter().map(|report| Checked { cluster: None, report }).collect();
    tell(&checked, complaint.as_slice(), false)
}

fn key(home: &Home) -> Result<ChainKey, CliError> {
    // Only the daemon may have access to the root keys.
    let of_daemon = call(home, ControlRequest::AuditKey).map(ChainKey::from_bytes);
    let key = of_daemon
        .or_else(|_| crate::commands::serve::key_ring(home).map(|keys| ChainKey::of(keys.first_root())));
    key.map_err(|error| {
        let error = error.message();
        CliError::new(
            ErrorCode::Home,
            format!("{error}. The audit log can only be checked with the root key of its home directory"),
        )
    })
}

fn read(file: &Path) -> Result<Blob, CliError> {
    files::read_required(file, MAX_EXPORT_MIB)
}

/// Returns the last record of each stream in an export, after checking the export.
fn ends(key: &ChainKey, file: &Path, from: u64) -> Result<BTreeMap<String, Anchor>, CliError> {
    let reports = audit::verify_export(key, &read(file)?, from, &BTreeMap::new());
    if let Some(complaint) = complaint(&file.display().to_string(), &reports) {
        return Err(CliError::new(ErrorCode::Audit, complaint));
    }
    Ok(reports.into_iter().filter_map(|report| Some((report.hsm, report.last?))).collect())
}

/// Asks the daemon for the end of each log, which it then also writes to the log's head. Returns `None` if no daemon runs.
pub(super) fn heads(home: &Home) -> Result<Option<Vec<AuditHead>>, CliError> {
    match call(home, ControlRequest::AuditHeads) {
        Ok(heads) => Ok(Some(heads)),
        Err(ControlError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(map_rejection(ErrorCode::Audit)(error)),
    }
}

fn anchor(head: &AuditHead) -> Option<Anchor> {
    let (sequence, hash) = head.last.clone()?;
    Some(Anchor { sequence, hash })
}

/// A log that was checked.
struct Checked {
    /// `None` for a log in an export, which doesn't name its cluster.
    cluster: Option<String>,
    report: Report,
}

/// Returns what is wrong with the logs of `what`, if something is.
fn complaint(what: &str, reports: &[Report]) -> Option<String> {
    if reports.is_empty() {
        return Some(format!("there are no audit records in {what}"));
    }
    let problems: Vec<String> = reports
        .iter()
        .flat_map(|report| report.problems.iter().map(move |problem| (report, problem)))
        .map(|(report, problem)| {
            let stream = if report.hsm.is_empty() { String::new() } else { format!("HSM {}, ", report.hsm) };
            let line = if problem.line == 0 { String::new() } else { format!(" line {}", problem.line) };
            format!("{stream}{}{line}: {}", problem.file, problem.what)
        })
        .collect();
    if problems.is_empty() {
        return None;
    }
    let more: u64 = reports.iter().map(|report| report.more).sum();
    let count = problems.len() as u64 + more;
    let told = problems.iter().take(MAX_TOLD).cloned().collect::<Vec<_>>().join("; ");
    let rest = count.saturating_sub(MAX_TOLD as u64);
    let rest = if rest == 0 { String::new() } else { format!("; and {rest} more") };
    Some(format!("the audit log of {what} has been altered: {told}{rest}"))
}

fn tell(checked: &[Checked], complaints: &[String], by_daemon: bool) -> Result<Output, CliError> {
    if !complaints.is_empty() {
        return Err(CliError::new(ErrorCode::Audit, complaints.join("; ")));
    }
    let streams: Vec<Value> = checked.iter().map(described).collect();
    let mut data = json!({"clean": true, "checked_with_daemon": by_daemon, "streams": streams});
    let clusters: BTreeSet<&String> = checked.iter().filter_map(|log| log.cluster.as_ref()).collect();
    if !clusters.is_empty() {
        data["clusters"] = json!(clusters);
    }
    Ok(text(checked, by_daemon).with_json(data))
}

fn text(checked: &[Checked], by_daemon: bool) -> Text {
    let number = |sequence: Option<u64>| sequence.map(|number| format!("{number:#x}")).unwrap_or_default();
    let row = |Checked { cluster, report }: &Checked| {
        let (first, last) = (number(report.first), number(report.last.as_ref().map(|last| last.sequence)));
        Row::new(&[&cluster.as_deref().unwrap_or_default(), &report.hsm, &report.records, &first, &last])
    };
    let columns = [Label("cluster"), Fixed("hsm"), Fixed("records"), Optional("first"), Optional("last")];
    let found = match by_daemon {
        true => "No record is missing or changed.",
        false => {
            "No record is missing or changed, according to the files alone: no daemon was available to compare."
        }
    };
    Text::new().table(&columns, checked.iter().map(row)).paragraph(found)
}

fn described(Checked { cluster, report }: &Checked) -> Value {
    let mut described = json!({
        "hsm": report.hsm,
        "records": report.records,
        "first": report.first,
        "last": report.last.as_ref().map(|last| last.sequence),
        "hash": report.last.as_ref().map(|last| last.hash.as_str()),
        "unfinished": report.unfinished,
    });
    if let Some(cluster) = cluster {
        described["cluster"] = cluster.as_str().into();
    }
    described
}
