//! Collects the figures of a daemon for its metrics.

use std::sync::Arc;

use strongroom_aws::CallCount;
use strongroom_aws::trail::Trail;
use strongroom_daemon_audit as audit;
use strongroom_daemon_control::{BackupInfo, BackupState, ClusterTroubles, NodeState, NodeStatus, Severity};
use strongroom_monitor::{
    AwsCallFigures, CertificateFigures, ClientFigures, ClusterFigures, Figures, NodeFigures, TroubleFigures,
};
use strongroom_node::state::Replica;
use strongroom_node::{Node, Occupancy};

use super::disk::Space;
use super::{certificates, token_metrics};
use crate::cluster::{ClusterService, Condition};
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry::{self, Expiry};

/// Returns the present figures.
pub(super) fn of(manager: &ClusterManager, problems: &[ClusterTroubles]) -> Figures {
    let unserved: Vec<_> = manager.unavailable_clusters().into_iter().map(|cluster| cluster.name).collect();
    let mut clusters: Vec<_> =
        manager.services().iter().map(|service| of_cluster(manager, service)).collect();
    // A restore may have ended in between, and no series may appear twice.
    clusters.retain(|cluster| !unserved.contains(&cluster.name));
    clusters.extend(token_metrics::collect(manager.home()));
    let mut aws_calls = Vec::new();
    for api in manager.hosted_services() {
        for CallCount { operation, error, count } in api.calls().iter().flat_map(|calls| calls.totals()) {
            aws_calls.push(AwsCallFigures { service: api.api().name, operation, error, count });
        }
    }
    Figures {
        clusters,
        unserved,
        certificates: of_certificates(certificates::of_daemon(manager)),
        troubles: problems.iter().map(of_troubles).collect(),
        free_bytes: Space::query(manager.home().path()).map(|space| space.free),
        aws_calls,
        lost_trail_records: Trail::at(&manager.home().trail()).lost(),
    }
}

fn of_troubles(of: &ClusterTroubles) -> (Option<String>, TroubleFigures) {
    let count = |severity| of.troubles.iter().filter(|problem| problem.severity == severity).count() as u64;
    let cluster = (!of.is_of_daemon()).then(|| of.name.clone());
    (cluster, TroubleFigures { bad: count(Severity::Bad), warnings: count(Severity::Warning) })
}

pub(super) fn of_cluster(manager: &ClusterManager, service: &ClusterService) -> ClusterFigures {
    let status = service.status();
    let conditions = service.conditions();
    let backups = manager.backups_of(&status.name);
    let users = service.cluster().read(Replica::user_overview);
    let clients = &service.interceptor().clients;
    ClusterFigures {
        failed_logins: clients.failed_login_count(),
        refused_clients: clients.refusal_count(),
        protocols: clients.by_protocol(),
        commits: status.revision,
        objects: status.objects,
        locked_users: users.iter().filter(|user| user.is_locked()).count() as u64,
        backups: backups.len() as u64,
        last_backup: last_backup(&backups),
        backup_interval: Some(manager.backup_interval()).filter(|seconds| *seconds > 0 && status.initialized),
        audit_bytes: audit::size(manager.home(), &status.name),
        active_faults: service.active_faults(),
        faults_happened: service.faults_happened(),
        certificates: of_certificates(expiry::cluster_expiries(service.cluster())),
        nodes: status.nodes.iter().map(|node| of_node(service, node, conditions.get(&node.node))).collect(),
        name: status.name,
    }
}

/// Returns when the newest backup that isn't damaged was made, in seconds since 1970.
pub(super) fn last_backup(backups: &[Arc<BackupInfo>]) -> Option<u64> {
    backups.iter().rfind(|backup| backup.state != BackupState::Damaged).map(|backup| backup.created)
}

fn of_node(service: &ClusterService, status: &NodeStatus, condition: Option<&Condition>) -> NodeFigures {
    let running = service.cluster().nodes().into_iter().find(|node| node.id() == status.node);
    let Occupancy { clients, logins, sessions_with_state, session_objects, operations } =
        running.as_deref().map(Node::occupancy).unwrap_or_default();
    NodeFigures {
        node: status.node.0,
        is_up: condition.map_or(status.state, |condition| condition.state) == NodeState::Running,
        connections: status.connections,
        clients: status.machine.is_none().then_some(ClientFigures {
            processes: clients as u64,
            logins: logins as u64,
            sessions_with_state: sessions_with_state as u64,
            session_objects: session_objects as u64,
            operations: operations as u64,
        }),
        operations: service.statistics(status.node),
    }
}

fn of_certificates(ends: Vec<Expiry>) -> Vec<CertificateFigures> {
    ends.into_iter()
        .map(|Expiry { kind, id, end, .. }| CertificateFigures { kind: kind.name(), id, end })
        .collect()
}
