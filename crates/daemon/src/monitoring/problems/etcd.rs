//! Reports that this machine is cut off from etcd, or has stopped using it.

use strongroom_daemon_control::{Problem, Severity};

use super::with_start_time;
use crate::manager::ClusterManager;

/// Returns the problems of the stores in etcd. The stores that this daemon has stopped using are reported as
/// one problem for each reason. One more problem is added if etcd is unreachable.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let Some(stores) = manager.stores() else { return Vec::new() };

    let mut stopped = stores.stopped_records();
    let mut conditions = Vec::new();
    for service in manager.services() {
        match service.cluster().stopped() {
            Some(reason) => stopped.add_cluster(service.cluster().name(), reason),
            None => conditions.extend(service.refresh_conditions().into_values()),
        }
    }

    let mut problems = Vec::new();
    for (store_names, reason) in stopped.into_groups() {
        let text = format!("The daemon has stopped serving {store_names}");
        problems.push(Problem::of_daemon(Severity::Bad, text, reason));
    }

    if let Some(node) = conditions.iter().find(|node| node.has_lost_etcd) {
        let hint = "Check that etcd's members are running, and that this machine can reach them";
        let problem = Problem::of_daemon(Severity::Bad, Problem::ETCD_UNREACHABLE, hint);
        problems.push(with_start_time(manager, problem, node.since));
    }
    problems
}
