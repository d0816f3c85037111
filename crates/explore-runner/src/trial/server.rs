//! Performs a run with `--server`, in which each execution of the user's command is one *request*. The state
//! machine in `requests/` decides each step, and this file executes the steps.
//!
//! A *baseline* is a run without a fault.

use std::ffi::OsString;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fs, thread};

use strongroom_explore::{Object, ProgramResult, REQUEST_HEADING, Recording, ServerRun};

use super::requests::{Requests, Response, Step, Times, concurrent_argv};
use super::{ActiveTrial, NO_TIME_LIMIT, ServerTimes, TrialResult, list_objects};
use crate::error::RunnerError;
use crate::supervisor::{Request, ServerState};
use crate::{job, softhsm};

/// How long a server may take to exit after `SIGTERM`.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// The shorter timeout for a server that is known to be stuck, and may never handle the signal.
const STUCK_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The state that accumulates while requests are sent to a server.
struct RequestLoop {
    requests: Requests,
    /// When the server was started. All times in `requests` count from this moment.
    started_at: Instant,
    last_request: Option<ProgramResult>,
    /// The result of `--check` right after a request succeeded despite the fault.
    early_check: Option<ProgramResult>,
    /// The token objects after the first successful request of a baseline.
    objects_when_ready: Option<Vec<Object>>,
    /// The length of the recording after the last request of a baseline. Later calls are background activity.
    idle_from: u64,
    has_timed_out: bool,
    is_cut_short: bool,
}

impl RequestLoop {
    fn last_request(&self) -> ProgramResult {
        self.last_request.clone().expect("the first step is a request")
    }
}

impl ActiveTrial<'_> {
    /// Starts the server with the shell command `line`, sends it requests, and stops it.
    pub(super) fn run_server(&mut self, line: &str) -> Result<TrialResult, RunnerError> {
        let server = self.recorded_program(&job::shell_argv(line), NO_TIME_LIMIT);
        self.job.request::<()>(&Request::StartServer(server))?;
        let state = self.send_requests()?;

        let (mut result, ..) = self.collect(state.last_request(), Some(self.server_run(&state.requests)))?;
        result.is_cut_short = state.is_cut_short;
        result.has_timed_out = state.has_timed_out;

        let run = &mut result.run;
        run.recording.ready_at = state.requests.ready_at;
        run.recording.set_idle_from(state.idle_from);
        if let Some(server) = &mut run.server {
            server.keeps_objects = state.objects_when_ready.as_ref() == Some(&run.state.objects);
        }

        // If the early check failed, keep that result, because later requests may have repaired what it
        // found.
        run.check = state.early_check.filter(|check| !check.is_success());
        if run.check.is_none() && run.ended.is_success() {
            run.check = self.run_check()?;
        }

        // The run has the exit status of the last request, but the server's running time and the output of
        // both.
        let server = self.stop_server(state.is_cut_short)?;
        run.ended.stdout = join_output(&server.stdout, &run.ended.stdout);
        run.ended.stderr = join_output(&server.stderr, &run.ended.stderr);
        run.ended.seconds = server.seconds;
        Ok(result)
    }

    /// Executes the steps of the state machine until it stops, or until [`super::Trial::can_stop`] ends the
    /// wait.
    fn send_requests(&mut self) -> Result<RequestLoop, RunnerError> {
        let mut state = RequestLoop {
            started_at: Instant::now(),
            requests: Requests::new(self.trial.plan.map(|plan| plan.failure), self.times()),
            last_request: None,
            early_check: None,
            objects_when_ready: None,
            idle_from: u64::MAX,
            has_timed_out: false,
            is_cut_short: false,
        };

        while !state.is_cut_short {
            match state.requests.next(state.started_at.elapsed()) {
                Step::Send { delay, timeout } => {
                    thread::sleep(delay);
                    let request = self.send(self.trial.argv, &mut state, timeout)?;
                    state.has_timed_out |= request.exit.is_stopped();
                    state.last_request = Some(request);
                }
                Step::SendConcurrently { timeout } => {
                    state.last_request =
                        Some(self.send(&concurrent_argv(self.trial.argv), &mut state, timeout)?);
                }
                Step::Idle(time) => {
                    state.idle_from = self.recording_len();
                    thread::sleep(time);
                }
                Step::LookForLeak => {
                    if Recording::parse(&self.read_recording()?).has_leak(&state.requests.server.served) {
                        state.requests.extend_load(state.started_at.elapsed());
                    }
                }
                Step::ListObjects => state.objects_when_ready = Some(list_objects(self.context, self.job)?),
                Step::Check => state.early_check = self.run_check()?,
                Step::EndFault => self.end_fault()?,
                Step::Diagnose => state.is_cut_short = self.can_stop_waiting(&state)?,
                Step::Stop => break,
            }
        }
        Ok(state)
    }

    /// Passes the run so far to [`super::Trial::can_stop`], and returns its decision.
    fn can_stop_waiting(&self, state: &RequestLoop) -> Result<bool, RunnerError> {
        let (run, _) = self.observe_calls(state.last_request(), Some(self.server_run(&state.requests)))?;
        Ok(self.trial.can_stop.is_some_and(|can_stop| can_stop(&run)))
    }

    /// Unloads the trial's fault. The faults of `--faults` stay loaded.
    pub(super) fn end_fault(&self) -> Result<(), RunnerError> {
        softhsm::replace_fault_plans(self.context, self.job, &self.context.options.faults);
        self.load_faults("")
    }

    fn times(&self) -> Times {
        let ServerTimes { startup_seconds, request_seconds } = self.trial.server_times.unwrap_or_default();
        Times {
            timeout: self.trial.time_limit,
            recovery: self.context.options.recovery,
            baseline_startup: Duration::from_secs_f64(startup_seconds),
            baseline_request: Duration::from_secs_f64(request_seconds),
        }
    }

    fn server_run(&self, requests: &Requests) -> ServerRun {
        let server = requests.server.clone();

        // Listing the sockets is slow, so it's only done for a baseline and for a server that is still
        // starting.
        let is_starting = server.ready_after.is_none() && server.exit.is_none();
        let is_listening = (self.trial.plan.is_none() || is_starting) && is_port_bound(self.job.port);
        ServerRun { is_listening, ..server }
    }

    fn recording_len(&self) -> u64 {
        fs::metadata(self.recording_path()).map_or(0, |file| file.len())
    }

    /// Runs a request command, and reports its outcome to the state machine.
    fn send(
        &mut self,
        argv: &[OsString],
        state: &mut RequestLoop,
        timeout: Duration,
    ) -> Result<ProgramResult, RunnerError> {
        let first_byte = self.recording_len();
        let sent_at = state.started_at.elapsed();
        let request = self.job.run(self.recorded_program(argv, timeout))?;

        let server_state = self.job.request(&Request::CheckServer)?;
        if matches!(server_state, ServerState::Daemonized) && self.trial.plan.is_none() {
            self.context.add_note(
                "The server daemonizes, so its output and exit code are missing. Start it in the foreground, without &.",
            );
        }

        let response = Response {
            exit: request.exit,
            time: sent_at..state.started_at.elapsed(),
            calls: first_byte..self.recording_len(),
            server_exit: if let ServerState::Exited(exit) = server_state { Some(exit) } else { None },
            has_fault_fired: state.requests.awaits_fault() && self.has_fault_fired()?,
        };
        state.requests.record(&response);
        Ok(request)
    }

    fn stop_server(&mut self, is_stuck: bool) -> Result<ProgramResult, RunnerError> {
        let ignores_sigterm = &self.context.server_ignores_sigterm;
        let timeout = if ignores_sigterm.load(Ordering::Relaxed) {
            Duration::ZERO
        } else if is_stuck {
            STUCK_SHUTDOWN_TIMEOUT
        } else {
            SHUTDOWN_TIMEOUT
        };

        let server: ProgramResult = self.job.request(&Request::StopServer(timeout))?;
        self.context.cancellation.check()?;

        if self.trial.plan.is_none() && !server.survivors.is_empty() {
            ignores_sigterm.store(true, Ordering::Relaxed);
            self.context.add_note(
                "The server doesn't exit within 3 s of SIGTERM, so each run ends with SIGKILL. Make the \
                 server handle SIGTERM if it must clean up outside its working directory and TMPDIR.",
            );
        }
        Ok(server)
    }
}

/// Appends the output of the last request, if any, to the server's output.
fn join_output(server: &str, request: &str) -> String {
    let heading = if request.is_empty() { "" } else { REQUEST_HEADING };
    format!("{server}{heading}{request}")
}

/// Reports whether a process exists and isn't a zombie (proc_pid_stat(5)).
pub(super) fn is_running(pid: u64) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, fields)| !fields.starts_with('Z'))
}

/// Reports whether any TCP or UDP socket is bound to a port and has no peer (proc_net(5)).
fn is_port_bound(port: u16) -> bool {
    let port = format!(":{port:04X}");

    ["tcp", "udp", "tcp6", "udp6"].iter().any(|protocol| {
        let table = fs::read_to_string(format!("/proc/net/{protocol}")).unwrap_or_default();
        table.lines().any(|line| {
            // The columns are a row number, the local address and the peer's address. Ports are hexadecimal.
            let addresses: Vec<_> = line.split_whitespace().skip(1).take(2).collect();
            matches!(addresses[..], [local, peer] if local.ends_with(&port) && peer.ends_with(":0000"))
        })
    })
}
