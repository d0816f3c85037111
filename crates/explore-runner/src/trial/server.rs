//! A run with `--server`: carries out what `requests/` decides.

use std::ffi::OsString;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fs, thread};

use strongroom_explore::{Exit, ProgramResult, REQUEST_HEADING, Recording, ServerRun};

use super::requests::{Requests, Response, Step, Times, together};
use super::{Observed, RECORDING, Run, objects};
use crate::error::RunnerError;
use crate::supervisor::{Request, ServerState};
use crate::{job, softhsm};

/// How long a server may take to end after SIGTERM.
const GRACE: Duration = Duration::from_secs(3);
/// The same for a server that is known to be stuck, and may never handle the signal.
const SHORT_GRACE: Duration = Duration::from_secs(1);

impl Run<'_> {
    pub(super) fn observe_server(&mut self, line: &str) -> Result<Observed, RunnerError> {
        self.job.ask::<()>(&Request::StartServer(self.recorded(&job::shell(line), Duration::ZERO)))?;
        let begun = Instant::now();
        let mut requests = Requests::new(self.trial.plan.map(|plan| plan.failure), self.times());
        let mut last = None;
        let mut early_check = None;
        let mut first_objects = None;
        let mut has_timed_out = false;
        let mut idle_from = u64::MAX;
        let (last, is_cut_short) = loop {
            match (requests.next(begun.elapsed()), &last) {
                (Step::Send { pause, timeout }, _) => {
                    thread::sleep(pause);
                    let ended = last.insert(self.send(self.trial.words, &mut requests, begun, timeout)?);
                    has_timed_out |= matches!(ended.exit, Exit::Stopped(_));
                }
                (Step::SendTogether { timeout }, _) => {
                    last = Some(self.send(&together(self.trial.words), &mut requests, begun, timeout)?);
                }
                (Step::Idle(time), _) => {
                    idle_from = self.recorded_bytes();
                    thread::sleep(time);
                }
                (Step::LookForLeak, _) => {
                    if Recording::parse(&self.calls()?).has_leak(&requests.server.served) {
                        requests.go_on(begun.elapsed());
                    }
                }
                (Step::ListObjects, _) => first_objects = Some(objects(self.context, self.job)?),
                (Step::Check, _) => early_check = self.check_if(true)?,
                (Step::EndFault, _) => self.end_fault()?,
                (Step::Diagnose, Some(last)) => {
                    let (so_far, _) = self.observation(last.clone(), Some(self.server_run(&requests)))?;
                    if self.trial.can_stop.is_some_and(|can_stop| can_stop(&so_far)) {
                        break (so_far.ended, true);
                    }
                }
                (Step::Stop, Some(last)) => break (last.clone(), false),
                (_, None) => unreachable!("the first step is a request"),
            }
        };
        let (observed, ..) = self.collect(last, Some(self.server_run(&requests)))?;
        let mut observed = Observed { is_cut_short, has_timed_out, ..observed };
        let run = &mut observed.run;
        run.recording.ready_at = requests.ready_at;
        run.recording.set_idle_from(idle_from);
        if let Some(server) = &mut run.server {
            server.keeps_objects = first_objects.as_ref() == Some(&run.state.objects);
        }
        run.check = match early_check.filter(|check| !check.is_success()) {
            None => self.check_if(run.ended.is_success())?,
            failed => failed,
        };

        let stopped = self.stop_server(is_cut_short)?;
        let ended = &mut run.ended;
        for (own, of_request) in [(stopped.stdout, &mut ended.stdout), (stopped.stderr, &mut ended.stderr)] {
            let heading = if of_request.is_empty() { "" } else { REQUEST_HEADING };
            *of_request = format!("{own}{heading}{of_request}");
        }
        ended.seconds = stopped.seconds;
        Ok(observed)
    }

    /// Leaves only the faults of `--faults`.
    pub(super) fn end_fault(&self) -> Result<(), RunnerError> {
        softhsm::replace_plans(self.context, self.job, &self.context.options.faults);
        self.load("")
    }

    fn times(&self) -> Times {
        let (start, request) = self.trial.server_times.unwrap_or_default();
        Times {
            timeout: self.trial.time_limit,
            recovery: self.context.options.recovery,
            usual_start: Duration::from_secs_f64(start),
            usual_request: Duration::from_secs_f64(request),
        }
    }

    fn server_run(&self, requests: &Requests) -> ServerRun {
        let server = requests.server.clone();
        // Listing the sockets is slow, and only tells something about a server that isn't ready.
        let matters = self.trial.plan.is_none() || (server.ready_after.is_none() && server.exit.is_none());
        ServerRun { is_listening: matters && is_bound(self.job.port), ..server }
    }

    fn recorded_bytes(&self) -> u64 {
        fs::metadata(self.job.folder.join(RECORDING)).map_or(0, |file| file.len())
    }

    fn send(
        &mut self,
        words: &[OsString],
        requests: &mut Requests,
        begun: Instant,
        timeout: Duration,
    ) -> Result<ProgramResult, RunnerError> {
        let before = self.recorded_bytes();
        let sent = begun.elapsed();
        let ended = self.job.run(self.recorded(words, timeout))?;
        let state = self.job.ask(&Request::CheckServer)?;
        if matches!(state, ServerState::Daemonized) && self.trial.plan.is_none() {
            self.context.note(
                "The server daemonizes, so its output and exit code are missing. Start it in the foreground, without &.",
            );
        }
        requests.record(&Response {
            exit: ended.exit,
            time: sent..begun.elapsed(),
            calls: before..self.recorded_bytes(),
            server_exit: if let ServerState::Ended(exit) = state { Some(exit) } else { None },
            has_fault_fired: requests.awaits_fault() && self.has_happened()?,
        });
        Ok(ended)
    }

    fn stop_server(&mut self, is_stuck: bool) -> Result<ProgramResult, RunnerError> {
        let ignores = &self.context.server_ignores_sigterm;
        let grace = if ignores.load(Ordering::Relaxed) {
            Duration::ZERO
        } else if is_stuck {
            SHORT_GRACE
        } else {
            GRACE
        };
        let stopped: ProgramResult = self.job.ask(&Request::StopServer(grace))?;
        self.context.stop.check()?;
        if self.trial.plan.is_none() && !stopped.survivors.is_empty() {
            ignores.store(true, Ordering::Relaxed);
            self.context.note(
                "The server doesn't end within 3 s after SIGTERM, so each run ends with SIGKILL. Make it handle that \
                 signal if it must clean up outside its working directory and TMPDIR.",
            );
        }
        Ok(stopped)
    }
}

/// Reports whether a process exists and isn't a zombie (proc_pid_stat(5)).
pub(super) fn is_running(process: u64) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    status.rsplit_once(") ").is_some_and(|(_, fields)| !fields.starts_with('Z'))
}

/// Reports whether a socket listens on a port (proc_net(5)).
fn is_bound(port: u16) -> bool {
    let port = format!(":{port:04X}");
    ["tcp", "udp", "tcp6", "udp6"].iter().any(|protocol| {
        fs::read_to_string(format!("/proc/net/{protocol}")).unwrap_or_default().lines().any(|line| {
            let addresses: Vec<_> = line.split_whitespace().skip(1).take(2).collect();
            matches!(addresses[..], [local, peer] if local.ends_with(&port) && peer.ends_with(":0000"))
        })
    })
}
