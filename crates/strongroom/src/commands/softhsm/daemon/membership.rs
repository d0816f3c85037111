//! A daemon's part in the `run` or `explore` that its clients belong to.

use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ControlRequest, FaultPlanCommand, call};
use strongroom_daemon_home::Home;
use strongroom_wire::token_gate::{CLUSTER, Run};

use super::Daemon;
use super::lifetime::RunState;
use crate::commands::explore::own_clusters;
use crate::commands::softhsm::run_directory::{self, Options, Report, RunFolder};
use crate::commands::softhsm::{bookmark, failure, lossy};
use crate::commands::{console, fault};
use crate::error::CliError;

/// The runs that know of this daemon.
#[derive(Default)]
pub(super) struct Membership {
    /// The last run that has a report.
    known: Option<PathBuf>,
    /// The run whose options apply. There can only be one.
    owner: Option<(RunFolder, Options, Report)>,
}

impl Membership {
    /// Applies the options of a client's run, and reports to it. `may_write` says whether the client may make
    /// this daemon write to a folder of its choice.
    pub(super) fn join(&mut self, daemon: &Daemon, run: &Run, may_write: bool) -> Result<(), CliError> {
        let owner = self.owner.as_ref().map(|(folder, ..)| &folder.0);
        if [owner, self.known.as_ref()].contains(&Some(&run.folder)) {
            return Ok(());
        }
        let folder = RunFolder(run.folder.clone());
        let Some(options) = folder.options() else { return Ok(()) };
        let has_effect = options.has_effect() || run.exploration.is_some();
        match (has_effect, may_write) {
            (true, _) if self.owner.is_some() => {
                return Err(failure(
                    "another `strongroom run` or `explore` is using it: give each its own tokens",
                ));
            }
            (true, false) => {
                return Err(failure(
                    "another user's daemon serves it, so it can't get this run's options: end that user's programs",
                ));
            }
            (false, false) => return Ok(()),
            (_, true) => {}
        }

        let token = daemon.named.path();
        let console = apply(daemon, &folder, &options, run.exploration.as_deref())?;
        let report =
            Report { directory: lossy(token), home: daemon.home.path().to_owned(), console, plan: None };
        let written = folder.write(&report);
        self.known = Some(folder.0.clone());
        if has_effect {
            if !options.is_of_explore || run.exploration.is_some() {
                bookmark::write(token, run);
            }
            self.owner = Some((folder, options, report));
        }
        written
    }

    /// Joins the run of the token's last daemon, if that run goes on.
    pub(super) fn rejoin(&mut self, daemon: &Daemon) -> Result<(), CliError> {
        // All runs of `explore` have the same folders, but each numbers the tokens anew.
        let goes_on = |run: &Run| {
            run.exploration
                .as_ref()
                .is_none_or(|folder| run_directory::number_file(folder, daemon.slot()).exists())
        };

        match bookmark::read(daemon.named.path()).filter(goes_on) {
            Some(run) if self.owner.is_none() => self.join(daemon, &run, true),
            _ => Ok(()),
        }
    }

    pub(super) fn state(&self) -> RunState {
        match &self.owner {
            None => RunState::None,
            Some((folder, ..)) if folder.0.exists() => RunState::Running,
            Some(_) => RunState::Ended,
        }
    }

    /// Returns the file with the clients' options.
    pub(super) fn client_config(&self) -> Option<PathBuf> {
        self.owner.as_ref()?.1.client_config.clone()
    }

    /// Tells the run what became of its plan.
    pub(super) fn leave(&mut self, home: &Home) {
        if let Some((folder, _, report)) = self.owner.take() {
            let plan = fault::send(home, CLUSTER, FaultPlanCommand::Status).ok();
            // The run may have ended.
            let _ = folder.write(&Report { plan, ..report });
        }
    }
}

/// Applies options, and returns the address of the console if they have one.
fn apply(
    daemon: &Daemon,
    folder: &RunFolder,
    options: &Options,
    exploration: Option<&Path>,
) -> Result<Option<String>, CliError> {
    let Daemon { home, service, .. } = daemon;
    let slot = daemon.slot();

    match (exploration, options.plan.clone()) {
        (Some(exploration), None) => {
            own_clusters::load(exploration, run_directory::number(exploration, slot)?, home, CLUSTER, true)?;
            service.share_counts(run_directory::counts(exploration, slot)?);
        }
        (_, Some((source, text))) => {
            fault::send(home, CLUSTER, FaultPlanCommand::Load { source, text: text.into_bytes() })?;
            service.share_counts(run_directory::counts(&folder.0, slot)?);
        }
        (None, None) => {}
    }

    if options.has_twin {
        service.expect_twin();
    }
    if options.metrics {
        service.export_figures(&folder.0);
    }
    if options.capacity.is_some() {
        call::<()>(
            home,
            ControlRequest::LimitCapacity { cluster: CLUSTER.to_owned(), hsm_type: options.capacity },
        )?;
    }
    let status = options.console.then(|| console::start(home, Some(console::ANY), None)).transpose()?;
    Ok(status.and_then(|status| console::url(&status).as_str().map(str::to_owned)))
}
