//! Support for commands that use Strongroom in *SoftHSM mode*, as a replacement for SoftHSM's module. In that
//! mode, each token has a directory and a daemon of its own.

use std::collections::BTreeSet;
use std::path::PathBuf;

use strongroom_daemon_control::{FaultPlanCommand, FaultPlanStatus, ObjectSummary};
use strongroom_daemon_home::Home;
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory};
use strongroom_wire::token_gate::CLUSTER;

use crate::job::Job;
use crate::workspace::tree::Listing;
use crate::{Context, control};

/// The note for a command whose tokens lie outside the job's directory, so that all runs share them.
pub(crate) const SHARED_NOTE: &str = "The command keeps SoftHSM tokens outside its working directory and \
    TMPDIR, so runs happen one at a time, and each run sees the changes of earlier runs. For independent \
    runs, create softhsm2.conf and the tokens with --setup.";

/// The note that explains why no faults are tried on the calls of `softhsm2-util`.
pub(crate) const SETUP_NOTE: &str = "The calls of softhsm2-util count as setup, so no fault was tried on \
    them. To include them, use --calls or --thorough.";

/// Returns the directory of each token that has any of its files in `listing`.
pub(crate) fn token_directories(listing: &Listing) -> Vec<PathBuf> {
    let mut directories = BTreeSet::new();
    for path in listing.keys() {
        let Some(parent) = path.parent() else { continue };
        let token = TokenDirectory::new(parent);
        if path.ends_with(TOKEN_FILE) || [token.store_path(), token.overlay_path()].contains(path) {
            directories.insert(token.path().to_owned());
        }
    }
    directories.into_iter().collect()
}

/// Returns the current objects of the tokens that exist at the start of every run. A token that the command
/// has deleted contributes no objects.
pub(crate) fn token_objects(context: &Context, job: &Job) -> Vec<ObjectSummary> {
    let directories =
        job.workdir.initial_tokens().into_iter().map(|path| TokenDirectory::new(job.workdir.path.join(path)));
    directories.flat_map(|directory| context.host.token_objects(&directory)).collect()
}

/// Reports whether the job's last run left a token outside the job's directory, which other jobs would share.
pub(crate) fn has_shared_token(context: &Context, job: &Job) -> bool {
    let daemons = context.host.token_daemons(&job.environment).into_iter();
    daemons
        .filter_map(|daemon| daemon.directory.canonicalize().ok())
        .any(|path| !path.starts_with(&job.directory))
}

/// Returns the data directory and the fault plan of each token daemon that is still running. A daemon keeps
/// running while a server uses its token.
pub(crate) fn fault_plans(context: &Context, job: &Job) -> impl Iterator<Item = (Home, FaultPlanStatus)> {
    let homes = context.host.token_daemons(&job.environment).into_iter().filter_map(|daemon| daemon.home);
    homes.filter_map(|home| {
        let plan = control::fault_plan(&home, CLUSTER, FaultPlanCommand::Status).ok()?;
        Some((home, plan))
    })
}

/// Loads a new fault plan into each token daemon that is still running. The new plan keeps the old plan's
/// `source`, which identifies the token's calls in the recording.
pub(crate) fn replace_fault_plans(context: &Context, job: &Job, text: &str) {
    for (home, plan) in fault_plans(context, job) {
        let load = FaultPlanCommand::Load { source: plan.source.unwrap_or_default(), text: text.into() };
        // An error is ignored, because the command may have deleted the token in the meantime.
        let _ = control::fault_plan(&home, CLUSTER, load);
    }
}
