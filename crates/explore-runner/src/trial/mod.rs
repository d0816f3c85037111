//! Performs a single run, called a *trial*. A trial without a fault is a *baseline*.
//!
//! 1. Copy the template (the initial cluster and files), start a daemon, and load the fault plan.
//! 2. Run the command, or the server and its requests (`server.rs`).
//! 3. Collect the calls, the token objects and the files.
//! 4. Run `--check`, and perhaps the command a second time.

mod interactive;
mod objects;
mod requests;
mod server;
mod test_results;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use strongroom_daemon_control::{
    ClusterStatus, ControlRequest, FaultPlanCommand, FaultPlanStatus, NodeState, Status, call,
};
use strongroom_explore::{
    MAIN_CLUSTER, MAX_RECORDING, Observation, Plan, ProgramResult, Recording, SecondRun, ServerRun, State,
    plan_source,
};

pub(crate) use self::interactive::debug;
pub(crate) use self::objects::list_objects;
pub(crate) use self::requests::load_request_count;
use self::test_results::count_failed_tests;
use crate::error::RunnerError;
use crate::job::{self, Job};
use crate::supervisor::{Program, Request};
use crate::workspace::template::Template;
use crate::workspace::tree;
use crate::{Context, TRACE_VARIABLE, control, file_error, own_clusters, softhsm, stacks};

/// The file in a job's directory to which the run's calls are recorded.
const RECORDING_FILE: &str = "calls.jsonl";
/// The subdirectory of a job's directory with the plans for clusters that the command starts itself.
const CLUSTERS_DIRECTORY: &str = "clusters";
/// The fault plan of a baseline. Its fault never fires, but makes the daemon count the calls of all
/// processes, including processes that don't record their calls.
const COUNTING_PLAN: &str = "[[fault]]\nfunction = \"C_*\"\nnth = 1000000000\ndelay = \"1ms\"\n";
/// The `time_limit` of a program that the supervisor doesn't wait for, and whose limit is therefore never
/// checked.
const NO_TIME_LIMIT: Duration = Duration::ZERO;

/// The command line, the fault plan and the limits of one run.
#[derive(Clone, Copy)]
pub(crate) struct Trial<'a> {
    pub(crate) argv: &'a [OsString],
    /// `None` for a baseline. The faults of `--faults` are loaded either way.
    pub(crate) plan: Option<&'a Plan>,
    pub(crate) time_limit: Duration,
    /// The time limit of `--check`.
    pub(crate) check_limit: Duration,
    /// The maximum size of the recording, in bytes.
    pub(crate) recording_limit: u64,
    pub(crate) second_run: SecondRunPolicy,
    /// `None` without a server, and before the first baseline.
    pub(crate) server_times: Option<ServerTimes>,
    /// A callback for a server that keeps failing. It receives the run so far, and returns true to stop
    /// waiting for a recovery.
    pub(crate) can_stop: Option<&'a dyn Fn(&Observation) -> bool>,
}

/// How long a server takes without a fault.
#[derive(Clone, Copy, Default)]
pub(crate) struct ServerTimes {
    pub(crate) startup_seconds: f64,
    pub(crate) request_seconds: f64,
}

/// When the command runs a second time, without a fault. There is never a second run if the first run changed
/// nothing, because it would only repeat the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecondRunPolicy {
    Never,
    AfterSuccess,
    AfterFailure,
    /// After a failure, and after a success that changed the token.
    AfterFailureOrTokenChange,
}

/// Everything that is known about a finished run.
#[derive(Clone, Debug)]
pub(crate) struct TrialResult {
    pub(crate) run: Observation,
    /// The content of the recording file.
    pub(crate) raw_recording: Vec<u8>,
    /// Whether the command changed the cluster, a SoftHSM token or an AWS resource.
    pub(crate) has_changed_token: bool,
    /// The number of nodes that were running at the end. The command may stop nodes itself.
    pub(crate) running_node_count: usize,
    /// Whether the command or a request was killed at a limit.
    pub(crate) has_timed_out: bool,
    /// Whether the run was stopped before its full time, because further waiting was known to be futile.
    pub(crate) is_cut_short: bool,
}

/// A trial whose cluster is running.
struct ActiveTrial<'a> {
    context: &'a Context,
    template: &'a Template,
    job: &'a mut Job,
    trial: Trial<'a>,
    /// The environment variables that make programs record their calls and stacks.
    recording_variables: Vec<(OsString, OsString)>,
    /// The line of the trial's fault in the loaded plan.
    fault_line: usize,
    /// The cluster's revision before the command ran.
    initial_revision: u64,
}

impl<'a> Trial<'a> {
    /// Returns a trial without a fault, for a command that has no baseline yet.
    pub(crate) const fn new(argv: &'a [OsString], time_limit: Duration) -> Self {
        Self {
            argv,
            plan: None,
            time_limit,
            check_limit: time_limit,
            recording_limit: MAX_RECORDING,
            second_run: SecondRunPolicy::Never,
            server_times: None,
            can_stop: None,
        }
    }
}

impl SecondRunPolicy {
    const fn applies(self, is_success: bool, has_changed_token: bool, has_changed_files: bool) -> bool {
        let has_changes = has_changed_token || has_changed_files;
        match self {
            Self::Never => false,
            Self::AfterSuccess => is_success && has_changes,
            Self::AfterFailureOrTokenChange if is_success => has_changed_token,
            Self::AfterFailure | Self::AfterFailureOrTokenChange => !is_success && has_changes,
        }
    }
}

impl TrialResult {
    /// Returns how long `--check` took, or 0 if it didn't run.
    pub(crate) fn check_seconds(&self) -> f64 {
        self.run.check.as_ref().map_or(0.0, |check| check.seconds)
    }
}

/// Performs a trial in a job, and kills its daemon afterward.
pub(crate) fn run(
    context: &Context,
    template: &Template,
    job: &mut Job,
    trial: Trial<'_>,
) -> Result<TrialResult, RunnerError> {
    let result = ActiveTrial::start(context, template, job, trial).and_then(ActiveTrial::run);

    // After a cancellation, the supervisor has deleted the job's directory, so any other error would mislead.
    context.cancellation.check()?;

    // The daemon is killed even if the trial failed, but the trial's error takes precedence.
    let killed = job.request::<()>(&Request::KillDaemon);
    let result = result?;
    killed?;
    Ok(result)
}

impl<'a> ActiveTrial<'a> {
    /// Starts the cluster, loads the fault plan, and prepares the recording.
    fn start(
        context: &'a Context,
        template: &'a Template,
        job: &'a mut Job,
        trial: Trial<'a>,
    ) -> Result<Self, RunnerError> {
        // The trial's fault follows the faults of `--faults` in the plan.
        let fault_line = context.options.faults.lines().count() + 1;
        let mut active = Self {
            context,
            template,
            job,
            trial,
            recording_variables: Vec::new(),
            fault_line,
            initial_revision: 0,
        };

        active.start_cluster()?;
        active.distribute_plan()?;
        active.prepare_recording()?;
        Ok(active)
    }

    /// Copies the template, starts the daemon, and sets the job's environment.
    fn start_cluster(&mut self) -> Result<(), RunnerError> {
        let Context { options, host, cancellation, .. } = self.context;
        self.template.copy_to(self.job, cancellation)?;

        let status: Status =
            self.job.request(&Request::StartDaemon { aws: options.aws, keeps_home: false })?;
        self.initial_revision = control::find_cluster(status.clone(), &options.cluster)?.revision;

        let environment = host.open_cluster(&self.job.home, &self.job.directory, status)?;
        self.job.set_environment(self.context, environment)
    }

    /// Passes the trial's fault to the main cluster, or to a cluster that the command will start itself.
    fn distribute_plan(&self) -> Result<(), RunnerError> {
        let (for_main_cluster, for_other_cluster) = match self.trial.plan {
            Some(plan) if plan.cluster == MAIN_CLUSTER => (plan.text.as_str(), None),
            Some(plan) => ("", Some((plan.cluster, plan.text.as_str()))),
            None => (COUNTING_PLAN, None),
        };

        let directory = self.job.directory.join(CLUSTERS_DIRECTORY);
        own_clusters::prepare(&directory, &self.context.options.faults, for_other_cluster)?;
        self.load_faults(for_main_cluster)
    }

    /// Loads the faults of `--faults`, followed by `trial_faults`, into the main cluster.
    fn load_faults(&self, trial_faults: &str) -> Result<(), RunnerError> {
        let text = format!("{}{trial_faults}", self.context.options.faults).into_bytes();
        self.fault_plan(FaultPlanCommand::Load { source: plan_source(MAIN_CLUSTER), text })?;
        Ok(())
    }

    fn prepare_recording(&mut self) -> Result<(), RunnerError> {
        // The file is writable by all, because a server that root starts may run its workers as another user.
        // This is safe because other users can't enter the job's directory unless it belongs to root.
        let path = self.recording_path();
        File::create(&path)
            .and_then(|file| file.set_permissions(Permissions::from_mode(0o622)))
            .map_err(file_error("written", &path))?;

        self.recording_variables = stacks::prepare(self.context, self.job)?;
        self.recording_variables.extend([
            (TRACE_VARIABLE.into(), path.clone().into()),
            (own_clusters::VARIABLE.into(), self.job.directory.join(CLUSTERS_DIRECTORY).into()),
        ]);

        if self.context.options.aws {
            call::<()>(&self.job.home, ControlRequest::RecordAwsCalls { file: path })?;
        }
        Ok(())
    }

    fn run(mut self) -> Result<TrialResult, RunnerError> {
        match &self.context.options.server {
            Some(line) => self.run_server(line),
            None => self.run_command(),
        }
    }

    fn run_command(&mut self) -> Result<TrialResult, RunnerError> {
        let softhsm_objects = softhsm::token_objects(self.context, self.job);
        let started_at = SystemTime::now();
        let ended = self.job.run(self.recorded_program(self.trial.argv, self.trial.time_limit))?;
        let (mut result, cluster, has_changed_files) = self.collect(ended, None)?;

        let run = &mut result.run;
        let has_changed_token = cluster.revision != self.initial_revision
            || run.recording.changes_aws()
            || softhsm::token_objects(self.context, self.job) != softhsm_objects;
        result.has_changed_token = has_changed_token;
        if let Some(pattern) = &self.context.options.results {
            let directory = self.job.working_directory(self.context);
            run.failed_tests = Some(count_failed_tests(directory, pattern, started_at));
        }

        // A run that hangs is a finding regardless of its state, so it needs no check and no second run.
        if run.ended.exit.is_stopped() {
            return Ok(result);
        }

        // Run the check before the second run, which could repair the damage that the check should find.
        let is_success = run.ended.is_success();
        let may_have_damaged = self.template.passes_check && (has_changed_token || has_changed_files);
        if is_success || may_have_damaged {
            run.check = self.run_check()?;
        }
        if self.trial.second_run.applies(is_success, has_changed_token, has_changed_files) {
            run.second = Some(self.run_again()?);
        }
        Ok(result)
    }

    /// Clears the fault plans, and collects what the command or the server has done. Also returns the
    /// cluster's status, and whether any file may have changed.
    fn collect(
        &mut self,
        ended: ProgramResult,
        server: Option<ServerRun>,
    ) -> Result<(TrialResult, ClusterStatus, bool), RunnerError> {
        let (run, raw_recording) = self.observe_calls(ended, server)?;

        self.fault_plan(FaultPlanCommand::Clear)?;
        softhsm::replace_fault_plans(self.context, self.job, "");
        let (state, has_changed_files) = self.observe_state()?;

        let status = call(&self.job.home, ControlRequest::Status)?;
        let cluster = control::find_cluster(status, &self.context.options.cluster)?;
        for note in self.context.host.ignored_options(&cluster, &self.job.environment) {
            self.context.add_note(&note);
        }

        let result = TrialResult {
            has_timed_out: run.ended.exit.is_stopped(),
            run: Observation { state, ..run },
            raw_recording,
            has_changed_token: false,
            running_node_count: cluster.nodes.iter().filter(|node| node.state == NodeState::Running).count(),
            is_cut_short: false,
        };
        Ok((result, cluster, has_changed_files))
    }

    /// Returns an observation with the calls and crashes so far, and the content of the recording file. The
    /// observation has no objects, files or check yet.
    fn observe_calls(
        &self,
        ended: ProgramResult,
        server: Option<ServerRun>,
    ) -> Result<(Observation, Vec<u8>), RunnerError> {
        // The daemon's count is read before the recording. In the opposite order, calls that a server makes
        // in between would look unrecorded.
        let counted_calls = if self.trial.plan.is_none() { self.counted_calls()? } else { 0 };
        let raw_recording = self.read_recording()?;

        let mut recording = Recording::parse(&raw_recording);
        recording.detect_unrecorded_calls(counted_calls);
        if server.is_some() {
            recording.running_processes =
                recording.processes().into_iter().filter(|pid| server::is_running(*pid)).collect();
        }
        let crashes = stacks::read(self.context, self.job, &mut recording);

        // A server's fault may have been unloaded by now, and the daemon then no longer reports that it
        // fired. `recovery` is only set after the fault has fired, so it serves as the evidence.
        let has_recovery = server.as_ref().is_some_and(|server| server.recovery.is_some());
        let run = Observation {
            ended,
            crashes,
            recording,
            fault_line: self.fault_line,
            fault_fired: has_recovery || self.has_fault_fired()?,
            state: State::default(),
            failed_tests: None,
            check: None,
            second: None,
            server,
        };
        Ok((run, raw_recording))
    }

    /// Returns the current objects and files, and whether any file may have changed.
    fn observe_state(&self) -> Result<(State, bool), RunnerError> {
        let objects = list_objects(self.context, self.job)?;

        // With `--in-place`, the files of earlier runs are still there, so files can't be compared. Assume
        // that they have changed.
        let (files, has_changed_workdir) = if self.context.options.in_place {
            (State::default(), true)
        } else {
            self.job.workdir.written_files()
        };
        let has_changed_files = has_changed_workdir || !tree::list_all(&self.job.temp_directory()).is_empty();

        Ok((State { objects, earlier_objects: self.template.objects.clone(), ..files }, has_changed_files))
    }

    /// Reports whether the trial's fault has fired, according to the run's daemon or a SoftHSM token's
    /// daemon.
    fn has_fault_fired(&self) -> Result<bool, RunnerError> {
        let run_plan = self.fault_plan(FaultPlanCommand::Status)?;
        let token_plans = softhsm::fault_plans(self.context, self.job).map(|(_, plan)| plan);

        let source = Some(plan_source(self.trial.plan.map_or(MAIN_CLUSTER, |plan| plan.cluster)));
        let plans = token_plans.chain([run_plan]).filter(|plan| plan.source == source);
        Ok(plans
            .flat_map(|plan| plan.faults)
            .any(|fault| fault.line == self.fault_line && fault.happened > 0))
    }

    /// Returns the number of calls that matched [`COUNTING_PLAN`], or 0 if the command has replaced that
    /// plan.
    fn counted_calls(&self) -> Result<usize, RunnerError> {
        let status = self.fault_plan(FaultPlanCommand::Status)?;
        if status.source != Some(plan_source(MAIN_CLUSTER)) {
            return Ok(0);
        }

        let fault = status.faults.iter().find(|fault| fault.line == self.fault_line);
        Ok(fault.map_or(0, |fault| fault.matched as usize))
    }

    fn fault_plan(&self, command: FaultPlanCommand) -> Result<FaultPlanStatus, RunnerError> {
        control::fault_plan(&self.job.home, &self.context.options.cluster, command)
    }

    fn recording_path(&self) -> PathBuf {
        self.job.directory.join(RECORDING_FILE)
    }

    fn read_recording(&self) -> Result<Vec<u8>, RunnerError> {
        let path = self.recording_path();
        fs::read(&path).map_err(file_error("read", &path))
    }

    /// Builds a [`Program`] whose calls are recorded. Any delay that the fault injects extends the time
    /// limit.
    fn recorded_program(&self, argv: &[OsString], time_limit: Duration) -> Program {
        let delay = self.trial.plan.map_or(Duration::ZERO, |plan| plan.failure.spec().delay());

        let mut program = self.job.program(self.context, argv, time_limit + delay, self.template.size);
        program.environment.extend(self.recording_variables.iter().cloned());
        program.recording = Some((self.recording_path().into(), self.trial.recording_limit));
        program
    }

    /// Runs the command a second time, on the token and the files that the first run left behind.
    fn run_again(&mut self) -> Result<SecondRun, RunnerError> {
        let ended = self.run_unrecorded(self.trial.argv, self.trial.time_limit)?;
        let (state, _) = self.observe_state()?;
        let check = if ended.is_success() { self.run_check()? } else { None };
        Ok(SecondRun { ended, state, check })
    }

    /// Runs `--check`. Returns `None` if the user didn't pass that option.
    fn run_check(&mut self) -> Result<Option<ProgramResult>, RunnerError> {
        let Some(line) = &self.context.options.check else { return Ok(None) };
        self.run_unrecorded(&job::shell_argv(line), self.trial.check_limit).map(Some)
    }

    fn run_unrecorded(
        &mut self,
        argv: &[OsString],
        time_limit: Duration,
    ) -> Result<ProgramResult, RunnerError> {
        self.job.run(self.job.program(self.context, argv, time_limit, self.template.size))
    }
}
