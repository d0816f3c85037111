//! The tokens of a command that uses Strongroom in SoftHSM's place.

use std::collections::BTreeSet;
use std::path::PathBuf;

use strongroom_daemon_control::{FaultPlanCommand, FaultPlanStatus, ObjectSummary};
use strongroom_daemon_home::Home;
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory};
use strongroom_wire::token_gate::CLUSTER;

use crate::job::Job;
use crate::workspace::tree::Listing;
use crate::{Context, control};

/// What the user must know if a token is outside the copies of the working directory.
pub(crate) const SHARED_NOTE: &str = "The command keeps SoftHSM tokens outside its working directory and TMPDIR, so only one \
    run goes at a time, and each finds what earlier ones have left. For independent runs, create softhsm2.conf and the \
    tokens with --setup.";

/// What the user must know if the calls of SoftHSM's tool get no plans.
pub(crate) const SETUP_NOTE: &str =
    "The calls of softhsm2-util count as setup, and weren't tried. --calls and --thorough include them.";

/// Returns the directories of the tokens that have a file in a listing.
pub(crate) fn among(listing: &Listing) -> Vec<PathBuf> {
    let directories = listing.keys().filter_map(|path| {
        let token = TokenDirectory::new(path.parent()?);
        (path.ends_with(TOKEN_FILE) || [token.store(), token.overlay()].contains(path))
            .then(|| token.path().to_owned())
    });
    directories.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the objects of the tokens with which each run begins. One that the command has deleted has none.
pub(crate) fn objects(context: &Context, job: &Job) -> Vec<ObjectSummary> {
    let directories =
        job.workdir.tokens().into_iter().map(|path| TokenDirectory::new(job.workdir.path.join(path)));
    directories.flat_map(|directory| context.host.token_objects(&directory)).collect()
}

/// Returns whether the last run has left a token that other jobs would share.
pub(crate) fn are_shared(context: &Context, job: &Job) -> bool {
    let daemons = context.host.token_daemons(&job.environment).into_iter();
    daemons
        .filter_map(|daemon| daemon.directory.canonicalize().ok())
        .any(|path| !path.starts_with(&job.folder))
}

/// Returns the plans of the run's token daemons that still run, as they do beside a server.
pub(crate) fn plans(context: &Context, job: &Job) -> impl Iterator<Item = (Home, FaultPlanStatus)> {
    let homes = context.host.token_daemons(&job.environment).into_iter().filter_map(|daemon| daemon.home);
    homes.filter_map(|home| {
        control::fault_plan(&home, CLUSTER, FaultPlanCommand::Status).ok().map(|plan| (home, plan))
    })
}

/// Gives those daemons other faults.
pub(crate) fn replace_plans(context: &Context, job: &Job, text: &str) {
    for (home, plan) in plans(context, job) {
        let load = FaultPlanCommand::Load { source: plan.source.unwrap_or_default(), text: text.into() };
        // The token may just have been deleted.
        let _ = control::fault_plan(&home, CLUSTER, load);
    }
}
