//! Requests to the daemon of a run.

use strongroom_daemon_control::{
    ClusterStatus, ControlError, ControlRequest, FaultPlanCommand, FaultPlanStatus, Status, call,
};
use strongroom_daemon_home::Home;

use crate::error::RunnerError;

/// Sends a command about the fault plan of a cluster.
pub(crate) fn fault_plan(
    home: &Home,
    cluster: &str,
    command: FaultPlanCommand,
) -> Result<FaultPlanStatus, RunnerError> {
    call(home, ControlRequest::FaultPlan { cluster: cluster.to_owned(), command }).map_err(
        |error| match error {
            ControlError::Refused(message) => RunnerError::FaultPlan(message),
            error => error.into(),
        },
    )
}

/// Returns a cluster of a daemon, or why that doesn't serve it.
pub(crate) fn cluster_in(status: Status, name: &str) -> Result<ClusterStatus, RunnerError> {
    let unserved = status.unserved.into_iter().find(|cluster| cluster.name == name);
    let error =
        unserved.map_or(ControlError::UnexpectedResponse, |cluster| ControlError::Refused(cluster.problem));
    Ok(status.clusters.into_iter().find(|cluster| cluster.name == name).ok_or(error)?)
}
