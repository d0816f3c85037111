//! One run: a copy of the cluster and of the working directory, the plan, the command, the check, and the
//! second run.

mod server;
mod test_results;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use strongroom_daemon_control::{
    ClusterStatus, ControlError, ControlRequest, FaultPlanCommand, NodeState, ObjectSummary, Status, call,
};
use strongroom_explore::{
    Ended, Exit, Object, Observation, Plan, Recording, SecondRun, ServerRun, State, plan_source,
};
use strongroom_model::ObjectClass;

use self::test_results::count_failed;
use super::job::{self, Job};
use super::supervisor::{Program, Request};
use super::template::Template;
use super::{Context, file_failure, own_clusters, stacks, tokens, tree};
use crate::commands::softhsm::run_folder::ignored_options;
use crate::commands::{fault, trace, up};
use crate::daemon::{self, refused};
use crate::error::{CliError, ErrorCode};
use crate::secrets::Secrets;

/// The recording, in a job's folder.
const RECORDING: &str = "calls.jsonl";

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
    /// The seconds that a server needs for its start and for a request, once a baseline has shown them.
    pub(super) server_times: Option<(f64, f64)>,
}

/// When the command runs a second time. It never does if the first run has changed nothing, since that would
/// be the baseline.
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
}

impl Observed {
    /// Returns how long `--check` took, or 0 if it didn't run.
    pub(super) fn check_seconds(&self) -> f64 {
        self.run.check.as_ref().map_or(0.0, |check| check.seconds)
    }
}

/// Runs the command once, and returns what was observed.
pub(super) fn observe(
    context: &Context,
    template: &Template,
    job: &mut Job,
    trial: Trial<'_>,
) -> Result<Observed, CliError> {
    let observed = Run { context, template, job, trial, variables: Vec::new(), fault_line: 0 }.observe();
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
    /// The variables with which programs record their calls.
    variables: Vec<(OsString, OsString)>,
    /// The line of our fault in the plan.
    fault_line: usize,
}

impl Run<'_> {
    fn observe(&mut self) -> Result<Observed, CliError> {
        let revision = self.start_cluster()?;
        self.fault_line = self.load_plan()?;
        self.prepare_recording()?;
        match &self.context.arguments.server {
            Some(line) => self.observe_server(line),
            None => self.observe_command(revision),
        }
    }

    /// Ends the plan, and collects what a command or a server has done. Also returns whether a file may have
    /// changed.
    fn collect(
        &mut self,
        ended: Ended,
        server: Option<ServerRun>,
    ) -> Result<(Observed, ClusterStatus, bool), CliError> {
        let path = self.job.folder.join(RECORDING);
        let calls = fs::read(&path).map_err(file_failure("read", &path))?;
        let mut recording = Recording::of_run(&calls);
        let crashes = stacks::read(self.context, self.job, &mut recording);
        let has_happened = self.has_happened()?;
        fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Clear)?;
        tokens::replace_plans(self.job, "");
        let (state, has_written) = self.state()?;
        let cluster = self.cluster_in(daemon::running_status(&self.job.home)?)?;
        if let Some(note) = ignored_options(cluster.profile, cluster.nodes.len())
            && tokens::reports(self.job).next().is_some()
        {
            self.context.note(note);
        }
        let running_nodes = cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count();
        let run = Observation {
            ended,
            recording,
            fault_line: self.fault_line,
            has_happened,
            state,
            failed_tests: None,
            check: None,
            second: None,
            crashes,
            server,
        };
        Ok((Observed { run, calls, has_changed_token: false, running_nodes }, cluster, has_written))
    }

    fn observe_command(&mut self, revision: u64) -> Result<Observed, CliError> {
        let in_tokens = tokens::objects(self.job);
        let begun = SystemTime::now();
        let ended = self.job.run(self.recorded(self.trial.words, self.trial.time_limit))?;
        let (mut observed, cluster, has_written) = self.collect(ended, None)?;
        let run = &mut observed.run;
        let has_changed_token = cluster.revision != revision
            || run.recording.changes_aws()
            || tokens::objects(self.job) != in_tokens;
        run.failed_tests = self
            .context
            .arguments
            .results
            .as_ref()
            .map(|files| count_failed(self.job.directory(self.context), files, begun));
        // The first rules decide about a run that hangs.
        let has_ended = !matches!(run.ended.exit, Exit::Stopped(_));
        let may_have_damaged = self.template.passes_check && has_ended && (has_changed_token || has_written);
        // The check comes first, since the second run may repair what is wrong.
        run.check = self.check_if(run.ended.is_success() || may_have_damaged)?;
        let runs_again = match (self.trial.again, run.ended.is_success()) {
            (Again::AfterSuccess, true) | (Again::AfterFailure | Again::AfterFailureOrNewKeys, false) => {
                has_changed_token || has_written
            }
            (Again::AfterFailureOrNewKeys, true) => has_changed_token,
            _ => false,
        };
        run.second = (runs_again && has_ended).then(|| self.run_again()).transpose()?;
        Ok(Observed { has_changed_token, ..observed })
    }

    /// Reports whether the daemon says that our fault has happened.
    fn has_happened(&self) -> Result<bool, CliError> {
        let status = fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Status)?;
        let source = Some(plan_source(self.trial.plan.map_or(0, |plan| plan.cluster)));
        let plans = tokens::plans(self.job).map(|(_, plan)| plan).chain([status]);
        let mut faults = plans.filter(|plan| plan.source == source).flat_map(|plan| plan.faults);
        Ok(faults.any(|fault| fault.line == self.fault_line && fault.happened > 0))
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
        own_clusters::prepare(&self.job.folder.join("clusters"), &self.context.faults, nested)?;
        self.load(own)?;
        Ok(self.context.faults.lines().count() + 1)
    }

    fn load(&self, own: &str) -> Result<(), CliError> {
        let text = format!("{}{own}", self.context.faults).into_bytes();
        fault::send(&self.job.home, self.cluster(), FaultPlanCommand::Load { source: plan_source(0), text })?;
        Ok(())
    }

    fn prepare_recording(&mut self) -> Result<(), CliError> {
        let path = self.job.folder.join(RECORDING);
        // The workers of a server may run as another user. Only root's folder lets them through.
        let created =
            File::create(&path).and_then(|file| file.set_permissions(Permissions::from_mode(0o622)));
        created.map_err(file_failure("written", &path))?;
        self.variables = stacks::prepare(self.context, self.job)?;
        self.variables.push((trace::VARIABLE.into(), path.clone().into()));
        self.variables.push((own_clusters::VARIABLE.into(), self.job.folder.join("clusters").into()));
        if self.context.arguments.aws {
            call::<()>(&self.job.home, ControlRequest::RecordAwsCalls { file: path })?;
        }
        Ok(())
    }

    /// Describes a program whose calls are recorded.
    fn recorded(&self, words: &[OsString], limit: Duration) -> Program {
        let limit = limit + self.trial.plan.map_or(Duration::ZERO, |plan| plan.failure.delay());
        let mut program = self.job.program(self.context, words, limit, self.template.size);
        program.environment.extend(self.variables.iter().cloned());
        program.recording = Some((self.job.folder.join(RECORDING).into(), self.trial.recording_limit));
        program
    }

    fn run_again(&mut self) -> Result<SecondRun, CliError> {
        let ended = self.run(self.trial.words, self.trial.time_limit)?;
        let (state, _) = self.state()?;
        Ok(SecondRun { check: self.check_if(ended.is_success())?, ended, state })
    }

    /// Runs `--check`, if there is one and it's due.
    fn check_if(&mut self, is_due: bool) -> Result<Option<Ended>, CliError> {
        let line = self.context.arguments.check.as_ref().filter(|_| is_due);
        line.map(|line| self.run(&job::shell(line), self.trial.check_limit)).transpose()
    }

    fn run(&mut self, words: &[OsString], limit: Duration) -> Result<Ended, CliError> {
        self.job.run(self.job.program(self.context, words, limit, self.template.size))
    }

    /// Returns the objects and files, and whether any file may have changed.
    fn state(&self) -> Result<(State, bool), CliError> {
        let objects = objects(self.context, self.job)?;
        let earlier_objects = self.template.objects.clone();
        // In place, the files of earlier runs are still there, so they can't be compared.
        let (files, has_written) = if self.context.arguments.in_place {
            (State::default(), true)
        } else {
            self.job.workdir.written()
        };
        Ok((
            State { objects, earlier_objects, ..files },
            has_written || !tree::list_all(&self.job.temporary()).is_empty(),
        ))
    }
}

/// Returns the token objects and the AWS resources of a job's daemon.
pub(super) fn objects(context: &Context, job: &Job) -> Result<Vec<Object>, CliError> {
    let request = ControlRequest::Objects { cluster: context.arguments.new.cluster.clone() };
    let objects: Vec<ObjectSummary> = call(&job.home, request).map_err(refused(ErrorCode::Cluster))?;
    let objects = objects.into_iter().chain(tokens::objects(job)).map(|object| Object {
        class: noun(object.class).to_owned(),
        label: object.label,
        is_aws: false,
    });
    let resources: Vec<(String, String)> =
        if context.arguments.aws { call(&job.home, ControlRequest::AwsResources)? } else { Vec::new() };
    Ok(objects
        .chain(resources.into_iter().map(|(class, label)| Object { class, label, is_aws: true }))
        .collect())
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
