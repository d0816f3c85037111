//! What `status` prints for people: first whether something is wrong, where, and since when.

use std::time::{Duration, UNIX_EPOCH};

use strongroom_daemon_control::{ClusterStatus, ClusterTroubles, NodeState, Severity, Status, Trouble};
use strongroom_explore::report::{count, duration};

use crate::commands::node;
use crate::config::{secrets, twin};
use crate::output::Column::{Fixed, Label, Wrapped};
use crate::output::{Row, Text, format_time};

/// The most clusters for which a terminal also shows the nodes of those without trouble.
const FEW_CLUSTERS: usize = 2;
/// The most nodes of a cluster that a terminal shows.
const FEW_NODES: usize = 8;
/// The age from which a trouble has a date.
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Describes the daemon and its clusters.
pub(super) fn describe(
    status: &Status,
    troubles: &[ClusterTroubles],
    warnings: &[String],
    twins: &twin::Twins,
    has_fast_hashes: bool,
) -> Text {
    let troubled: Vec<_> = troubles.iter().filter(|cluster| !cluster.troubles.is_empty()).collect();
    let mut text = verdict(status, &troubled);
    if !troubled.is_empty() {
        let rows = troubled
            .iter()
            .flat_map(|cluster| cluster.troubles.iter().map(|trouble| row(&cluster.name, trouble)));
        text = text.blank_line().table(&[Label("cluster"), Wrapped("trouble"), Fixed("since")], rows);
    }
    text = with_warnings(text, warnings);

    let rank = |cluster: &ClusterStatus| troubled.iter().position(|troubled| troubled.name == cluster.name);
    let mut clusters: Vec<_> = status.clusters.iter().collect();
    clusters.sort_by_key(|cluster| rank(cluster).unwrap_or(usize::MAX));
    // The first lines must stay on the screen.
    let is_long = |cluster: &ClusterStatus| {
        let is_wanted = status.clusters.len() <= FEW_CLUSTERS || rank(cluster).is_some();
        is_wanted && cluster.nodes.len() <= FEW_NODES
    };

    let (mut follows_table, mut has_all) = (true, true);
    for cluster in clusters {
        let has_table = text.width().is_none() || is_long(cluster);
        text = if has_table || follows_table { text.blank_line() } else { text }
            .paragraph(summary(cluster, twins));
        if has_table {
            text = node::table(text, cluster);
        }
        (follows_table, has_all) = (has_table, has_all && has_table);
    }
    if !has_all {
        text = text
            .blank_line()
            .paragraph("`strongroom node list --cluster NAME` shows the nodes of a cluster.");
    }

    for cluster in super::saved_quorums(status) {
        text = text.blank_line().paragraph(secrets::saved_quorum_note(&cluster));
    }
    text.blank_line().paragraph(format!("Daemon {}, process {}", status.version, status.pid)).fields([
        ("home", status.home.display().to_string()),
        ("AWS API", super::aws_endpoint(status).as_str().unwrap_or_default().to_owned()),
        ("CA for AWS", super::aws_ca_bundle(status).unwrap_or_default().display().to_string()),
        ("store", status.etcd.clone().unwrap_or_default()),
        ("passwords", if has_fast_hashes { "insecure fast hashes" } else { "" }.to_owned()),
    ])
}

/// Adds a paragraph for each warning.
pub(super) fn with_warnings(text: Text, warnings: &[String]) -> Text {
    warnings.iter().fold(text, |text, warning| text.blank_line().warning(format!("{warning}.")))
}

/// Returns the first line.
fn verdict(status: &Status, troubled: &[&ClusterTroubles]) -> Text {
    let (text, all) = (Text::new(), status.clusters.len() + status.unserved.len());
    let nodes = status.clusters.iter().map(|cluster| cluster.nodes.len()).sum();
    let has_own = troubled.iter().any(|troubled| troubled.is_of_daemon());
    let (troubled, also) =
        (troubled.len() - usize::from(has_own), if has_own { "the daemon and in " } else { "" });
    match (all, troubled) {
        (_, 0) if has_own => text.warning("Trouble in the daemon."),
        (0, _) => text.paragraph("The daemon runs, but it has no cluster. Create one with `strongroom up`."),
        (_, 0) => {
            text.paragraph(format!("No trouble: {} with {}.", count(all, "cluster"), count(nodes, "node")))
        }
        (1, _) => text.warning(format!("Trouble in {also}the only cluster.")),
        _ => text.warning(format!("Trouble in {also}{troubled} of {all} clusters.")),
    }
}

/// Returns a line about a cluster.
fn summary(cluster: &ClusterStatus, twins: &twin::Twins) -> String {
    let up = cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count();
    format!(
        "Cluster {} ({}{}): {up} of {} up, {}",
        cluster.name,
        twins.get(&cluster.name).and_then(twin::title).unwrap_or_else(|| cluster.profile.to_string()),
        if cluster.initialized { "" } else { ", not initialized" },
        count(cluster.nodes.len(), "node"),
        count(cluster.objects as usize, "object"),
    )
}

/// Returns the row of a trouble, with its cause below it.
fn row(cluster: &str, Trouble { severity, text, cause, since_ms, .. }: &Trouble) -> Row {
    let is_bad = *severity == Severity::Bad;
    let text = format!("{}{text}", if is_bad { "" } else { "Warning: " });
    Row::new(&[&cluster, &text, &since_ms.map(since).unwrap_or_default()])
        .highlighted(is_bad)
        .with_note(cause.clone())
}

/// Formats the time at which a trouble began.
fn since(ms: u64) -> String {
    match (UNIX_EPOCH + Duration::from_millis(ms)).elapsed() {
        Ok(age) if age.as_secs() == 0 => "just now".to_owned(),
        Ok(age) if age < DAY => format!("{} ago", duration(age.as_secs() as f64)),
        // The clock may have been set back.
        _ => format!("{} UTC", format_time(ms / 1000)),
    }
}
