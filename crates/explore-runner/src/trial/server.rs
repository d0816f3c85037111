//! A run with `--server`: requests until the fault happens, some with it, and more until the server works
//! again.

use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use strongroom_explore::{Ended, Exit, FailureKind, Limit, Recovery, ServerRun};

use super::{Observed, Run, objects};
use crate::error::RunnerError;
use crate::supervisor::{Request, ServerState};
use crate::{job, tokens};

/// So many successes in a row show that a server works. One could come from its only sound worker.
const SUCCESSES_IN_A_ROW: usize = 3;
/// So many requests must have failed before a recovery counts as too slow.
const MIN_FAILED_REQUESTS: usize = 3;
/// How many more requests are sent during an outage.
const DURING_OUTAGE: usize = 2;
/// The fewest requests after which a server stays down. Each session of a pool may fail once.
const MIN_REQUESTS: usize = 10;
/// The shortest and the longest pause after a failed request.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];
/// A request with the fault gets three times the baseline's time and this. The server may be waiting for the
/// HSM.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long a server may take to end after SIGTERM.
const GRACE: Duration = Duration::from_secs(3);

struct Requests<'r, 'a> {
    run: &'r mut Run<'a>,
    begun: Instant,
    server: ServerRun,
    /// How many of the latest requests have succeeded.
    successes: usize,
    pause: Duration,
}

impl Run<'_> {
    pub(super) fn observe_server(&mut self, line: &str) -> Result<Observed, RunnerError> {
        self.job.ask::<()>(&Request::StartServer(self.recorded(&job::shell(line), Duration::ZERO)))?;
        let begun = Instant::now();
        let server = ServerRun::default();
        let mut requests = Requests { run: self, begun, server, successes: 0, pause: Duration::ZERO };
        let (last, early_check) = match requests.run.trial.plan {
            Some(plan) => requests.with_fault(plan.failure)?,
            None => (requests.without_fault()?, None),
        };
        let server = requests.server;
        let has_happened = server.recovery.is_some();
        let (mut observed, ..) = self.collect(last, Some(server))?;
        let run = &mut observed.run;
        run.has_happened |= has_happened;
        run.check = match early_check.filter(|check| !check.is_success()) {
            None => self.check_if(run.ended.is_success())?,
            failed => failed,
        };

        let stopped = self.stop_server()?;
        let ended = &mut run.ended;
        for (own, of_request) in [(stopped.stdout, &mut ended.stdout), (stopped.stderr, &mut ended.stderr)] {
            let heading = if own.is_empty() || of_request.is_empty() { "" } else { "[the last request]\n" };
            *of_request = format!("{own}{heading}{of_request}");
        }
        ended.seconds = stopped.seconds;
        Ok(observed)
    }

    fn stop_server(&mut self) -> Result<Ended, RunnerError> {
        let ignores = &self.context.server_ignores_sigterm;
        let grace = if ignores.load(Ordering::Relaxed) { Duration::ZERO } else { GRACE };
        let stopped: Ended = self.job.ask(&Request::StopServer(grace))?;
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

impl Requests<'_, '_> {
    /// Returns the last request. It has failed if the server never got ready, or didn't go on working.
    fn without_fault(&mut self) -> Result<Ended, RunnerError> {
        let limit = self.run.trial.time_limit;
        let mut last = self.send(limit)?;
        while !last.is_success() && self.can_go_on(&last) && self.begun.elapsed() < limit {
            last = self.send(limit)?;
        }
        let before = objects(self.run.context, self.run.job)?;
        while (1..SUCCESSES_IN_A_ROW).contains(&self.successes) {
            last = self.send(limit)?;
        }
        self.server.keeps_objects = before == objects(self.run.context, self.run.job)?;
        Ok(last)
    }

    /// Returns the last request, and the check of the one that met the fault.
    fn with_fault(&mut self, failure: FailureKind) -> Result<(Ended, Option<Ended>), RunnerError> {
        let limit = self.run.trial.time_limit;
        let (start, request) = self.run.trial.server_times.unwrap_or_default();
        let waits_for_end = failure.is_permanent() && failure != FailureKind::Node;
        let patience = if waits_for_end { Duration::from_secs_f64(3.0 * request) + PATIENCE } else { limit };
        let mut last = self.send(patience)?;
        while !self.run.has_happened()? {
            if !self.can_go_on(&last) || self.successes > SUCCESSES_IN_A_ROW || self.begun.elapsed() > limit {
                return Ok((last, None));
            }
            last = self.send(patience)?;
        }
        // The check needs the HSM, too.
        let check = self.run.check_if(last.is_success() && !failure.lingers())?;
        if failure.is_permanent() {
            for _ in 0..DURING_OUTAGE {
                if self.server.exit.is_none() && !matches!(last.exit, Exit::Stopped(_)) {
                    last = self.send(patience)?;
                }
            }
            self.run.load("")?;
            tokens::replace_plans(self.run.context, self.run.job, &self.run.context.options.faults);
        }
        let start = if self.server.ready_after.is_none() { 3.0 * start } else { 0.0 };
        let allowed = self.run.context.options.recovery;
        Ok((self.recover(last, allowed + failure.delay() + Duration::from_secs_f64(start))?, check))
    }

    /// Sends requests until enough succeed in a row, or the time is over.
    fn recover(&mut self, mut last: Ended, allowed: Duration) -> Result<Ended, RunnerError> {
        let begun = Instant::now();
        let mut recovery = Recovery::default();
        self.successes = 0;
        while self.can_go_on(&last) && !recovery.works {
            last = self.send(self.run.trial.time_limit)?;
            recovery.requests += 1;
            recovery.failed += usize::from(!last.is_success());
            recovery.works = self.successes == SUCCESSES_IN_A_ROW;
            if self.successes <= 1 {
                recovery.seconds = begun.elapsed().as_secs_f64();
            }
            // A request with a timeout of its own can take long to fail.
            let is_slow = recovery.failed >= MIN_FAILED_REQUESTS
                && begun.elapsed() > allowed + self.run.trial.time_limit;
            let is_enough =
                recovery.failed >= MIN_REQUESTS || is_slow || matches!(last.exit, Exit::Stopped(_));
            if !last.is_success() && is_enough && begun.elapsed() > allowed {
                break;
            }
        }
        self.server.recovery = Some(recovery);
        Ok(last)
    }

    fn can_go_on(&self, last: &Ended) -> bool {
        self.server.exit.is_none() && !matches!(last.exit, Exit::Stopped(limit) if limit != Limit::Time)
    }

    fn send(&mut self, limit: Duration) -> Result<Ended, RunnerError> {
        let run = &mut *self.run;
        let server = &mut self.server;
        thread::sleep(self.pause);
        let ended = run.job.run(run.recorded(run.trial.words, limit))?;
        server.requests += 1;
        if ended.is_success() {
            (self.successes, self.pause) = (self.successes + 1, Duration::ZERO);
            server.ready_after.get_or_insert(self.begun.elapsed().as_secs_f64());
            server.request_seconds = server.request_seconds.max(ended.seconds);
        } else {
            (self.successes, self.pause) = (0, self.pause.mul_f64(1.3).clamp(PAUSES[0], PAUSES[1]));
            server.failed += usize::from(server.ready_after.is_some());
        }
        match run.job.ask(&Request::CheckServer)? {
            ServerState::Ended(exit) => server.exit = Some(exit),
            ServerState::Daemonized if run.trial.plan.is_none() => run.context.note(
                "The server daemonizes, so its output and exit code are missing. Start it in the foreground, without &.",
            ),
            ServerState::Running | ServerState::Daemonized => {}
        }
        Ok(ended)
    }
}
