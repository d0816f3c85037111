//! Collects the figures of a daemon for its metrics.

use std::sync::Arc;

use strongroom_aws::HostedService;
use strongroom_daemon_audit as audit;
use strongroom_daemon_control::{NodeState, NodeStatus};
use strongroom_monitor::{CertificateFigures, ClientFigures, ClusterFigures, Figures, NodeFigures};
use strongroom_node::state::Replica;
use strongroom_node::{Node, Occupancy};

use crate::cluster::{ClusterService, Condition};
use crate::manager::ClusterManager;
use crate::manager::expiry::{self, CertificateKind, Expiry};

/// Returns the present figures.
pub(super) fn of(manager: &ClusterManager, services: &[Arc<dyn HostedService>]) -> Figures {
    let unserved: Vec<_> = manager.unserved().into_iter().map(|cluster| cluster.name).collect();
    let mut clusters: Vec<_> =
        manager.services().iter().map(|service| of_cluster(manager, service)).collect();
    // A restore may have ended in between, and no series may appear twice.
    clusters.retain(|cluster| !unserved.contains(&cluster.name));
    let mut expiries = manager.own_expiries();
    expiries.extend(services.iter().flat_map(|service| service.certificate_expiries()).map(|(id, end)| {
        Expiry { kind: CertificateKind::PrivateCa, id, end: u64::try_from(end).unwrap_or_default() }
    }));
    Figures { clusters, unserved, certificates: of_certificates(expiries) }
}

fn of_cluster(manager: &ClusterManager, service: &ClusterService) -> ClusterFigures {
    let (status, conditions) = (service.status(), service.conditions());
    let backups = manager.backups_of(&status.name);
    let users = service.cluster().read(Replica::user_overview);
    ClusterFigures {
        commits: status.revision,
        objects: status.objects,
        locked_users: users.iter().filter(|user| user.is_locked()).count() as u64,
        backups: backups.len() as u64,
        last_backup: backups.last().map(|backup| backup.created),
        backup_interval: Some(manager.backup_interval()).filter(|seconds| *seconds > 0 && status.initialized),
        audit_bytes: audit::size(manager.home(), &status.name),
        active_faults: service.active_faults(),
        faults_happened: service.faults_happened(),
        certificates: of_certificates(expiry::of_cluster(service.cluster())),
        nodes: status.nodes.iter().map(|node| of_node(service, node, conditions.get(&node.node))).collect(),
        name: status.name,
    }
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
        .map(|Expiry { kind, id, end }| CertificateFigures { kind: kind.name(), id, end })
        .collect()
}
