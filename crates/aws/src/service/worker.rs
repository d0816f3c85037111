//! The loop that runs a service's background work, such as scheduled key deletions.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::Exception;

/// The delay after a round that failed.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Wakes and stops the thread that does a service's background work.
#[derive(Debug, Default)]
pub struct Worker {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_woken: bool,
    is_stopped: bool,
    /// The number of calls to [`Worker::flush`].
    flushes_requested: u64,
    /// The value of `flushes_requested` at the start of the last round that left no immediate work.
    flushes_done: u64,
    /// The error of the last round, and the time since which all rounds have failed.
    failure: Option<(Exception, Instant)>,
}

/// A task that a service keeps retrying without success. `strongroom status` and the console report it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceProblem {
    /// The name of the cluster under which the problem is listed.
    pub cluster: String,
    /// What fails, as a short sentence without a period.
    pub text: String,
    /// The message of the latest error.
    pub cause: String,
    /// The time of the first failure, if known.
    pub since: Option<Instant>,
}

impl Worker {
    /// Calls `round` in a loop until [`Self::stop`] is called. Each round returns the delay before the next
    /// round. A round that fails is retried after two seconds.
    pub fn run(&self, mut round: impl FnMut() -> Result<Duration, Exception>) {
        while !self.is_stopped() {
            // `flush` waits for a round that starts after its call. Read the counter now, so that this round
            // doesn't count for a `flush` that is called while it runs.
            let flushes_requested = self.state.lock().flushes_requested;
            let result = round();

            let mut state = self.state.lock();
            let failing_since = state.failure.take().map_or_else(Instant::now, |(_, since)| since);
            let delay = match result {
                Ok(delay) => delay,
                Err(error) => {
                    state.failure = Some((error, failing_since));
                    RETRY_DELAY
                }
            };

            // A zero delay means that more work is ready, so callers of `flush` must keep waiting.
            if !delay.is_zero() {
                state.flushes_done = flushes_requested;
                self.changed.notify_all();
            }

            self.changed.wait_while_for(&mut state, |state| !state.is_woken && !state.is_stopped, delay);
            state.is_woken = false;
        }
    }

    /// Returns a problem if the last round failed. `cluster` and `text` become the fields of the same names.
    pub fn problem(&self, cluster: &str, text: &str) -> Option<ServiceProblem> {
        self.state.lock().failure.as_ref().map(|(error, since)| ServiceProblem {
            cluster: cluster.to_owned(),
            text: text.to_owned(),
            cause: error.to_string(),
            since: Some(*since),
        })
    }

    /// Starts the next round without waiting for the delay. A round that is running finishes first.
    pub fn wake(&self) {
        self.state.lock().is_woken = true;
        self.changed.notify_all();
    }

    /// Waits until the work that is currently scheduled has finished or failed. Returns `false` on timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        state.flushes_requested += 1;
        state.is_woken = true;
        self.changed.notify_all();

        let this_flush = state.flushes_requested;
        let wait = self.changed.wait_while_for(
            &mut state,
            |state| state.flushes_done < this_flush && !state.is_stopped,
            timeout,
        );
        !wait.timed_out()
    }

    /// Makes [`Self::run`] return after the current round. Unfinished work resumes when the service next
    /// starts.
    pub fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_all();
    }

    /// Returns whether [`Self::stop`] was called. A long round should call this method between its steps.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().is_stopped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wake_during_a_round_is_not_lost() {
        let worker = Worker::default();
        let began = Instant::now();
        let pause = Duration::from_secs(60);
        let mut rounds = 0;
        worker.run(|| {
            rounds += 1;
            if rounds == 1 {
                worker.wake()
            } else {
                worker.stop()
            }
            Ok(pause)
        });
        assert!(rounds == 2 && began.elapsed() < pause);
    }

    #[test]
    fn flush_waits_for_all_steps_that_are_due() {
        let worker = Worker::default();
        assert!(!worker.flush(Duration::ZERO));
        let steps = Mutex::new(0_u32);
        let minute = Duration::from_secs(60);
        let step = || {
            let mut steps = steps.lock();
            *steps = steps.saturating_sub(1);
            Ok(if *steps > 0 { Duration::ZERO } else { minute })
        };
        std::thread::scope(|scope| {
            scope.spawn(|| worker.run(step));
            *steps.lock() = 1000;
            let outcome = (worker.flush(minute), *steps.lock());
            worker.stop();
            assert_eq!(outcome, (true, 0));
        });
    }

    #[test]
    fn trouble_has_first_time_and_latest_error_until_a_round_succeeds() {
        let worker = Worker::default();
        let mut problems = Vec::new();
        worker.run(|| {
            problems.push(worker.problem("cluster", "text"));
            worker.wake();
            if problems.len() < 3 {
                return Err(Exception::new(500, "InternalFailure", format!("round {}", problems.len())));
            }
            worker.stop();
            Ok(Duration::ZERO)
        });
        let [None, Some(first), Some(second)] = &problems[..] else { panic!("{problems:?}") };
        assert!(first.cause.contains("round 1") && second.cause.contains("round 2"), "{problems:?}");
        assert_eq!(first.since, second.since);
        assert_eq!(worker.problem("cluster", "text"), None);
    }
}
