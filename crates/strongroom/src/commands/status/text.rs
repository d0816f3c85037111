//! Formats the result of `strongroom status` as text. The first lines state whether anything is wrong, where,
//! and since when. The details of the clusters and the daemon follow.

use std::time::{Duration, UNIX_EPOCH};

use strongroom_daemon_control::{ClusterProblems, ClusterStatus, NodeState, Problem, Severity, Status};
use strongroom_text::format::{human_duration, pluralize};

use crate::commands::node;
use crate::config::{secrets, twin};
use crate::output::Column::{Fixed, Label, Wrapped};
use crate::output::{Row, Text, format_time};

/// If there are more clusters than this, the output on a terminal lists nodes only for those with problems.
const MAX_DETAILED_CLUSTERS: usize = 2;
/// On a terminal, the node table is omitted for a cluster with more nodes than this.
const MAX_LISTED_NODES: usize = 8;
/// A problem that is at least this old is shown with its date instead of its age.
const MAX_RELATIVE_AGE: Duration = Duration::from_secs(24 * 3600);

/// Describes a running daemon and its clusters. `twins` describes the clusters that imitate other devices.
pub(super) fn describe(
    status: &Status,
    problems: &[ClusterProblems],
    warnings: &[String],
    twins: &twin::Twins,
    has_fast_password_hashes: bool,
) -> Text {
    let affected: Vec<_> = problems.iter().filter(|group| !group.troubles.is_empty()).collect();
    let mut text = headline(status, &affected);
    if !affected.is_empty() {
        let rows = affected
            .iter()
            .flat_map(|group| group.troubles.iter().map(|problem| problem_row(&group.name, problem)));
        text = text.blank_line().table(&[Label("cluster"), Wrapped("problem"), Fixed("since")], rows);
    }
    text = add_warnings(text, warnings);

    text = add_clusters(text, &status.clusters, &affected, twins);
    for cluster in super::clusters_with_saved_quorum(status) {
        text = text.blank_line().paragraph(secrets::saved_quorum_note(&cluster));
    }

    text.blank_line().paragraph(format!("Daemon {}, process {}", status.version, status.pid)).fields([
        // The backup guide of released versions has scripts read the line with this label.
        ("home", status.home.display().to_string()),
        ("AWS API", super::aws_endpoint(status).as_str().unwrap_or_default().to_owned()),
        ("CA for AWS", super::aws_ca_bundle(status).unwrap_or_default().display().to_string()),
        ("store", status.etcd.clone().unwrap_or_default()),
        ("passwords", if has_fast_password_hashes { "insecure fast hashes" } else { "" }.to_owned()),
    ])
}

/// Appends each warning as a separate paragraph.
pub(super) fn add_warnings(text: Text, warnings: &[String]) -> Text {
    warnings.iter().fold(text, |text, warning| text.blank_line().warning(format!("{warning}.")))
}

/// Starts the text with a line that states whether the daemon or any cluster has a problem. `affected` has an
/// entry for each cluster with problems, and one for the daemon if it has problems of its own.
fn headline(status: &Status, affected: &[&ClusterProblems]) -> Text {
    let cluster_count = status.clusters.len() + status.unserved.len();
    let is_daemon_affected = affected.iter().any(|group| group.is_of_daemon());
    let affected_count = affected.len() - usize::from(is_daemon_affected);

    let text = Text::new();
    if is_daemon_affected && affected_count == 0 {
        return text.warning("Problems in the daemon.");
    }
    if cluster_count == 0 {
        return text
            .paragraph("The daemon is running, but it has no cluster. Create one with `strongroom up`.");
    }
    if affected_count == 0 {
        let node_count = status.clusters.iter().map(|cluster| cluster.nodes.len()).sum();
        return text.paragraph(format!(
            "No problems: {} with {}.",
            pluralize(cluster_count, "cluster"),
            pluralize(node_count, "node")
        ));
    }

    let daemon_prefix = if is_daemon_affected { "the daemon and in " } else { "" };
    if cluster_count == 1 {
        text.warning(format!("Problems in {daemon_prefix}the only cluster."))
    } else {
        text.warning(format!("Problems in {daemon_prefix}{affected_count} of {cluster_count} clusters."))
    }
}

/// Appends a line for each cluster, and a table of its nodes. Clusters with problems come first.
///
/// On a terminal, some of the tables are omitted, so that the first lines don't scroll off the screen.
fn add_clusters(
    mut text: Text,
    clusters: &[ClusterStatus],
    affected: &[&ClusterProblems],
    twins: &twin::Twins,
) -> Text {
    let mut sorted: Vec<_> = clusters.iter().collect();
    sorted.sort_by_key(|cluster| {
        affected.iter().position(|group| group.name == cluster.name).unwrap_or(usize::MAX)
    });

    let is_terminal = text.width().is_some();
    // This starts as true, so that the first cluster is preceded by a blank line too.
    let mut follows_table = true;
    let mut has_omitted_tables = false;
    for cluster in sorted {
        let is_affected = affected.iter().any(|group| group.name == cluster.name);
        let is_relevant = is_affected || clusters.len() <= MAX_DETAILED_CLUSTERS;
        let has_table = !is_terminal || (is_relevant && cluster.nodes.len() <= MAX_LISTED_NODES);

        // Blank lines set off each table. Consecutive clusters without tables form one block of lines.
        if has_table || follows_table {
            text = text.blank_line();
        }
        text = text.paragraph(cluster_summary(cluster, twins));
        if has_table {
            text = node::append_table(text, cluster);
        }

        follows_table = has_table;
        has_omitted_tables |= !has_table;
    }

    if has_omitted_tables {
        text = text
            .blank_line()
            .paragraph("`strongroom node list --cluster NAME` shows the nodes of a cluster.");
    }
    text
}

fn cluster_summary(cluster: &ClusterStatus, twins: &twin::Twins) -> String {
    let running = cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count();
    format!(
        "Cluster {} ({}{}): {running} of {} up, {}",
        cluster.name,
        twins.get(&cluster.name).and_then(twin::title).unwrap_or_else(|| cluster.profile.to_string()),
        if cluster.initialized { "" } else { ", not initialized" },
        pluralize(cluster.nodes.len(), "node"),
        pluralize(cluster.objects as usize, "object"),
    )
}

/// Builds the table row for a problem. The problem's cause is printed below the row.
fn problem_row(cluster: &str, Problem { severity, text, cause, since_ms, .. }: &Problem) -> Row {
    let is_bad = *severity == Severity::Bad;
    let text = format!("{}{text}", if is_bad { "Critical: " } else { "Warning: " });
    Row::new(&[&cluster, &text, &since_ms.map(format_start_time).unwrap_or_default()])
        .highlighted(is_bad)
        .with_note(cause.clone())
}

/// Formats the time at which a problem started, which is given in milliseconds since the Unix epoch.
fn format_start_time(unix_ms: u64) -> String {
    match (UNIX_EPOCH + Duration::from_millis(unix_ms)).elapsed() {
        Ok(age) if age.as_secs() == 0 => "just now".to_owned(),
        Ok(age) if age < MAX_RELATIVE_AGE => format!("{} ago", human_duration(age.as_secs() as f64)),
        // The problem is old, or its start lies in the future because the clock was set back.
        _ => format!("{} UTC", format_time(unix_ms / 1000)),
    }
}
