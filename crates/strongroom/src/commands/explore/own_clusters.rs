//! Lets a new cluster take part in the exploration that runs this process.

use strongroom_daemon_home::Home;
use strongroom_explore_runner::own_clusters::folder;
pub(crate) use strongroom_explore_runner::own_clusters::{load, next_number};

use crate::commands::trace;
use crate::error::CliError;

/// Loads the plan for a cluster that was just created, if this process belongs to a run.
pub(crate) fn adopt(home: &Home, cluster: &str) -> Result<(), CliError> {
    let Some(folder) = folder() else { return Ok(()) };
    trace::record_aws_calls(home)?;
    Ok(load(&folder, next_number(&folder)?, home, cluster, false)?)
}
