//! Injects the faults of an exploration into the clusters that the explored command creates itself.
//!
//! A test kit starts its own cluster with `strongroom up` or `strongroom run`. Under `explore`, that inner
//! command takes the next cluster number of the current run, and loads the fault plan for that number.

use strongroom_daemon_home::Home;
use strongroom_explore_runner::own_clusters;
pub(crate) use strongroom_explore_runner::own_clusters::{load, next_number};

use crate::commands::trace;
use crate::error::CliError;

/// Adds a newly created cluster to the current run of an exploration. Does nothing outside `explore`.
pub(crate) fn adopt(home: &Home, cluster: &str) -> Result<(), CliError> {
    let Some(exploration) = own_clusters::directory() else { return Ok(()) };

    trace::record_aws_calls(home)?;
    let number = next_number(&exploration)?;
    Ok(load(&exploration, number, home, cluster, false)?)
}
