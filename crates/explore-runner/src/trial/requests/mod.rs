//! Decides when a server gets its next request, and when it counts as recovered or as permanently down.
//!
//! This is a state machine without I/O or a clock. The caller executes the [`Step`] that [`Requests::next`]
//! returns, and passes the outcome of each request to [`Requests::record`]. All times count from the server's
//! start.
//!
//! A *request* is one execution of the user's command. A *baseline* is a run without a fault. In a run with a
//! fault, requests are sent until the fault fires, and then until the server has recovered or time runs out.

mod load;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use strongroom_explore::{Effect, Exit, FailedRequest, FailureKind, FailureSpec, Load, Recovery, ServerRun};

pub(super) use self::load::concurrent_argv;
pub(crate) use self::load::load_request_count;

/// The number of consecutive successes that show that a server works. A single success could come from its
/// only healthy worker.
const REQUIRED_SUCCESSES: usize = 3;
/// The number of requests that are sent during an outage, after the request that triggered it.
pub(super) const REQUESTS_DURING_OUTAGE: usize = 2;
/// The minimum number of failed requests before a server counts as down. A correct server with a session pool
/// may fail one request for each of its lost sessions.
const MIN_FAILURES: usize = 10;
/// The lower minimum that replaces [`MIN_FAILURES`] if requests fail slowly.
const MIN_SLOW_FAILURES: usize = 3;
/// The number of failed requests after which a finding is suspected, and the run so far is diagnosed.
const SUSPICIOUS_FAILURES: usize = 5;
/// If requests fail without making calls for longer than this time, fewer failures are needed.
const SUSPICIOUS_TIME: Duration = Duration::from_secs(2);
/// The minimum time between two diagnoses, each of which parses the whole recording.
const MIN_DIAGNOSIS_INTERVAL: Duration = Duration::from_millis(500);
/// The number of most recent failed requests that are kept, to be searched for a recurring error.
const COMPARED_FAILURES: usize = 3;
/// The delay after the first failed request. It grows by [`RETRY_DELAY_FACTOR`] after each further failure.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(10);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(100);
const RETRY_DELAY_FACTOR: f64 = 1.3;
/// During an outage, a request times out after three times the baseline's duration plus this margin. The
/// timeout is short, because the server may wait for the HSM for as long as the outage lasts.
const OUTAGE_TIMEOUT_MARGIN: Duration = Duration::from_secs(3);
/// A baseline ends with an idle period that is this much longer than a request. A timer that fires during
/// every request then also fires while the server is idle, which identifies its calls as background activity.
const IDLE_MARGIN: Duration = Duration::from_millis(20);

/// The time limits for a server, and the times that it needed in the baselines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// The limit for one request, and for the server's startup.
    pub(super) timeout: Duration,
    /// How long to wait for a recovery (`--recovery`).
    pub(super) recovery: Duration,
    pub(super) baseline_startup: Duration,
    pub(super) baseline_request: Duration,
}

/// The next action for the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Wait for `delay`, send a request, and record its [`Response`].
    Send { delay: Duration, timeout: Duration },
    /// Send several requests at once, and record them as one [`Response`] that fails if any request fails.
    SendConcurrently { timeout: Duration },
    /// Send nothing for this time, to see which calls the server makes in the background.
    Idle(Duration),
    /// Call [`Requests::extend_load`] if the server is accumulating sessions or session objects.
    LookForLeak,
    /// Record the token's objects, because the server of a baseline has just become ready.
    ListObjects,
    /// Run `--check`, because a request succeeded despite a failed call.
    Check,
    /// Unload the fault, so that the server can recover.
    EndFault,
    /// Evaluate the run so far, because requests keep failing. The caller may stop early.
    Diagnose,
    /// End the run.
    Stop,
}

/// The outcome of a request.
#[derive(Debug)]
pub(super) struct Response {
    /// The exit status of the request command.
    pub(super) exit: Exit,
    pub(super) time: Range<Duration>,
    /// The byte range of the recording that was written during the request.
    pub(super) calls: Range<u64>,
    /// The server's exit status, if it has exited.
    pub(super) server_exit: Option<Exit>,
    pub(super) has_fault_fired: bool,
}

/// The state machine for the requests of one run.
#[derive(Debug)]
pub(super) struct Requests {
    /// `None` in a baseline.
    failure: Option<&'static FailureSpec>,
    times: Times,
    phase: Phase,
    /// A step that must be executed before the next request.
    pending_step: Option<Step>,
    consecutive_successes: usize,
    retry_delay: Duration,
    pub(super) server: ServerRun,
    /// The length of the recording after the first successful request, in bytes.
    pub(super) ready_at: u64,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Baseline,
    BeforeFault,
    DuringFault {
        requests_left: usize,
    },
    /// The fault is over, and the wait for a recovery starts with the next request.
    AfterFault,
    Recovering(RecoveryWait),
    /// A load plan is waiting for the server to become ready.
    Starting(Load),
    /// Requests are sent one after the other, until `total` of them have followed the first success.
    Repeating {
        total: usize,
    },
    /// Batches of concurrent requests are sent.
    Overlapping {
        batches_left: usize,
    },
    /// Concurrent requests have failed. One more request, sent alone, shows whether the server hangs.
    AfterOverlap,
    Done,
}

/// The state of waiting for a server to recover.
#[derive(Clone, Copy, Debug)]
struct RecoveryWait {
    started_at: Duration,
    /// Until this time, failures are expected, because the fault may still be active or the server still
    /// starting.
    grace_until: Duration,
    failures_after_grace: usize,
    next_diagnosis: Duration,
}

impl Requests {
    /// Creates the state machine for a run with a failure, or for a baseline.
    pub(super) fn new(failure: Option<FailureKind>, times: Times) -> Self {
        let failure = failure.map(FailureKind::spec);
        let phase = match failure {
            None => Phase::Baseline,
            Some(failure) => failure.load().map_or(Phase::BeforeFault, Phase::Starting),
        };

        Self {
            failure,
            times,
            phase,
            pending_step: None,
            consecutive_successes: 0,
            retry_delay: Duration::ZERO,
            server: ServerRun::default(),
            ready_at: 0,
        }
    }

    /// Reports whether the next response's [`Response::has_fault_fired`] is used. Otherwise the caller can
    /// skip querying the daemon.
    pub(super) const fn awaits_fault(&self) -> bool {
        matches!(self.phase, Phase::BeforeFault)
    }

    /// Returns the next step. The first step is always [`Step::Send`].
    pub(super) fn next(&mut self, now: Duration) -> Step {
        if let Some(step) = self.pending_step.take() {
            return step;
        }

        let mut timeout = self.times.timeout;
        match self.phase {
            Phase::Done => return Step::Stop,
            Phase::Overlapping { .. } => return Step::SendConcurrently { timeout: self.batch_timeout() },
            Phase::AfterFault => self.start_recovery_wait(now),
            Phase::BeforeFault | Phase::DuringFault { .. } if self.fault_may_block() => {
                timeout = 3 * self.times.baseline_request + OUTAGE_TIMEOUT_MARGIN;
            }
            _ => {}
        }
        Step::Send { delay: self.retry_delay, timeout }
    }

    /// Records the outcome of a request, and advances to the next phase.
    pub(super) fn record(&mut self, response: &Response) {
        self.update_statistics(response);

        let is_past_timeout = response.time.end > self.times.timeout;
        self.phase = match self.phase {
            Phase::Baseline => self.advance_baseline(is_past_timeout),

            Phase::BeforeFault if response.has_fault_fired => self.on_fault_fired(response),
            // Give up if the server doesn't make the call that the fault targets.
            Phase::BeforeFault if self.consecutive_successes > REQUIRED_SUCCESSES || is_past_timeout => {
                Phase::Done
            }
            Phase::DuringFault { requests_left } => self.advance_fault(requests_left - 1, response),
            Phase::Recovering(wait) => self.advance_recovery(wait, response),

            Phase::Starting(load) if self.consecutive_successes > 0 => load::first_phase(load),
            Phase::Starting(_) if is_past_timeout => Phase::Done,
            Phase::Repeating { total } => self.advance_repeating(total, response),
            Phase::Overlapping { batches_left } => self.advance_overlapping(batches_left - 1),
            Phase::AfterOverlap => self.end_load(response),

            unchanged => unchanged,
        };

        if response.server_exit.is_some() || response.exit.exceeded_size_limit() {
            self.phase = Phase::Done;
        }
    }

    /// Reports whether even a correct server may block until the fault is unloaded.
    fn fault_may_block(&self) -> bool {
        self.failure.is_some_and(|failure| failure.is_outage() || failure.effect == Effect::Block)
    }

    fn update_statistics(&mut self, response: &Response) {
        let server = &mut self.server;
        server.request_count += 1;
        server.exit = response.server_exit;

        if response.exit != Exit::Code(0) {
            self.consecutive_successes = 0;
            self.retry_delay =
                self.retry_delay.mul_f64(RETRY_DELAY_FACTOR).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
            // Requests are expected to fail while the server is still starting.
            if server.ready_after.is_some() {
                server.failure_count += 1;
            }
            return;
        }

        self.consecutive_successes += 1;
        self.retry_delay = Duration::ZERO;
        server.served.push(response.calls.clone());
        server.request_seconds = server.request_seconds.max(response.seconds());
        if server.ready_after.is_none() {
            server.ready_after = Some(response.time.end.as_secs_f64());
            self.ready_at = response.calls.end;
        }
    }

    fn advance_baseline(&mut self, is_past_timeout: bool) -> Phase {
        if self.server.failure_count > 0 {
            return Phase::Done;
        }

        match self.consecutive_successes {
            0 if is_past_timeout => Phase::Done,
            1 => {
                self.pending_step = Some(Step::ListObjects);
                Phase::Baseline
            }
            REQUIRED_SUCCESSES => {
                let idle_time = Duration::from_secs_f64(self.server.request_seconds) + IDLE_MARGIN;
                self.pending_step = Some(Step::Idle(idle_time));
                Phase::Done
            }
            _ => Phase::Baseline,
        }
    }

    fn on_fault_fired(&mut self, response: &Response) -> Phase {
        self.server.recovery = Some(Recovery::default());
        if self.failure.is_some_and(FailureSpec::outlasts_waiting) {
            return self.advance_fault(REQUESTS_DURING_OUTAGE, response);
        }

        // `--check` needs the HSM, too, so it can only run now if the fault affects no later calls.
        if self.consecutive_successes > 0 && !self.failure.is_some_and(FailureSpec::affects_later_calls) {
            self.pending_step = Some(Step::Check);
        }
        Phase::AfterFault
    }

    /// Keeps the fault active for `requests_left` more requests, unless a request has timed out.
    fn advance_fault(&mut self, requests_left: usize, response: &Response) -> Phase {
        if requests_left > 0 && !response.exit.is_stopped() {
            return Phase::DuringFault { requests_left };
        }
        self.pending_step = Some(Step::EndFault);
        Phase::AfterFault
    }

    fn start_recovery_wait(&mut self, now: Duration) {
        let mut grace_until = now + self.failure.map(FailureSpec::duration).unwrap_or_default();
        // If the fault hit the server's startup, also allow time for it to start.
        if self.server.ready_after.is_none() {
            grace_until += 3 * self.times.baseline_startup;
        }

        let wait =
            RecoveryWait { started_at: now, grace_until, failures_after_grace: 0, next_diagnosis: now };
        self.phase = Phase::Recovering(wait);
        self.consecutive_successes = 0;
    }

    fn advance_recovery(&mut self, mut wait: RecoveryWait, response: &Response) -> Phase {
        let now = response.time.end;
        let recovery = self.server.recovery.get_or_insert_default();
        recovery.request_count += 1;
        recovery.works = self.consecutive_successes == REQUIRED_SUCCESSES;
        // The recovery time ends with the first success of the series that proves the recovery.
        if self.consecutive_successes <= 1 {
            recovery.seconds = now.saturating_sub(wait.started_at).as_secs_f64();
        }
        if self.consecutive_successes > 0 {
            return if recovery.works { Phase::Done } else { Phase::Recovering(wait) };
        }

        recovery.failure_count += 1;
        let failure_count = recovery.failure_count;
        if now < wait.grace_until {
            return Phase::Recovering(wait);
        }

        wait.failures_after_grace += 1;
        let latest = &mut self.server.latest_failures;
        latest.push(response.to_failed_request());
        latest.drain(..latest.len().saturating_sub(COMPARED_FAILURES));

        if self.stays_down(&wait, failure_count, response) {
            return Phase::Done;
        }
        if wait.is_suspicious(response) && now >= wait.next_diagnosis {
            wait.next_diagnosis = now + MIN_DIAGNOSIS_INTERVAL;
            self.pending_step = Some(Step::Diagnose);
        }
        Phase::Recovering(wait)
    }

    /// Decides after a failed request whether to give up on the server. The time for a recovery must be over.
    /// In addition, enough requests must have failed, or this one must have timed out.
    fn stays_down(&self, wait: &RecoveryWait, failure_count: usize, response: &Response) -> bool {
        let Range { start: sent_at, end: now } = response.time;
        let deadline = wait.grace_until + self.times.recovery;
        if now <= deadline {
            return false;
        }

        // `MIN_FAILURES` lets a server fail one request for each dead session in its pool. Fewer failures are
        // enough if waiting for that many takes too long, or if this request was slow and made no call, in
        // which case it tried no session.
        let is_slow = now > deadline + self.times.timeout
            || (response.calls.is_empty() && now - sent_at > SUSPICIOUS_TIME);
        let min_failures = if is_slow { MIN_SLOW_FAILURES } else { MIN_FAILURES };
        failure_count >= min_failures || response.exit.is_stopped()
    }
}

impl RecoveryWait {
    /// Reports whether the failures so far, up to this failed request, justify a diagnosis.
    fn is_suspicious(&self, response: &Response) -> bool {
        self.failures_after_grace >= SUSPICIOUS_FAILURES
            || response.exit.is_stopped()
            || (response.calls.is_empty() && response.time.end > self.grace_until + SUSPICIOUS_TIME)
    }
}

impl Response {
    fn to_failed_request(&self) -> FailedRequest {
        FailedRequest { seconds: self.seconds(), calls: self.calls.clone() }
    }

    fn seconds(&self) -> f64 {
        (self.time.end - self.time.start).as_secs_f64()
    }
}
