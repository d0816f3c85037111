//! Builds the JSON for the console's overview: the daemon, its clusters and their health problems.

use serde_json::{Value, json};
use strongroom_daemon_control::{About, ClusterProblems, NodeState, NodeStatus, Problem};
use strongroom_monitor::{Moment, RecentTotals, Totals};

use super::metrics::last_backup_time;
use crate::cluster::{ClusterService, Condition};
use crate::manager::ClusterManager;

/// Describes the daemon and each cluster. `problems` has an entry for the daemon and for each cluster, and
/// determines the order of the clusters.
pub(super) fn describe(manager: &ClusterManager, problems: &[ClusterProblems]) -> Value {
    let shared_state = manager.shared_state();
    let now = Moment::now();
    let epoch = shared_state.clock.epoch();

    let (daemon_problems, cluster_problems): (Vec<_>, Vec<_>) =
        problems.iter().partition(|problems| problems.is_of_daemon());
    let mut clusters: Vec<_> =
        cluster_problems.iter().map(|problems| describe_cluster(manager, problems, now)).collect();

    // A twin is a cluster that imitates another device. Show the name of the file that describes the device.
    for configured in manager.configured_clusters() {
        if let Some(file) = configured.twin.as_ref().and_then(|path| path.file_name())
            && let Some(entry) = clusters.iter_mut().find(|entry| entry["name"] == configured.name)
        {
            entry["twin"] = file.to_string_lossy().into();
        }
    }

    let daemon_problems: Vec<_> =
        daemon_problems.iter().flat_map(|entry| &entry.troubles).map(describe_problem).collect();
    json!({
        "now": epoch.time(now),
        "started": epoch.time(Moment::default()),
        "measured_since": shared_state.measured_since().map(|since| epoch.time(since)),
        "version": env!("CARGO_PKG_VERSION"),
        "home": manager.home().path().to_string_lossy(),
        "allows_plans": manager.allows_plans(),
        "insecure_fast_password_hashes": manager.has_fast_password_hashes(),
        "troubles": daemon_problems,
        "clusters": clusters,
    })
}

fn describe_cluster(manager: &ClusterManager, problems: &ClusterProblems, now: Moment) -> Value {
    let mut entry = match manager.service(&problems.name) {
        Ok(service) => describe_served_cluster(manager, &service, now),
        Err(_) => json!({ "is_served": false, "objects": 0, "revision": 0, "faults": 0, "nodes": [] }),
    };

    let last_backup_seconds = last_backup_time(&manager.backups_of(&problems.name));
    entry["last_backup"] = last_backup_seconds.map(|seconds| seconds.saturating_mul(1000)).into();
    entry["name"] = problems.name.as_str().into();
    entry["health"] = problems.severity().map_or("good".into(), |severity| json!(severity));
    entry["troubles"] = problems.troubles.iter().map(describe_problem).collect();
    entry
}

fn describe_served_cluster(manager: &ClusterManager, service: &ClusterService, now: Moment) -> Value {
    let status = service.status();
    let conditions = service.refresh_conditions();
    let shared_state = manager.shared_state();
    let recent = service.interceptor().timeline.recent(shared_state.measured_since().unwrap_or(now), now);

    let nodes = status.nodes.iter().filter_map(|node| {
        let condition = conditions.get(&node.node)?;
        Some(describe_node(manager, service, node, condition, recent.as_ref()))
    });

    let mut entry = json!({
        "is_served": true,
        "profile": status.profile.to_string(),
        "capacity": service.capacity().map(|hsm_type| hsm_type.to_string()),
        "objects": status.objects,
        "revision": status.revision,
        "faults": service.active_fault_count(),
        "nodes": nodes.collect::<Vec<_>>(),
    });
    if let Some(RecentTotals { all, seconds, .. }) = &recent {
        add_rates(&mut entry, all, *seconds);
    }
    entry
}

fn describe_node(
    manager: &ClusterManager,
    service: &ClusterService,
    node: &NodeStatus,
    condition: &Condition,
    recent: Option<&RecentTotals>,
) -> Value {
    let mut entry = json!({
        "node": node.node.0,
        "state": match condition.state {
            NodeState::Running => "running",
            NodeState::Stopped => "stopped",
            NodeState::Disconnected => "disconnected",
        },
        "lacks_etcd": condition.has_lost_etcd,
        "faults": condition.faults,
        "delay_ms": service.delay_ms(node.node),
        "since": condition.since.map(|since| manager.shared_state().clock.epoch().time(since)),
        "machine": node.machine,
        "connections": node.connections,
    });

    if condition.is_counted
        && let Some(RecentTotals { nodes, seconds, .. }) = recent
    {
        add_rates(&mut entry, nodes.get(&node.node).unwrap_or(&Totals::default()), *seconds);
    }
    entry
}

/// Adds the call rate, the error rate and the 99th percentile of the latency to the entry of a cluster or a
/// node. `totals` covers the last `seconds`. If an entry doesn't have these members, the page shows its
/// errors as unknown.
fn add_rates(entry: &mut Value, totals: &Totals, seconds: u64) {
    entry["calls"] = (totals.calls as f64 / seconds as f64).into();
    entry["errors"] = (totals.errors() as f64 / seconds as f64).into();
    entry["p99"] = totals.percentile(0.99).into();
}

fn describe_problem(Problem { severity, text, cause, since_ms, about }: &Problem) -> Value {
    let about = match about {
        About::Cluster | About::Daemon | About::AwsCalls => json!({}),
        About::Nodes => json!({ "nodes": true }),
        About::Node(node) => json!({ "node": node.0 }),
        About::Result(code) => json!({ "result": code.to_string() }),
        About::User { name, role } => json!({ "user": name, "role": role }),
        About::Plan => json!({ "plan": true }),
    };
    json!({ "severity": severity, "text": text, "cause": cause, "since": since_ms, "about": about })
}
