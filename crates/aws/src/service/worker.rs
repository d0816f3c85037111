//! The background work of a service, such as deleting keys when their time has come.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::Exception;

/// The pause after a round that failed.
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
    /// How often [`Worker::flush`] was called.
    flushes_requested: u64,
    /// How many of these calls came before the last round that left nothing to do at once.
    flushes_done: u64,
    /// The error of the last round, and the time since which all rounds have failed.
    failure: Option<(Exception, Instant)>,
}

/// Something that a service fails to do, and retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceTrouble {
    /// The name of the cluster under which it's shown.
    pub cluster: String,
    /// What fails, as a short sentence without a period.
    pub text: String,
    /// The latest error.
    pub cause: String,
    /// The time of the first failure, if it's known.
    pub since: Option<Instant>,
}

impl Worker {
    /// Calls `round` again and again until [`Self::stop`]. It returns how long to pause before the next
    /// round. A round that fails is retried after two seconds.
    pub fn run(&self, mut round: impl FnMut() -> Result<Duration, Exception>) {
        while !self.is_stopped() {
            let requested = self.state.lock().flushes_requested;
            let result = round();
            let mut state = self.state.lock();
            let since = state.failure.take().map_or_else(Instant::now, |(_, since)| since);
            let pause = result.unwrap_or_else(|error| {
                state.failure = Some((error, since));
                RETRY_DELAY
            });
            if !pause.is_zero() {
                state.flushes_done = requested;
                self.changed.notify_all();
            }
            self.changed.wait_while_for(&mut state, |state| !state.is_woken && !state.is_stopped, pause);
            state.is_woken = false;
        }
    }

    /// Returns a trouble with this cluster and text if the last round failed.
    pub fn trouble(&self, cluster: &str, text: &str) -> Option<ServiceTrouble> {
        self.state.lock().failure.as_ref().map(|(error, since)| ServiceTrouble {
            cluster: cluster.to_owned(),
            text: text.to_owned(),
            cause: error.to_string(),
            since: Some(*since),
        })
    }

    /// Ends the pause. If a round is running, the next follows it at once.
    pub fn wake(&self) {
        self.state.lock().is_woken = true;
        self.changed.notify_all();
    }

    /// Waits until the work that is due now is done or has failed. Returns false after the timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        state.flushes_requested += 1;
        state.is_woken = true;
        self.changed.notify_all();
        let own = state.flushes_requested;
        let is_pending = |state: &mut State| state.flushes_done < own && !state.is_stopped;
        !self.changed.wait_while_for(&mut state, is_pending, timeout).timed_out()
    }

    /// Ends [`Self::run`] after the current round. The rest of the work is done after the next start.
    pub fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_all();
    }

    /// Returns whether [`Self::stop`] was called. A long round checks this between its steps.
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
        let mut troubles = Vec::new();
        worker.run(|| {
            troubles.push(worker.trouble("cluster", "text"));
            worker.wake();
            if troubles.len() < 3 {
                return Err(Exception::new(500, "InternalFailure", format!("round {}", troubles.len())));
            }
            worker.stop();
            Ok(Duration::ZERO)
        });
        let [None, Some(first), Some(second)] = &troubles[..] else { panic!("{troubles:?}") };
        assert!(first.cause.contains("round 1") && second.cause.contains("round 2"), "{troubles:?}");
        assert_eq!(first.since, second.since);
        assert_eq!(worker.trouble("cluster", "text"), None);
    }
}
