//! A daemon's part in the `run` or `explore` that its clients belong to.

use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ControlRequest, FaultPlanCommand, call};
use strongroom_daemon_home::Home;
use strongroom_wire::token_gate::{CLUSTER, Run};

use super::lifetime::RunState;
use crate::commands::explore::own_clusters;
use crate::commands::softhsm::run_folder::{Options, Report, RunFolder};
use crate::commands::softhsm::{failure, lossy};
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
    pub(super) fn join(
        &mut self,
        home: &Home,
        token: &Path,
        run: Run,
        may_write: bool,
    ) -> Result<(), CliError> {
        let owner = self.owner.as_ref().map(|(folder, ..)| &folder.0);
        if [owner, self.known.as_ref()].contains(&Some(&run.folder)) {
            return Ok(());
        }
        let folder = RunFolder(run.folder);
        let Some(options) = folder.options() else { return Ok(()) };
        let has_effect = options != Options::default() || run.exploration.is_some();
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
        let console = apply(home, &options, run.exploration.as_deref())?;
        let report = Report { directory: lossy(token), home: home.path().to_owned(), console, plan: None };
        let written = folder.write(&report);
        self.known = Some(folder.0.clone());
        if has_effect {
            self.owner = Some((folder, options, report));
        }
        written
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
fn apply(home: &Home, options: &Options, exploration: Option<&Path>) -> Result<Option<String>, CliError> {
    match (exploration, options.plan.clone()) {
        (Some(folder), None) => own_clusters::load_next(folder, home, CLUSTER, true)?,
        (_, Some((source, text))) => {
            fault::send(home, CLUSTER, FaultPlanCommand::Load { source, text: text.into_bytes() })?;
        }
        (None, None) => {}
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
