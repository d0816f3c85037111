//! One run: a copy of the cluster and of the working directory, the plan, the command, the check, and the
//! second run.

mod server;
mod test_results;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use strongroom_daemon_control::{
    ClusterStatus, ControlRequest, FaultPlanCommand, NodeState, ObjectSummary, Status, call,
};
use strongroom_explore::{
    Ended, Exit, Object, Observation, Plan, Recording, SecondRun, ServerRun, State, plan_source,
};
use strongroom_model::ObjectClass;

use self::test_results::count_failed;
use crate::error::RunnerError;
use crate::job::{self, Job};
use crate::supervisor::{Program, Request};
use crate::template::Template;
use crate::{Context, TRACE_VARIABLE, control, file_failure, own_clusters, stacks, tokens, tree};

/// The recording, in a job's folder.
const RECORDING: &str = "calls.jsonl";

/// The command line, the fault plan and the limits of one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trial<'a> {
    pub(crate) words: &'a [OsString],
    /// `None` for a run without our fault.
    pub(crate) plan: Option<&'a Plan>,
    pub(crate) time_limit: Duration,
    /// The time limit of `--check`.
    pub(crate) check_limit: Duration,
    /// The most bytes in the recording.
    pub(crate) recording_limit: u64,
    pub(crate) again: Again,
    /// The seconds that a server needs for its start and for a request, once a baseline has shown them.
    pub(crate) server_times: Option<(f64, f64)>,
}

/// When the command runs a second time. It never does if the first run has changed nothing, since that would
/// be the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Again {
    Never,
    AfterSuccess,
    AfterFailure,
    /// After a failure, and after a success that has changed the token.
    AfterFailureOrNewKeys,
}

/// A finished run.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) run: Observation,
    /// The lines of its recording.
    pub(crate) calls: Vec<u8>,
    /// Whether it has changed the token.
    pub(crate) has_changed_token: bool,
    /// How many nodes ran at its end. The command may stop some itself.
    pub(crate) running_nodes: usize,
}

impl Observed {
    /// Returns how long `--check` took, or 0 if it didn't run.
    pub(crate) fn check_seconds(&self) -> f64 {
        self.run.check.as_ref().map_or(0.0, |check| check.seconds)
    }
}

/// Runs the command once, and returns what was observed.
pub(crate) fn observe(
    context: &Context,
    template: &Template,
    job: &mut Job,
    trial: Trial<'_>,
) -> Result<Observed, RunnerError> {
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
    fn observe(&mut self) -> Result<Observed, RunnerError> {
        let revision = self.start_cluster()?;
        self.fault_line = self.load_plan()?;
        self.prepare_recording()?;
        match &self.context.options.server {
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
    ) -> Result<(Observed, ClusterStatus, bool), RunnerError> {
        let path = self.job.folder.join(RECORDING);
        let calls = fs::read(&path).map_err(file_failure("read", &path))?;
        let mut recording = Recording::of_run(&calls);
        let crashes = stacks::read(self.context, self.job, &mut recording);
        let has_happened = self.has_happened()?;
        control::fault_plan(&self.job.home, self.cluster(), FaultPlanCommand::Clear)?;
        tokens::replace_plans(self.context, self.job, "");
        let (state, has_written) = self.state()?;
        let cluster = control::cluster_in(call(&self.job.home, ControlRequest::Status)?, self.cluster())?;
        if let Some(note) = self.context.host.token_warning(&cluster)
            && !self.context.host.token_daemons(&self.job.environment).is_empty()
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

    fn observe_command(&mut self, revision: u64) -> Result<Observed, RunnerError> {
        let in_tokens = tokens::objects(self.context, self.job);
        let begun = SystemTime::now();
        let ended = self.job.run(self.recorded(self.trial.words, self.trial.time_limit))?;
        let (mut observed, cluster, has_written) = self.collect(ended, None)?;
        let run = &mut observed.run;
        let has_changed_token = cluster.revision != revision
            || run.recording.changes_aws()
            || tokens::objects(self.context, self.job) != in_tokens;
        run.failed_tests = self
            .context
            .options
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
    fn has_happened(&self) -> Result<bool, RunnerError> {
        let status = control::fault_plan(&self.job.home, self.cluster(), FaultPlanCommand::Status)?;
        let source = Some(plan_source(self.trial.plan.map_or(0, |plan| plan.cluster)));
        let plans = tokens::plans(self.context, self.job).map(|(_, plan)| plan).chain([status]);
        let mut faults = plans.filter(|plan| plan.source == source).flat_map(|plan| plan.faults);
        Ok(faults.any(|fault| fault.line == self.fault_line && fault.happened > 0))
    }

    fn cluster(&self) -> &str {
        &self.context.options.cluster
    }

    /// Copies the template, starts the daemon, and returns the cluster's revision.
    fn start_cluster(&mut self) -> Result<u64, RunnerError> {
        let Context { options, host, .. } = self.context;
        self.template.copy_to(self.job, &self.context.stop)?;
        let status: Status = self.job.ask(&Request::StartDaemon { aws: options.aws, keeps_home: false })?;
        let revision = control::cluster_in(status.clone(), self.cluster())?.revision;
        let environment = host.open_cluster(&self.job.home, &self.job.folder, status)?;
        self.job.set_environment(self.context, environment)?;
        Ok(revision)
    }

    /// Loads the faults of `--faults` and ours. Returns the line of ours.
    fn load_plan(&self) -> Result<usize, RunnerError> {
        let (own, nested) = match self.trial.plan {
            Some(plan) if plan.cluster == 0 => (plan.text.as_str(), None),
            plan => ("", plan.map(|plan| (plan.cluster, plan.text.as_str()))),
        };
        own_clusters::prepare(&self.job.folder.join("clusters"), &self.context.options.faults, nested)?;
        self.load(own)?;
        Ok(self.context.options.faults.lines().count() + 1)
    }

    fn load(&self, own: &str) -> Result<(), RunnerError> {
        let text = format!("{}{own}", self.context.options.faults).into_bytes();
        control::fault_plan(
            &self.job.home,
            self.cluster(),
            FaultPlanCommand::Load { source: plan_source(0), text },
        )?;
        Ok(())
    }

    fn prepare_recording(&mut self) -> Result<(), RunnerError> {
        let path = self.job.folder.join(RECORDING);
        // The workers of a server may run as another user. Only root's folder lets them through.
        let created =
            File::create(&path).and_then(|file| file.set_permissions(Permissions::from_mode(0o622)));
        created.map_err(file_failure("written", &path))?;
        self.variables = stacks::prepare(self.context, self.job)?;
        self.variables.push((TRACE_VARIABLE.into(), path.clone().into()));
        self.variables.push((own_clusters::VARIABLE.into(), self.job.folder.join("clusters").into()));
        if self.context.options.aws {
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

    fn run_again(&mut self) -> Result<SecondRun, RunnerError> {
        let ended = self.run(self.trial.words, self.trial.time_limit)?;
        let (state, _) = self.state()?;
        Ok(SecondRun { check: self.check_if(ended.is_success())?, ended, state })
    }

    /// Runs `--check`, if there is one and it's due.
    fn check_if(&mut self, is_due: bool) -> Result<Option<Ended>, RunnerError> {
        let line = self.context.options.check.as_ref().filter(|_| is_due);
        line.map(|line| self.run(&job::shell(line), self.trial.check_limit)).transpose()
    }

    fn run(&mut self, words: &[OsString], limit: Duration) -> Result<Ended, RunnerError> {
        self.job.run(self.job.program(self.context, words, limit, self.template.size))
    }

    /// Returns the objects and files, and whether any file may have changed.
    fn state(&self) -> Result<(State, bool), RunnerError> {
        let objects = objects(self.context, self.job)?;
        let earlier_objects = self.template.objects.clone();
        // In place, the files of earlier runs are still there, so they can't be compared.
        let (files, has_written) =
            if self.context.options.in_place { (State::default(), true) } else { self.job.workdir.written() };
        Ok((
            State { objects, earlier_objects, ..files },
            has_written || !tree::list_all(&self.job.temporary()).is_empty(),
        ))
    }
}

/// Returns the token objects and the AWS resources of a job's daemon.
pub(crate) fn objects(context: &Context, job: &Job) -> Result<Vec<Object>, RunnerError> {
    let request = ControlRequest::Objects { cluster: context.options.cluster.clone() };
    let objects: Vec<ObjectSummary> = call(&job.home, request)?;
    let objects = objects.into_iter().chain(tokens::objects(context, job)).map(|object| Object {
        class: noun(object.class).to_owned(),
        label: object.label,
        is_aws: false,
    });
    let resources: Vec<(String, String)> =
        if context.options.aws { call(&job.home, ControlRequest::AwsResources)? } else { Vec::new() };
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
