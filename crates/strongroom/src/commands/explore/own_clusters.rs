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

use super::{file_failure, tree};
use crate::commands::{fault, trace};
use crate::error::CliError;

pub(super) const VARIABLE: &str = "STRONGROOM_EXPLORE";

/// Prepares the folder for a run in which this cluster gets this plan.
pub(super) fn prepare(folder: &Path, plan: Option<(u32, &str)>) -> Result<(), CliError> {
    let write = || -> io::Result<()> {
        tree::remove(folder)?;
        fs::create_dir(folder)?;
        plan.map_or(Ok(()), |(cluster, text)| fs::write(plan_file(folder, cluster), text))
    };
    write().map_err(file_failure("written", folder))
}

/// Loads the plan for a cluster that was just created, if this process belongs to a run.
pub(crate) fn adopt(home: &Home, cluster: &str) -> Result<(), CliError> {
    let Some(folder) = env::var_os(VARIABLE).map(PathBuf::from).filter(|folder| folder.is_dir()) else {
        return Ok(());
    };
    trace::record_aws_calls(home)?;
    let mut number = 1;
    while let Err(error) = File::create_new(folder.join(number.to_string())) {
        if error.kind() != ErrorKind::AlreadyExists {
            return Err(file_failure("written", &folder)(error));
        }
        number += 1;
    }
    // The other clusters get a plan without faults, whose name marks their calls in the recording.
    let text = fs::read(plan_file(&folder, number)).unwrap_or_default();
    fault::send(home, cluster, FaultPlanCommand::Load { source: plan_source(number), text }).map(drop)
}

fn plan_file(folder: &Path, cluster: u32) -> PathBuf {
    folder.join(format!("{cluster}.toml"))
}
