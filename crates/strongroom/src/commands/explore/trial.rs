//! One run: a copy of the cluster and of the working directory, the plan, the command, the check, and the second run.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use strongroom_daemon_control::{
    ClusterStatus, ControlError, ControlRequest, FaultPlanCommand, NodeState, ObjectSummary, Status, call,
};
use strongroom_explore::{
    Ended, Exit, Object, Observation, Plan, Recording, SecondRun, State, failed_tests, matches, plan_source,
};
use strongroom_model::ObjectClass;

use super::job::{self, Job};
use super::supervisor::Request;
use super::template::Template;
use super::{Context, file_failure, own_clusters, tree};
use crate::commands::{fault, up};
use crate::daemon::{self, refused};
use crate::error::{CliError, ErrorCode};
use crate::secrets::Secrets;

/// The longest file of test results that is read.
const MAX_RESULTS: u64 = 64 << 20;

/// The command line, the fault plan and the limits of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trial<'a> {
    pub(super) words: &'a [OsString],
    /// `None` for a run without our fault.
    pub(super) plan: Option<&'a Plan>,
    pub(super) time_limit: Duration,
    /// The time limit of `--check`.
    pub(super) check_limit: Duration,
    /// The most bytes in the recording.
    pub(super) recording_limit: u64,
    pub(super) again: Again,
}

/// When the command runs a second time. It never does if the first run has changed nothing, since that would be the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Again {
    Never,
    AfterSuccess,
    AfterFailure,
    /// After a failure, and after a success that has changed the token.
    AfterFailureOrNewKeys,
}

/// A finished run.
#[derive(Debug)]
pub(super) struct Observed {
    pub(super) run: Observation,
    /// The lines of its recording.
    pub(super) calls: Vec<u8>,
    /// Whether it has changed the token.
    pub(super) has_changed_token: bool,
    /// How many nodes ran at its end. The command may stop some itself.
    pub(super) running_nodes: usize,
    /// How long `--check` took, if it ran.
    pub(super) check_seconds: f64,
}

/// Runs the command once, and returns what was observed.
pub(super) fn observe(
    context: &Context,
    template: &Template,
    job: &mut Job,
    trial: Trial<'_>,
) -> Result<Observed, CliError> {
    let observed = Run { context, template, job, trial }.observe();
    // After a stop the supervisor has deleted the folder, and the error tells only that.
    context.stop.check()?;
    let killed = job.ask::<()>(&Request::KillDaemon);
    observed.and_then(|observed| killed.map(|()| observed))
}

struct Run<'a> {
    context: &'a Context,
    template: &'a Template,
    job: &'a mut Job,
    trial: Trial<'a>,
}

impl Run<'_> {
    fn observe(&mut self) -> Result<Observed, CliError> {
        let revision = self.start_cluster()?;
        let fault_line = self.load_plan()?;
        let begun = SystemTime::now();
        let (ended, calls) = self.run_recorded()?;
        let status = fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Status)?;
        let is_ours = status.source == Some(plan_source(0));
        let has_happened =
            is_ours && status.faults.iter().any(|fault| fault.line == fault_line && fault.happened > 0);
        fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Clear)?;

        let (state, has_written) = self.state()?;
        let cluster = self.cluster_in(daemon::running_status(&self.job.home)?)?;
        let has_changed_token = cluster.revision != revision;
        let running_nodes = cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count();
        let failed_tests = self
            .context
            .arguments
            .results
            .as_ref()
            .map(|files| count_failed(self.job.directory(self.context), files, begun));
        // The check comes first, since the second run may repair what is wrong.
        let check = self.check(&ended)?;
        let runs_again = match (self.trial.again, ended.is_success()) {
            (Again::AfterSuccess, true) | (Again::AfterFailure | Again::AfterFailureOrNewKeys, false) => {
                has_changed_token || has_written
            }
            (Again::AfterFailureOrNewKeys, true) => has_changed_token,
            _ => false,
        };
        // The first rules decide about a run that hangs.
        let has_ended = !matches!(ended.exit, Exit::Stopped(_));
        let second = (runs_again && has_ended).then(|| self.run_again()).transpose()?;
        let check_seconds = check.as_ref().map_or(0.0, |check| check.seconds);
        let recording = Recording::of_run(&calls);
        let run =
            Observation { ended, recording, fault_line, has_happened, state, failed_tests, check, second };
        Ok(Observed { run, calls, has_changed_token, running_nodes, check_seconds })
    }

    fn cluster(&self) -> &str {
        &self.context.arguments.new.cluster
    }

    fn cluster_in(&self, status: Status) -> Result<ClusterStatus, CliError> {
        daemon::check_served(&status, self.cluster())?;
        status
            .clusters
            .into_iter()
            .find(|cluster| cluster.name == self.cluster())
            .ok_or_else(|| ControlError::UnexpectedResponse.into())
    }

    /// Copies the template, starts the daemon, and returns the cluster's revision.
    fn start_cluster(&mut self) -> Result<u64, CliError> {
        let Context { arguments, module, .. } = self.context;
        self.template.copy_to(self.job, &self.context.stop)?;
        let status: Status =
            self.job.ask(&Request::StartDaemon { aws: arguments.aws_address(), keeps_home: false })?;
        let revision = self.cluster_in(status.clone())?.revision;
        let secrets = Secrets::load(&self.job.home)?;
        let described = up::activate(&self.job.home, module, &arguments.new, &secrets, status)?;
        self.job.set_environment(self.context, &described)?;
        Ok(revision)
    }

    /// Loads the faults of `--faults` and ours. Returns the line of ours.
    fn load_plan(&self) -> Result<usize, CliError> {
        let (own, nested) = match self.trial.plan {
            Some(plan) if plan.cluster == 0 => (plan.text.as_str(), None),
            plan => ("", plan.map(|plan| (plan.cluster, plan.text.as_str()))),
        };
        own_clusters::prepare(&self.job.folder.join("clusters"), nested)?;
        let text = format!("{}{own}", self.context.faults).into_bytes();
        fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Load { source: plan_source(0), text })?;
        Ok(if nested.is_some() { 1 } else { self.context.faults.lines().count() + 1 })
    }

    /// Runs the command, and returns its end and its recording.
    fn run_recorded(&mut self) -> Result<(Ended, Vec<u8>), CliError> {
        let path = self.job.folder.join("calls.jsonl");
        // The workers of a server may run as another user. Only root's folder lets them through.
        let created =
            File::create(&path).and_then(|file| file.set_permissions(Permissions::from_mode(0o622)));
        created.map_err(file_failure("written", &path))?;
        let limit =
            self.trial.time_limit + self.trial.plan.map_or(Duration::ZERO, |plan| plan.failure.delay());
        let mut program = self.job.program(self.context, self.trial.words, limit, self.template.size);
        program.environment.push((job::TRACE.into(), path.clone().into()));
        program.environment.push((own_clusters::VARIABLE.into(), self.job.folder.join("clusters").into()));
        program.recording = Some((path.clone().into(), self.trial.recording_limit));
        let ended = self.job.run(program)?;
        Ok((ended, fs::read(&path).map_err(file_failure("read", &path))?))
    }

    fn run_again(&mut self) -> Result<SecondRun, CliError> {
        let ended = self.run(self.trial.words, self.trial.time_limit)?;
        let (state, _) = self.state()?;
        Ok(SecondRun { check: self.check(&ended)?, ended, state })
    }

    /// Runs `--check` if the command has succeeded.
    fn check(&mut self, command: &Ended) -> Result<Option<Ended>, CliError> {
        let line = self.context.arguments.check.as_ref().filter(|_| command.is_success());
        line.map(|line| self.run(&job::shell(line), self.trial.check_limit)).transpose()
    }

    fn run(&mut self, words: &[OsString], limit: Duration) -> Result<Ended, CliError> {
        self.job.run(self.job.program(self.context, words, limit, self.template.size))
    }

    /// Returns the objects and files, and whether any file may have changed.
    fn state(&self) -> Result<(State, bool), CliError> {
        let request = ControlRequest::Objects { cluster: self.cluster().to_owned() };
        let objects: Vec<ObjectSummary> =
            call(&self.job.home, request).map_err(refused(ErrorCode::Cluster))?;
        let objects = objects
            .into_iter()
            .map(|object| Object { class: noun(object.class), label: object.label })
            .collect();
        // In place, the files of earlier runs are still there, so they can't be compared.
        let (files, has_written) = if self.context.arguments.in_place {
            (State::default().files, true)
        } else {
            self.job.workdir.written()
        };
        Ok((State { objects, files }, has_written || !tree::list_all(&self.job.temporary()).is_empty()))
    }
}

const fn noun(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::PrivateKey => "private key",
        ObjectClass::PublicKey => "public key",
        ObjectClass::SecretKey => "secret key",
        ObjectClass::Certificate => "certificate",
        ObjectClass::Data => "data object",
        _ => "token object",
    }
}

/// Counts the failed tests in the files that match a pattern and that this run has written.
fn count_failed(directory: &Path, pattern: &str, begun: SystemTime) -> usize {
    let mut paths = vec![directory.to_owned()];
    for part in Path::new(pattern) {
        let expand = |folder: &PathBuf| match part.to_str().filter(|part| part.contains('*')) {
            None => vec![folder.join(part)],
            Some(pattern) => {
                let entries = fs::read_dir(folder).into_iter().flatten().flatten();
                entries
                    .filter(|entry| matches(pattern, &entry.file_name().to_string_lossy()))
                    .map(|entry| entry.path())
                    .collect()
            }
        };
        paths = paths.iter().flat_map(expand).collect();
    }
    // The clock of files is coarse.
    let since = begun - Duration::from_millis(20);
    let is_new = |path: &&PathBuf| {
        fs::metadata(path).is_ok_and(|file| {
            file.is_file() && file.len() <= MAX_RESULTS && file.modified().is_ok_and(|time| time >= since)
        })
    };
    let texts = paths.iter().filter(is_new).filter_map(|path| fs::read(path).ok());
    texts
        .map(|bytes| {
            strongroom_text::decode(&bytes)
                .map_or_else(|_| failed_tests(&String::from_utf8_lossy(&bytes)), |text| failed_tests(&text))
        })
        .sum()
}
