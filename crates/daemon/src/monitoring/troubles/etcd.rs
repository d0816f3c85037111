//! Reports that this machine is cut off from etcd.

use strongroom_daemon_control::{Severity, Trouble};

use super::begun;
use crate::manager::ClusterManager;

pub(super) fn trouble(manager: &ClusterManager) -> Option<Trouble> {
    let mut nodes = manager.services().into_iter().flat_map(|service| service.conditions().into_values());
    let since = nodes.find(|node| node.lacks_etcd)?.since;
    let trouble = Trouble::of_daemon(
        Severity::Bad,
        Trouble::ETCD_UNREACHABLE,
        "Check etcd's members, and the network to them",
    );
    Some(begun(manager, trouble, since))
}
