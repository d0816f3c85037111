//! Brings the plan of a run to the clusters that the command starts itself, as tests with the kits do.
//!
//! `STRONGROOM_EXPLORE` names a folder. Each new cluster takes the next number by creating a file in it, and loads the plan for that
//! number.

use std::env;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use strongroom_daemon_control::FaultPlanCommand;
use strongroom_daemon_home::Home;
use strongroom_explore::plan_source;
pub(crate) use strongroom_wire::token_gate::EXPLORE_VARIABLE as VARIABLE;

use crate::error::RunnerError;
use crate::workspace::tree;
use crate::{control, file_failure};

/// The file with the plan of `--faults`.
const BASE_FILE: &str = "base.toml";

/// Prepares the folder for a run in which this cluster gets this plan. `base` is the plan of `--faults`.
pub(crate) fn prepare(folder: &Path, base: &str, plan: Option<(u32, &str)>) -> Result<(), RunnerError> {
    let write = || -> io::Result<()> {
        tree::remove(folder)?;
        fs::create_dir(folder)?;
        fs::write(folder.join(BASE_FILE), base)?;
        plan.map_or(Ok(()), |(cluster, text)| fs::write(plan_file(folder, cluster), text))
    };
    write().map_err(file_failure("written", folder))
}

/// Returns the folder, if this process belongs to a run.
pub fn folder() -> Option<PathBuf> {
    env::var_os(VARIABLE).map(PathBuf::from).filter(|folder| folder.is_dir())
}

/// Takes the next number for a cluster.
///
/// # Errors
///
/// The folder can't be written.
pub fn next_number(folder: &Path) -> Result<u32, RunnerError> {
    let mut number = 1;
    while let Err(error) = File::create_new(folder.join(number.to_string())) {
        if error.kind() != ErrorKind::AlreadyExists {
            return Err(file_failure("written", folder)(error));
        }
        number += 1;
    }
    Ok(number)
}

/// Loads the plan of the cluster with a number. A SoftHSM token stands for the run's own cluster, so it also
/// `has_base` faults.
///
/// # Errors
///
/// The folder can't be written, or the daemon refuses the plan.
pub fn load(
    folder: &Path,
    number: u32,
    home: &Home,
    cluster: &str,
    has_base: bool,
) -> Result<(), RunnerError> {
    // The other clusters get a plan without faults, whose name marks their calls in the recording.
    let mut text = fs::read(folder.join(BASE_FILE)).unwrap_or_default();
    // Our fault has the same line in all clusters.
    text.retain(|byte| has_base || *byte == b'\n');
    text.extend(fs::read(plan_file(folder, number)).unwrap_or_default());
    control::fault_plan(home, cluster, FaultPlanCommand::Load { source: plan_source(number), text }).map(drop)
}

fn plan_file(folder: &Path, cluster: u32) -> PathBuf {
    folder.join(format!("{cluster}.toml"))
}
