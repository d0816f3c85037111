//! One run: a copy of the cluster and of the working directory, the plan, the command, the check, and the
//! second run.

mod interactive;
mod objects;
mod requests;
mod server;
mod test_results;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};

use strongroom_daemon_control::{ClusterStatus, ControlRequest, FaultPlanCommand, NodeState, Status, call};
use strongroom_explore::{
    Exit, MAX_RECORDING, Observation, Plan, ProgramResult, Recording, SecondRun, ServerRun, State,
    plan_source,
};

pub(crate) use self::interactive::debug;
pub(crate) use self::objects::objects;
pub(crate) use self::requests::requests_of;
use self::test_results::count_failed;
use crate::error::RunnerError;
use crate::job::{self, Job};
use crate::supervisor::{Program, Request};
use crate::workspace::template::Template;
use crate::workspace::tree;
use crate::{Context, TRACE_VARIABLE, control, file_failure, own_clusters, softhsm, stacks};

/// The recording, in a job's folder.
const RECORDING: &str = "calls.jsonl";
/// The plan of a baseline. It never fires, but makes the daemon count the calls of all processes, including
/// those that don't record them.
const COUNTING_PLAN: &str = "[[fault]]\nfunction = \"C_*\"\nnth = 1000000000\ndelay = \"1ms\"\n";

/// The command line, the fault plan and the limits of one run.
#[derive(Clone, Copy)]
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
    /// Decides whether the wait for a server that keeps failing can end early.
    pub(crate) can_stop: Option<&'a dyn Fn(&Observation) -> bool>,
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
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub(crate) run: Observation,
    /// The lines of its recording.
    pub(crate) calls: Vec<u8>,
    /// Whether it has changed the token.
    pub(crate) has_changed_token: bool,
    /// How many nodes ran at its end. The command may stop some itself.
    pub(crate) running_nodes: usize,
    /// Whether the command or a request was killed at a limit.
    pub(crate) has_timed_out: bool,
    /// Whether it got less than its full time.
    pub(crate) is_cut_short: bool,
}

impl<'a> Trial<'a> {
    /// Describes a run without a fault, of a command about which nothing is known yet.
    pub(crate) const fn new(words: &'a [OsString], time_limit: Duration) -> Self {
        Self {
            words,
            plan: None,
            time_limit,
            check_limit: time_limit,
            recording_limit: MAX_RECORDING,
            again: Again::Never,
            server_times: None,
            can_stop: None,
        }
    }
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
    let observed = Run::prepare(context, template, job, trial).and_then(Run::observe);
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
    /// The cluster's revision before the command.
    revision: u64,
}

impl<'a> Run<'a> {
    /// Starts the cluster, and loads the plan.
    fn prepare(
        context: &'a Context,
        template: &'a Template,
        job: &'a mut Job,
        trial: Trial<'a>,
    ) -> Result<Self, RunnerError> {
        let mut run =
            Self { context, template, job, trial, variables: Vec::new(), fault_line: 0, revision: 0 };
        run.revision = run.start_cluster()?;
        run.fault_line = run.load_plan()?;
        run.prepare_recording()?;
        Ok(run)
    }

    fn observe(mut self) -> Result<Observed, RunnerError> {
        match &self.context.options.server {
            Some(line) => self.observe_server(line),
            None => self.observe_command(),
        }
    }

    /// Ends the plan, and collects what a command or a server has done. Also returns whether a file may have
    /// changed.
    fn collect(
        &mut self,
        ended: ProgramResult,
        server: Option<ServerRun>,
    ) -> Result<(Observed, ClusterStatus, bool), RunnerError> {
        let (run, calls) = self.observation(ended, server)?;
        control::fault_plan(&self.job.home, self.cluster(), FaultPlanCommand::Clear)?;
        softhsm::replace_plans(self.context, self.job, "");
        let (state, has_written) = self.state()?;

        let cluster = control::cluster_in(call(&self.job.home, ControlRequest::Status)?, self.cluster())?;
        for note in self.context.host.ignored_options(&cluster, &self.job.environment) {
            self.context.note(&note);
        }

        let running_nodes = cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count();
        let has_timed_out = matches!(run.ended.exit, Exit::Stopped(_));
        let run = Observation { state, ..run };
        let observed = Observed {
            run,
            calls,
            has_changed_token: false,
            running_nodes,
            has_timed_out,
            is_cut_short: false,
        };
        Ok((observed, cluster, has_written))
    }

    /// Returns what the calls so far show, and the lines of their recording.
    fn observation(
        &self,
        ended: ProgramResult,
        server: Option<ServerRun>,
    ) -> Result<(Observation, Vec<u8>), RunnerError> {
        // The count comes first, so that a server's later calls can't look unrecorded.
        let counted = if self.trial.plan.is_none() { self.counted_calls()? } else { 0 };
        let calls = self.calls()?;
        let mut recording = Recording::parse(&calls);
        recording.detect_unrecorded_calls(counted);
        if server.is_some() {
            recording.running_processes =
                recording.processes().into_iter().filter(|id| server::is_running(*id)).collect();
        }

        let run = Observation {
            ended,
            crashes: stacks::read(self.context, self.job, &mut recording),
            recording,
            fault_line: self.fault_line,
            // The plan of a server's outage is gone by now.
            fault_fired: server.as_ref().is_some_and(|server| server.recovery.is_some())
                || self.has_happened()?,
            state: State::default(),
            failed_tests: None,
            check: None,
            second: None,
            server,
        };
        Ok((run, calls))
    }

    fn calls(&self) -> Result<Vec<u8>, RunnerError> {
        let path = self.job.folder.join(RECORDING);
        fs::read(&path).map_err(file_failure("read", &path))
    }

    fn observe_command(&mut self) -> Result<Observed, RunnerError> {
        let in_tokens = softhsm::objects(self.context, self.job);
        let begun = SystemTime::now();
        let ended = self.job.run(self.recorded(self.trial.words, self.trial.time_limit))?;
        let (mut observed, cluster, has_written) = self.collect(ended, None)?;
        let run = &mut observed.run;
        let has_changed_token = cluster.revision != self.revision
            || run.recording.changes_aws()
            || softhsm::objects(self.context, self.job) != in_tokens;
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
        let plans = softhsm::plans(self.context, self.job).map(|(_, plan)| plan).chain([status]);
        let mut faults = plans.filter(|plan| plan.source == source).flat_map(|plan| plan.faults);
        Ok(faults.any(|fault| fault.line == self.fault_line && fault.happened > 0))
    }

    /// Returns how many calls have matched [`COUNTING_PLAN`], or 0 if the command has replaced that.
    fn counted_calls(&self) -> Result<usize, RunnerError> {
        let status = control::fault_plan(&self.job.home, self.cluster(), FaultPlanCommand::Status)?;
        if status.source != Some(plan_source(0)) {
            return Ok(0);
        }

        let fault = status.faults.iter().find(|fault| fault.line == self.fault_line);
        Ok(fault.map_or(0, |fault| fault.matched as usize))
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
            Some(plan) => ("", Some((plan.cluster, plan.text.as_str()))),
            None => (COUNTING_PLAN, None),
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
        let limit = limit + self.trial.plan.map_or(Duration::ZERO, |plan| plan.failure.spec().delay());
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
    fn check_if(&mut self, is_due: bool) -> Result<Option<ProgramResult>, RunnerError> {
        let line = self.context.options.check.as_ref().filter(|_| is_due);
        line.map(|line| self.run(&job::shell(line), self.trial.check_limit)).transpose()
    }

    fn run(&mut self, words: &[OsString], limit: Duration) -> Result<ProgramResult, RunnerError> {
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
