//! Connects a SoftHSM token's daemon to the `strongroom run` or `explore` that its clients belong to.
//!
//! To *join* a run, the daemon applies the run's options, such as its fault plan, and leaves a [`Report`] in
//! the run's directory. A run whose options change the token's behavior *owns* the daemon, and so does each
//! run within `explore`. The daemon records its owner in a [`bookmark`], for the token's next daemon.

use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ControlRequest, FaultPlanCommand, call};
use strongroom_daemon_home::Home;
use strongroom_wire::token_gate::{CLUSTER, Run};

use super::Daemon;
use super::lifetime::RunState;
use crate::commands::explore::own_clusters;
use crate::commands::softhsm::run_directory::{self, Options, Report, RunDirectory};
use crate::commands::softhsm::{bookmark, lossy, softhsm_error};
use crate::commands::{console, fault};
use crate::error::CliError;

/// The runs that a daemon has joined.
#[derive(Default)]
pub(super) struct Membership {
    /// The directory of the run that the daemon has joined most recently.
    last_joined: Option<PathBuf>,
    /// The run whose options apply. A daemon has at most one owner, but any number of runs without options
    /// can share it.
    owner: Option<Owner>,
}

/// The run whose options a daemon has applied.
struct Owner {
    directory: RunDirectory,
    options: Options,
    report: Report,
}

impl Membership {
    /// Applies the options of a client's run, and writes a report into the run's directory.
    ///
    /// `is_trusted` means that the client is root or the daemon's own user. The daemon writes no report for
    /// any other client, because the client chooses the directory.
    pub(super) fn join(&mut self, daemon: &Daemon, run: &Run, is_trusted: bool) -> Result<(), CliError> {
        if self.has_joined(&run.directory) {
            return Ok(());
        }

        // Without an options file, the run has already ended, so there is nothing to join.
        let directory = RunDirectory::at(&run.directory);
        let Some(options) = directory.options() else { return Ok(()) };

        let needs_ownership = options.has_effect() || run.exploration.is_some();
        if needs_ownership {
            self.check_can_be_owned(is_trusted)?;
        } else if !is_trusted {
            return Ok(());
        }

        let token = daemon.original_directory.path();
        let console = apply_options(daemon, &directory, &options, run.exploration.as_deref())?;
        let report =
            Report { directory: lossy(token), home: daemon.home.path().to_owned(), console, plan: None };

        // The options are already in effect, so the membership is recorded even if the report can't be
        // written.
        let write_result = directory.write_report(&report);
        self.last_joined = Some(run.directory.clone());
        if needs_ownership {
            // A bookmark makes the token's next daemon join the same run. The `--setup` command of `explore`
            // gets none: its run directory outlives the command, so later daemons would mistake the setup for
            // a run that is still in progress.
            let is_explore_setup = options.belongs_to_explore && run.exploration.is_none();
            if !is_explore_setup {
                bookmark::write(token, run);
            }
            self.owner = Some(Owner { directory, options, report });
        }
        write_result
    }

    /// Joins the run that a previous daemon has recorded in the token's bookmark, if that run is still in
    /// progress.
    pub(super) fn rejoin(&mut self, daemon: &Daemon) -> Result<(), CliError> {
        let Some(run) = bookmark::read(daemon.original_directory.path()) else { return Ok(()) };

        // Successive runs of `explore` reuse the same directories, but each run numbers the tokens anew. If
        // this token has no number yet, its bookmark is left over from an earlier run, so ignore it.
        if let Some(exploration) = &run.exploration
            && !run_directory::cluster_number_file(exploration, daemon.slot()).exists()
        {
            return Ok(());
        }

        if self.owner.is_some() {
            return Ok(());
        }

        // `bookmark::read` accepts only files that belong to the daemon's own user.
        let is_trusted = true;
        self.join(daemon, &run, is_trusted)
    }

    /// Returns the state of the run whose options apply. A run deletes its directory when it ends.
    pub(super) fn run_state(&self) -> RunState {
        match &self.owner {
            None => RunState::None,
            Some(owner) if owner.directory.path().exists() => RunState::Running,
            Some(_) => RunState::Ended,
        }
    }

    /// Returns the `client.toml` with the options that the run has set for the token's clients.
    pub(super) fn client_config(&self) -> Option<PathBuf> {
        self.owner.as_ref()?.options.client_config.clone()
    }

    /// Adds the final status of the fault plan to the report. The daemon calls this before it exits.
    pub(super) fn leave(&mut self, home: &Home) {
        let Some(Owner { directory, report, .. }) = self.owner.take() else { return };

        let plan = fault::send_plan_command(home, CLUSTER, FaultPlanCommand::Status).ok();

        // Writing fails harmlessly if the run has already ended and deleted its directory.
        let _ = directory.write_report(&Report { plan, ..report });
    }

    fn has_joined(&self, directory: &Path) -> bool {
        self.last_joined.as_deref() == Some(directory)
            || self.owner.as_ref().is_some_and(|owner| owner.directory.path() == directory)
    }

    /// Fails if this daemon can't apply the options of a client's run.
    fn check_can_be_owned(&self, is_trusted: bool) -> Result<(), CliError> {
        if self.owner.is_some() {
            return Err(softhsm_error(
                "another `strongroom run` or `explore` is using it: give each its own tokens",
            ));
        }
        if !is_trusted {
            return Err(softhsm_error(
                "another user's daemon serves it, so this run's options can't be applied: stop that user's \
                 programs",
            ));
        }
        Ok(())
    }
}

/// Applies the options of a run to the token's cluster. Returns the URL of the console if the run starts one.
///
/// For a run within `explore`, `exploration` is the directory in which `explore` numbers the clusters.
fn apply_options(
    daemon: &Daemon,
    directory: &RunDirectory,
    options: &Options,
    exploration: Option<&Path>,
) -> Result<Option<String>, CliError> {
    let Daemon { home, service, .. } = daemon;
    let slot = daemon.slot();

    if let Some((source, text)) = options.plan.clone() {
        fault::send_plan_command(home, CLUSTER, FaultPlanCommand::Load { source, text: text.into_bytes() })?;
        service.share_counts(run_directory::open_call_counts(directory.path(), slot)?);
    } else if let Some(exploration) = exploration {
        let number = run_directory::get_or_assign_cluster_number(exploration, slot)?;
        let with_user_faults = true;
        own_clusters::load(exploration, number, home, CLUSTER, with_user_faults)?;
        service.share_counts(run_directory::open_call_counts(exploration, slot)?);
    }

    if options.has_twin {
        service.expect_twin();
    }
    if options.metrics {
        service.export_metrics(directory.path());
    }
    if options.capacity.is_some() {
        let request =
            ControlRequest::LimitCapacity { cluster: CLUSTER.to_owned(), hsm_type: options.capacity };
        call::<()>(home, request)?;
    }

    if !options.console {
        return Ok(None);
    }
    let metrics_address = None;
    let status = console::start(home, Some(console::ANY_LOOPBACK_PORT), metrics_address)?;
    Ok(console::url(&status).as_str().map(str::to_owned))
}
