//! The tokens of a command that uses Strongroom in SoftHSM's place.

use std::path::{Path, PathBuf};

use strongroom_daemon::token_objects;
use strongroom_daemon_control::{FaultPlanCommand, FaultPlanStatus, ObjectSummary};
use strongroom_daemon_home::Home;
use strongroom_softhsm_files::TokenDirectory;
use strongroom_wire::token_gate::CLUSTER;

use super::job::Job;
use super::tree::Listing;
use crate::commands::fault;
use crate::commands::softhsm::run_folder::{Report, RunFolder};

/// What the user must know if a token is outside the copies of the working directory.
pub(super) const SHARED_NOTE: &str = "The command keeps SoftHSM tokens outside its working directory and TMPDIR, so only one \
    run goes at a time, and each finds what earlier ones have left. For independent runs, create softhsm2.conf and the \
    tokens with --setup.";

/// Returns the directories in a listing that have a token with a store.
pub(super) fn among(listing: &Listing) -> Vec<PathBuf> {
    let directories = listing
        .keys()
        .filter_map(|path| path.parent().filter(|parent| TokenDirectory::new(parent).store() == *path));
    directories.map(Path::to_owned).collect()
}

/// Returns the objects of the tokens with which each run begins. One that the command has deleted has none.
pub(super) fn objects(job: &Job) -> Vec<ObjectSummary> {
    let directories =
        job.workdir.tokens().into_iter().map(|path| TokenDirectory::new(job.workdir.path.join(path)));
    directories.flat_map(|directory| token_objects(&directory).unwrap_or_default()).collect()
}

/// Returns whether the last run has left a token that other jobs would share.
pub(super) fn are_shared(job: &Job) -> bool {
    reports(job)
        .filter_map(|report| Path::new(&report.directory).canonicalize().ok())
        .any(|path| !path.starts_with(&job.folder))
}

/// Returns the reports of the daemons that the present run has used.
pub(super) fn reports(job: &Job) -> impl Iterator<Item = Report> {
    job.tokens.iter().flat_map(RunFolder::reports)
}

/// Returns the plans of those that still run, as they do beside a server.
pub(super) fn plans(job: &Job) -> impl Iterator<Item = (Home, FaultPlanStatus)> {
    let homes = reports(job).filter(|report| report.plan.is_none()).map(|report| Home::new(report.home));
    homes.filter_map(|home| {
        fault::send(&home, CLUSTER, FaultPlanCommand::Status).ok().map(|plan| (home, plan))
    })
}

/// Gives those daemons other faults.
pub(super) fn replace_plans(job: &Job, text: &str) {
    for (home, plan) in plans(job) {
        let load = FaultPlanCommand::Load { source: plan.source.unwrap_or_default(), text: text.into() };
        // The token may just have been deleted.
        let _ = fault::send(&home, CLUSTER, load);
    }
}
