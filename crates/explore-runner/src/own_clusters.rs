//! Delivers a run's fault plan to clusters that the explored command starts itself, as the test kits do.
//!
//! `explore` writes the plan to a directory, and passes that directory in `STRONGROOM_EXPLORE`. Clusters are
//! numbered in the order of their creation. The process that creates a cluster claims the next free number by
//! creating a file with that name in the directory. It then loads `NUMBER.toml`, if that file exists.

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
use crate::{control, file_error};

/// The file with the user's faults from `--faults`.
const USER_FAULTS_FILE: &str = "base.toml";

/// Resets the directory for a new run. If the run's fault is for one of the command's own clusters, `plan`
/// has that cluster's number and the fault's TOML.
pub(crate) fn prepare(
    directory: &Path,
    user_faults: &str,
    plan: Option<(u32, &str)>,
) -> Result<(), RunnerError> {
    write_plans(directory, user_faults, plan).map_err(file_error("written", directory))
}

fn write_plans(directory: &Path, user_faults: &str, plan: Option<(u32, &str)>) -> io::Result<()> {
    tree::recreate_directory(directory)?;
    fs::write(directory.join(USER_FAULTS_FILE), user_faults)?;

    if let Some((cluster, text)) = plan {
        fs::write(plan_file(directory, cluster), text)?;
    }
    Ok(())
}

/// Returns the directory with the plans, if this process was started by a run of `explore`.
pub fn directory() -> Option<PathBuf> {
    env::var_os(VARIABLE).map(PathBuf::from).filter(|directory| directory.is_dir())
}

/// Claims the next free cluster number, from 1. Concurrent processes get different numbers.
///
/// # Errors
///
/// Fails if the directory can't be written.
pub fn next_number(directory: &Path) -> Result<u32, RunnerError> {
    let mut number = 1;
    loop {
        match File::create_new(directory.join(number.to_string())) {
            Ok(_) => return Ok(number),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(file_error("written", directory)(error)),
        }
    }
}

/// Loads the fault plan for the cluster with this number.
///
/// `with_user_faults` also loads the faults of `--faults`. A SoftHSM token needs them, because the command
/// uses that token instead of the cluster that `explore` has created.
///
/// # Errors
///
/// Fails if the daemon can't be reached, or rejects the plan.
pub fn load(
    directory: &Path,
    number: u32,
    home: &Home,
    cluster: &str,
    with_user_faults: bool,
) -> Result<(), RunnerError> {
    let mut text = fs::read(directory.join(USER_FAULTS_FILE)).unwrap_or_default();
    if !with_user_faults {
        // Drop the user's faults, but keep their line breaks. The run's fault is recognized by its line
        // number, which must be the same in all clusters.
        text.retain(|byte| *byte == b'\n');
    }
    text.extend(fs::read(plan_file(directory, number)).unwrap_or_default());

    // Load the plan even if it has no faults. Each recorded call repeats the plan's `source`, which reveals
    // the cluster that the call went to.
    control::fault_plan(home, cluster, FaultPlanCommand::Load { source: plan_source(number), text })?;
    Ok(())
}

fn plan_file(directory: &Path, cluster: u32) -> PathBuf {
    directory.join(format!("{cluster}.toml"))
}
