//! Injects the faults of an exploration into the clusters that the explored command creates itself.
//!
//! A test kit, such as Strongroom's plugin for a test framework, starts its own cluster with `strongroom up`
//! or `strongroom run`. Under `explore`, the clusters of each run are numbered in the order of their
//! creation. The nested command claims the next number, and loads the fault plan that the runner has written
//! for it.

use strongroom_daemon_home::Home;
use strongroom_explore_runner::own_clusters;
pub(crate) use strongroom_explore_runner::own_clusters::{load, next_number};

use crate::commands::trace;
use crate::error::CliError;

/// Adds a newly created cluster to the current run of an exploration. Does nothing outside `explore`.
pub(crate) fn adopt(home: &Home, cluster: &str) -> Result<(), CliError> {
    let Some(plans_directory) = own_clusters::directory() else { return Ok(()) };

    trace::record_aws_calls(home)?;
    let number = next_number(&plans_directory)?;
    let with_user_faults = false;
    Ok(load(&plans_directory, number, home, cluster, with_user_faults)?)
}
