//! A background thread that applies other daemons' commits to [`Records`](crate::Records).

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::Store;

/// How long the thread waits for events before it checks whether it should exit.
const EVENTS_TIMEOUT: Duration = Duration::from_millis(250);
/// The delay after a failure to read other daemons' commits.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// A thread that applies the commits of other daemons to a set of [`Records`](crate::Records). It also sends
/// the heartbeats that show the other daemons that this one is running.
///
/// Dropping the follower stops the thread and deregisters this daemon from the store, so that the commits of
/// other daemons no longer wait for it.
pub struct StoreFollower {
    store: Arc<dyn Store>,
    should_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl StoreFollower {
    /// Starts the thread, or returns `None` if no other daemon can use the store. `catch_up` must call
    /// [`Records::catch_up`](crate::Records::catch_up).
    ///
    /// # Errors
    ///
    /// The system's error if the thread can't be spawned.
    pub fn start<T, E: Display>(
        store: &Arc<dyn Store>,
        catch_up: impl Fn() -> Result<T, E> + Send + 'static,
    ) -> io::Result<Option<Self>> {
        let Some(shared) = store.shared() else { return Ok(None) };

        // Catch up and send a heartbeat first, so that the caller can serve requests as soon as this returns.
        // If catching up fails, the thread retries.
        try_catch_up(&catch_up);
        shared.heartbeat_now();

        let should_stop = Arc::new(AtomicBool::new(false));
        let thread = thread::Builder::new().name("records".to_owned()).spawn({
            let store = Arc::clone(store);
            let should_stop = Arc::clone(&should_stop);
            move || follow(&*store, &should_stop, catch_up)
        })?;
        Ok(Some(Self { store: Arc::clone(store), should_stop, thread: Some(thread) }))
    }
}

impl Drop for StoreFollower {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }

        if let Some(shared) = self.store.shared() {
            shared.leave();
        }
    }
}

/// Applies commits and sends heartbeats until `should_stop` is set.
fn follow<T, E: Display>(store: &dyn Store, should_stop: &AtomicBool, catch_up: impl Fn() -> Result<T, E>) {
    while !should_stop.load(Ordering::Acquire) {
        let Some(shared) = store.shared() else { return };
        shared.wait(EVENTS_TIMEOUT);

        if !try_catch_up(&catch_up) {
            thread::sleep(RETRY_DELAY);
        }
        shared.heartbeat_if_scheduled();
    }
}

/// Calls `catch_up`, and logs its error. Returns whether it succeeded.
fn try_catch_up<T, E: Display>(catch_up: impl Fn() -> Result<T, E>) -> bool {
    match catch_up() {
        Ok(_) => true,
        Err(error) => {
            tracing::warn!("changes of another machine can't be read: {error}");
            false
        }
    }
}
