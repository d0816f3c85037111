//! Collects the figures of a daemon for its metrics.

use strongroom_monitor::{ClusterFigures, Figures, NodeFigures};

use crate::Daemon;
use crate::cluster_service::ClusterService;
use crate::control::NodeState;

/// Returns the present figures.
pub(super) fn of(daemon: &Daemon) -> Figures {
    daemon.services().iter().map(|service| figures(daemon, service)).collect()
}

fn figures(daemon: &Daemon, service: &ClusterService) -> ClusterFigures {
    let status = service.status();
    let backups = daemon.backups_of(&status.name);
    let nodes = status.nodes.iter().map(|node| NodeFigures {
        node: node.node.0,
        is_up: node.state == NodeState::Running,
        connections: node.connections,
        operations: service.statistics(node.node),
    });
    ClusterFigures {
        commits: status.revision,
        objects: status.objects,
        backups: backups.len() as u64,
        last_backup: backups.last().map(|backup| backup.created),
        nodes: nodes.collect(),
        name: status.name,
    }
}
