//! Collects the daemon's current values for the Prometheus metrics.

use std::sync::Arc;

use strongroom_aws::CallCount;
use strongroom_aws::trail::Trail;
use strongroom_daemon_audit as audit;
use strongroom_daemon_control::{BackupInfo, BackupState, ClusterProblems, NodeState, NodeStatus, Severity};
use strongroom_monitor::{
    AwsCallMetrics, CertificateMetrics, ClientMetrics, ClusterMetrics, DaemonMetrics, NodeMetrics,
    ProblemCounts,
};
use strongroom_node::state::Replica;
use strongroom_node::{Node, Occupancy};

use super::disk::Space;
use super::{certificates, token_metrics};
use crate::cluster::{ClusterService, Condition};
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{self, Expiry};

/// Returns the current metrics of the daemon and all its clusters. `problems` are the health problems that
/// `strongroom status` would report, which the metrics count.
pub(super) fn collect(manager: &ClusterManager, problems: &[ClusterProblems]) -> DaemonMetrics {
    let unavailable: Vec<_> =
        manager.unavailable_clusters().into_iter().map(|cluster| cluster.name).collect();
    let mut clusters: Vec<_> =
        manager.services().iter().map(|service| cluster_metrics(manager, service)).collect();

    // Drop a served cluster that is also listed as unavailable, because no time series may appear twice. A
    // cluster is in both lists if its restore has finished between the two reads above.
    clusters.retain(|cluster| !unavailable.contains(&cluster.name));
    clusters.extend(token_metrics::collect(manager.home()));
    let aws_calls = aws_call_metrics(manager);

    DaemonMetrics {
        clusters,
        unavailable,
        certificates: certificate_metrics(certificates::daemon_expiries(manager)),
        problems: problems.iter().map(problem_metrics).collect(),
        free_bytes: Space::query(manager.home().path()).map(|space| space.free_bytes),
        aws_calls,
        lost_trail_records: Trail::at(&manager.home().trail()).lost(),
    }
}

fn aws_call_metrics(manager: &ClusterManager) -> Vec<AwsCallMetrics> {
    let mut metrics = Vec::new();
    for api in manager.hosted_services() {
        for CallCount { operation, error, count } in api.calls().iter().flat_map(|calls| calls.totals()) {
            metrics.push(AwsCallMetrics { service: api.api().name, operation, error, count });
        }
    }
    metrics
}

/// Counts problems by severity. Also returns the cluster's name, or `None` for the daemon's own problems.
fn problem_metrics(problems: &ClusterProblems) -> (Option<String>, ProblemCounts) {
    let count =
        |severity| problems.troubles.iter().filter(|problem| problem.severity == severity).count() as u64;
    let cluster = if problems.is_of_daemon() { None } else { Some(problems.name.clone()) };

    (cluster, ProblemCounts { bad: count(Severity::Bad), warnings: count(Severity::Warning) })
}

/// Returns the current metrics of a cluster and its nodes.
pub(super) fn cluster_metrics(manager: &ClusterManager, service: &ClusterService) -> ClusterMetrics {
    let status = service.status();
    let conditions = service.refresh_conditions();
    let backups = manager.backups_of(&status.name);
    let users = service.cluster().read(Replica::user_overview);
    let clients = &service.interceptor().clients;

    let interval = manager.backup_interval();
    let has_scheduled_backups = interval > 0 && status.initialized;

    ClusterMetrics {
        failed_logins: clients.failed_login_count(),
        refused_clients: clients.rejection_count(),
        protocols: clients.by_protocol(),
        commits: status.revision,
        objects: status.objects,
        locked_users: users.iter().filter(|user| user.is_locked()).count() as u64,
        backups: backups.len() as u64,
        last_backup: last_backup_time(&backups),
        backup_interval: has_scheduled_backups.then_some(interval),
        audit_bytes: audit::size(manager.home(), &status.name),
        active_faults: service.active_fault_count(),
        faults_happened: service.fired_fault_counts(),
        certificates: certificate_metrics(expiry::cluster_expiries(service.cluster())),
        nodes: status
            .nodes
            .iter()
            .map(|node| node_metrics(service, node, conditions.get(&node.node)))
            .collect(),
        name: status.name,
    }
}

/// Returns when the newest intact backup was created, in seconds since 1970.
pub(super) fn last_backup_time(backups: &[Arc<BackupInfo>]) -> Option<u64> {
    backups.iter().rfind(|backup| backup.state != BackupState::Damaged).map(|backup| backup.created)
}

fn node_metrics(service: &ClusterService, status: &NodeStatus, condition: Option<&Condition>) -> NodeMetrics {
    let running = service.cluster().nodes().into_iter().find(|node| node.id() == status.node);
    let Occupancy { clients, logins, sessions_with_state, session_objects, operations } =
        running.as_deref().map(Node::occupancy).unwrap_or_default();

    // Report clients only for a node on this machine. The clients of other nodes are unknown here.
    let is_local = status.machine.is_none();
    NodeMetrics {
        node: status.node.0,
        is_up: condition.map_or(status.state, |condition| condition.state) == NodeState::Running,
        connections: status.connections,
        clients: is_local.then_some(ClientMetrics {
            processes: clients as u64,
            logins: logins as u64,
            sessions_with_state: sessions_with_state as u64,
            session_objects: session_objects as u64,
            operations: operations as u64,
        }),
        operations: service.statistics(status.node),
    }
}

fn certificate_metrics(expiries: Vec<Expiry>) -> Vec<CertificateMetrics> {
    expiries
        .into_iter()
        .map(|Expiry { kind, id, end, .. }| CertificateMetrics { kind: kind.name(), id, end })
        .collect()
}
