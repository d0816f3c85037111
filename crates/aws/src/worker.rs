//! The background work of a service, such as deleting keys when their time has come.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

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
}

impl Worker {
    /// Calls `round` again and again until [`Self::stop`]. It returns how long to pause before the next
    /// round.
    pub fn run(&self, mut round: impl FnMut() -> Duration) {
        while !self.is_stopped() {
            let pause = round();
            let mut state = self.state.lock();
            self.changed.wait_while_for(&mut state, |state| !state.is_woken && !state.is_stopped, pause);
            state.is_woken = false;
        }
    }

    /// Ends the pause. If a round is running, the next follows it at once.
    pub fn wake(&self) {
        self.state.lock().is_woken = true;
        self.changed.notify_all();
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
    use std::time::Instant;

    use super::*;

    #[test]
    fn wake_during_a_round_is_not_lost() {
        let (worker, began, pause) = (Worker::default(), Instant::now(), Duration::from_secs(60));
        let mut rounds = 0;
        worker.run(|| {
            rounds += 1;
            if rounds == 1 {
                worker.wake()
            } else {
                worker.stop()
            }
            pause
        });
        assert!(rounds == 2 && began.elapsed() < pause);
    }
}
