//! Decides when a server gets its next request, and when it has recovered or stays down.
//!
//! It's a state machine without I/O or a clock. All times count from the server's start.

mod load;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use strongroom_explore::{
    Effect, Exit, FailedRequest, FailureKind, FailureSpec, Limit, Load, Recovery, ServerRun,
};

pub(crate) use self::load::requests_of;
pub(super) use self::load::together;

/// So many successes in a row show that a server works. One could come from its only sound worker.
const SUCCESSES_IN_A_ROW: usize = 3;
/// How many more requests are sent during an outage.
pub(super) const DURING_OUTAGE: usize = 2;
/// The fewest failures after which a server stays down. Each session of a pool may fail once.
const MIN_FAILURES: usize = 10;
/// The same for requests that take long to fail.
const MIN_SLOW_FAILURES: usize = 3;
/// The number of failures after which a server is suspected.
const SUSPICIOUS_FAILURES: usize = 5;
/// The time after which fewer are enough.
const SUSPICIOUS_TIME: Duration = Duration::from_secs(2);
/// The shortest time between two diagnoses, each of which reads the whole recording.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_millis(500);
/// How many of the latest failures the judge compares.
const COMPARED_FAILURES: usize = 3;
/// The shortest and the longest pause after a failed request.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];
/// A request during an outage gets three times the baseline's time and this. It may be waiting for the HSM.
const PATIENCE: Duration = Duration::from_secs(3);
/// A baseline ends with a pause that is this much longer than a request. So a timer that fires during every
/// request fires then, too.
const IDLE: Duration = Duration::from_millis(20);

/// The times that a server is allowed, and usually needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// The limit for a request, and for the start.
    pub(super) timeout: Duration,
    pub(super) recovery: Duration,
    pub(super) usual_start: Duration,
    pub(super) usual_request: Duration,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Send a request, and pass its [`Response`].
    Send {
        pause: Duration,
        timeout: Duration,
    },
    /// The same for several requests at once, as one command that fails if any of them does.
    SendTogether {
        timeout: Duration,
    },
    /// Send nothing for this time, to see which calls the server makes by itself.
    Idle(Duration),
    /// Call [`Requests::go_on`] if the server holds more and more.
    LookForLeak,
    /// Note the token's objects: the server of a baseline is ready.
    ListObjects,
    /// Run `--check`: a request has succeeded despite a failed call.
    Check,
    EndFault,
    /// Look for the cause of the failures. The caller may stop here.
    Diagnose,
    Stop,
}

/// What a request has shown.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) exit: Exit,
    pub(super) time: Range<Duration>,
    /// The bytes of the recording that were written meanwhile.
    pub(super) calls: Range<u64>,
    pub(super) server_exit: Option<Exit>,
    pub(super) has_fault_fired: bool,
}

/// The requests of one run.
#[derive(Debug)]
pub(super) struct Requests {
    /// `None` in a baseline.
    failure: Option<&'static FailureSpec>,
    times: Times,
    phase: Phase,
    /// A step that comes before the next request.
    due: Option<Step>,
    /// How many of the latest requests have succeeded.
    successes: usize,
    pause: Duration,
    pub(super) server: ServerRun,
    /// The length of the recording after the first success.
    pub(super) ready_at: u64,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Baseline,
    BeforeFault,
    DuringFault {
        requests_left: usize,
    },
    AfterFault,
    Recovering(Wait),
    /// The server of a load isn't ready yet.
    Starting(Load),
    /// Requests follow each other, up to so many after the first.
    Repeating {
        total: usize,
    },
    Overlapping {
        batches_left: usize,
    },
    /// Overlapping requests have failed, and a single one shows whether the server hangs.
    AfterOverlap,
    Done,
}

/// The wait for a recovery.
#[derive(Clone, Copy, Debug)]
struct Wait {
    since: Duration,
    /// Until then, the fault or the server's start explains a failure.
    excused_until: Duration,
    unexcused_failures: usize,
    next_diagnosis: Duration,
}

impl Requests {
    pub(super) fn new(failure: Option<FailureKind>, times: Times) -> Self {
        let failure = failure.map(FailureKind::spec);
        let phase = failure
            .map_or(Phase::Baseline, |failure| failure.load().map_or(Phase::BeforeFault, Phase::Starting));
        let server = ServerRun::default();
        Self { failure, times, phase, due: None, successes: 0, pause: Duration::ZERO, server, ready_at: 0 }
    }

    /// Reports whether [`Response::has_fault_fired`] matters.
    pub(super) const fn awaits_fault(&self) -> bool {
        matches!(self.phase, Phase::BeforeFault)
    }

    pub(super) fn next(&mut self, now: Duration) -> Step {
        if let Some(step) = self.due.take() {
            return step;
        }
        let mut timeout = self.times.timeout;
        match self.phase {
            Phase::Done => return Step::Stop,
            Phase::Overlapping { .. } => return Step::SendTogether { timeout: self.timeout_together() },
            Phase::AfterFault => self.phase = Phase::Recovering(self.begin_wait(now)),
            Phase::BeforeFault | Phase::DuringFault { .. }
                if self
                    .failure
                    .is_some_and(|failure| failure.is_outage() || failure.effect == Effect::Block) =>
            {
                timeout = 3 * self.times.usual_request + PATIENCE;
            }
            _ => {}
        }
        Step::Send { pause: self.pause, timeout }
    }

    pub(super) fn record(&mut self, response: &Response) {
        self.count(response);
        let is_late = response.time.end > self.times.timeout;
        self.phase = match self.phase {
            Phase::Baseline if self.server.failed > 0 => Phase::Done,
            Phase::Baseline if self.successes == SUCCESSES_IN_A_ROW => {
                self.due = Some(Step::Idle(Duration::from_secs_f64(self.server.request_seconds) + IDLE));
                Phase::Done
            }
            Phase::Baseline | Phase::Starting(_) if self.successes == 0 && is_late => Phase::Done,
            Phase::Baseline => {
                self.due = (self.successes == 1).then_some(Step::ListObjects);
                Phase::Baseline
            }
            Phase::BeforeFault if response.has_fault_fired => self.after_firing(response),
            Phase::BeforeFault if self.successes > SUCCESSES_IN_A_ROW || is_late => Phase::Done,
            Phase::DuringFault { requests_left } => self.during_fault(requests_left - 1, response),
            Phase::Recovering(wait) => self.recovering(wait, response),
            Phase::Starting(load) if self.successes > 0 => load::first_phase(load),
            Phase::Repeating { total } => self.repeating(total, response),
            Phase::Overlapping { batches_left } => self.overlapping(batches_left - 1),
            Phase::AfterOverlap => self.end_load(response),
            phase => phase,
        };
        if response.server_exit.is_some()
            || matches!(response.exit, Exit::Stopped(limit) if limit != Limit::Time)
        {
            self.phase = Phase::Done;
        }
    }

    fn count(&mut self, response: &Response) {
        let server = &mut self.server;
        server.requests += 1;
        server.exit = response.server_exit;
        if response.exit != Exit::Code(0) {
            self.successes = 0;
            self.pause = self.pause.mul_f64(1.3).clamp(PAUSES[0], PAUSES[1]);
            server.failed += usize::from(server.ready_after.is_some());
            return;
        }
        self.successes += 1;
        self.pause = Duration::ZERO;
        server.served.push(response.calls.clone());
        server.request_seconds = server.request_seconds.max(response.seconds());
        if server.ready_after.is_none() {
            server.ready_after = Some(response.time.end.as_secs_f64());
            self.ready_at = response.calls.end;
        }
    }

    fn after_firing(&mut self, response: &Response) -> Phase {
        self.server.recovery = Some(Recovery::default());
        if self.failure.is_some_and(FailureSpec::outlasts_waiting) {
            return self.during_fault(DURING_OUTAGE, response);
        }
        // The check needs the HSM, too.
        self.due = (self.successes > 0 && !self.failure.is_some_and(FailureSpec::affects_later_calls))
            .then_some(Step::Check);
        Phase::AfterFault
    }

    fn during_fault(&mut self, requests_left: usize, response: &Response) -> Phase {
        if requests_left > 0 && !matches!(response.exit, Exit::Stopped(_)) {
            return Phase::DuringFault { requests_left };
        }
        self.due = Some(Step::EndFault);
        Phase::AfterFault
    }

    fn begin_wait(&mut self, now: Duration) -> Wait {
        self.successes = 0;
        let start =
            if self.server.ready_after.is_none() { 3 * self.times.usual_start } else { Duration::ZERO };
        let excused_until = now + start + self.failure.map(FailureSpec::duration).unwrap_or_default();
        Wait { since: now, excused_until, unexcused_failures: 0, next_diagnosis: now }
    }

    fn recovering(&mut self, mut wait: Wait, response: &Response) -> Phase {
        let Range { start: sent, end: now } = response.time;
        let recovery = self.server.recovery.get_or_insert_default();
        recovery.requests += 1;
        recovery.works = self.successes == SUCCESSES_IN_A_ROW;
        if self.successes <= 1 {
            recovery.seconds = now.saturating_sub(wait.since).as_secs_f64();
        }
        if self.successes > 0 {
            return if recovery.works { Phase::Done } else { Phase::Recovering(wait) };
        }
        recovery.failed += 1;
        if now < wait.excused_until {
            return Phase::Recovering(wait);
        }
        wait.unexcused_failures += 1;
        let latest = &mut self.server.latest_failures;
        latest.push(response.as_failure());
        latest.drain(..latest.len().saturating_sub(COMPARED_FAILURES));

        let deadline = wait.excused_until + self.times.recovery;
        // A slow request without calls can't be using up the dead sessions of a pool.
        let is_slow = now > deadline + self.times.timeout
            || (response.calls.is_empty() && now - sent > SUSPICIOUS_TIME);
        let is_enough = recovery.failed >= if is_slow { MIN_SLOW_FAILURES } else { MIN_FAILURES };
        let has_timed_out = matches!(response.exit, Exit::Stopped(_));
        if (is_enough || has_timed_out) && now > deadline {
            return Phase::Done;
        }
        let is_suspicious = wait.unexcused_failures >= SUSPICIOUS_FAILURES
            || has_timed_out
            || (response.calls.is_empty() && now > wait.excused_until + SUSPICIOUS_TIME);
        if is_suspicious && now >= wait.next_diagnosis {
            wait.next_diagnosis = now + DIAGNOSIS_INTERVAL;
            self.due = Some(Step::Diagnose);
        }
        Phase::Recovering(wait)
    }
}

impl Response {
    fn as_failure(&self) -> FailedRequest {
        FailedRequest { seconds: self.seconds(), calls: self.calls.clone() }
    }

    fn seconds(&self) -> f64 {
        (self.time.end - self.time.start).as_secs_f64()
    }
}
