//! Schedules updates of the head files, each of which identifies the last record of an audit log. A head is
//! updated shortly after records are appended, so that one update covers many records.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The delay between writing a record and updating the head. If an attacker kills the daemon during the delay
/// and removes the newest records, the files alone don't reveal the removal.
const SYNC_DELAY: Duration = Duration::from_millis(20);

/// The state that the sinks share with the background thread that writes their heads.
#[derive(Debug, Default)]
pub(crate) struct HeadSyncer {
    is_scheduled: AtomicBool,
    is_stopped: Mutex<bool>,
    changed: Condvar,
}

impl HeadSyncer {
    /// Schedules a sync after [`SYNC_DELAY`]. If a sync is already scheduled, this takes no lock.
    pub(crate) fn schedule(&self) {
        if !self.is_scheduled.swap(true, Ordering::AcqRel) {
            // Take the lock before notifying. Otherwise `run` could miss the notification, after it has
            // checked `is_scheduled` and before it waits.
            let _guard = self.is_stopped.lock();
            self.changed.notify_all();
        }
    }

    /// Makes [`Self::run`] return.
    pub(crate) fn stop(&self) {
        *self.is_stopped.lock() = true;
        self.changed.notify_all();
    }

    /// Calls `sync` after each [`Self::schedule`], with a delay. Returns once [`Self::stop`] is called.
    pub(crate) fn run(&self, sync: impl Fn()) {
        let mut is_stopped = self.is_stopped.lock();
        while !*is_stopped {
            if !self.is_scheduled.load(Ordering::Acquire) {
                self.changed.wait(&mut is_stopped);
                continue;
            }

            self.changed.wait_for(&mut is_stopped, SYNC_DELAY);
            // Clear `is_scheduled` before the sync, so that a record that is written during the sync
            // schedules another one.
            self.is_scheduled.store(false, Ordering::Release);

            drop(is_stopped);
            sync();
            is_stopped = self.is_stopped.lock();
        }
    }
}
