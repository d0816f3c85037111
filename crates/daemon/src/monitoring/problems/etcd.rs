//! Reports that this machine is cut off from etcd, or has stopped using it.

use strongroom_daemon_control::{Severity, Trouble};

use super::begun;
use crate::manager::ClusterManager;

pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let Some(stores) = manager.stores() else { return Vec::new() };
    let mut stopped = stores.stopped_records();
    let mut conditions = Vec::new();
    for service in manager.services() {
        match service.cluster().stopped() {
            Some(why) => stopped.add_cluster(service.cluster().name(), why),
            None => conditions.extend(service.conditions().into_values()),
        }
    }

    let mut troubles = Vec::new();
    for (stores, why) in stopped.into_groups() {
        troubles.push(Trouble::of_daemon(
            Severity::Bad,
            format!("The daemon has stopped serving {stores}"),
            why,
        ));
    }

    if let Some(node) = conditions.iter().find(|node| node.lacks_etcd) {
        let remedy = "Check etcd's members, and the network to them";
        let trouble = Trouble::of_daemon(Severity::Bad, Trouble::ETCD_UNREACHABLE, remedy);
        troubles.push(begun(manager, trouble, node.since));
    }
    troubles
}
