//! Helpers for control requests to the daemon of a run.

use strongroom_daemon_control::{
    ClusterStatus, ControlError, ControlRequest, FaultPlanCommand, FaultPlanStatus, Status, call,
};
use strongroom_daemon_home::Home;

use crate::error::RunnerError;

/// Loads, clears or queries the fault plan of a cluster, and returns the plan's status.
pub(crate) fn fault_plan(
    home: &Home,
    cluster: &str,
    command: FaultPlanCommand,
) -> Result<FaultPlanStatus, RunnerError> {
    let request = ControlRequest::FaultPlan { cluster: cluster.to_owned(), command };
    call(home, request).map_err(|error| match error {
        ControlError::Refused(message) => RunnerError::FaultPlan(message),
        error => error.into(),
    })
}

/// Finds a cluster in a daemon's status. If the cluster is unavailable, the error contains the daemon's
/// explanation.
pub(crate) fn find_cluster(status: Status, name: &str) -> Result<ClusterStatus, RunnerError> {
    if let Some(cluster) = status.clusters.into_iter().find(|cluster| cluster.name == name) {
        return Ok(cluster);
    }

    match status.unserved.into_iter().find(|cluster| cluster.name == name) {
        Some(unavailable) => Err(ControlError::Refused(unavailable.problem).into()),
        None => Err(ControlError::UnexpectedResponse.into()),
    }
}
