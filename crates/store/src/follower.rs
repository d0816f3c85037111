//! The thread that applies other daemons' commits to [`Records`](crate::Records) while no call does.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::Store;

/// How long the thread waits for news at most.
const NEWS_TIMEOUT: Duration = Duration::from_millis(250);
/// The pause after a failure to follow etcd.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A thread that makes a component follow other daemons. Dropping this ends it, and the others no longer wait for this daemon.
pub struct StoreFollower {
    store: Arc<dyn Store>,
    ends: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl StoreFollower {
    /// Starts the thread if other daemons can use the store. `catch_up` must call
    /// [`Records::catch_up`](crate::Records::catch_up).
    ///
    /// # Errors
    ///
    /// Those of the system.
    pub fn start<T, E: Display>(
        store: &Arc<dyn Store>,
        catch_up: impl Fn() -> Result<T, E> + Send + 'static,
    ) -> io::Result<Option<Self>> {
        let Some(shared) = store.shared() else { return Ok(None) };
        let attempt = move || {
            catch_up()
                .inspect_err(|problem| tracing::warn!("changes of another machine can't be read: {problem}"))
        };
        let _ = attempt();
        shared.pulse(true);
        let (ends, of) = (Arc::new(AtomicBool::new(false)), Arc::clone(store));
        let stop = Arc::clone(&ends);
        let follow = move || {
            while !stop.load(Ordering::Acquire) {
                let Some(shared) = of.shared() else { return };
                shared.wait(NEWS_TIMEOUT);
                if attempt().is_err() {
                    thread::sleep(RETRY_PAUSE);
                }
                shared.pulse(false);
            }
        };
        let thread = thread::Builder::new().name("records".to_owned()).spawn(follow)?;
        Ok(Some(Self { store: Arc::clone(store), ends, thread: Some(thread) }))
    }
}

impl Drop for StoreFollower {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        if let Some(shared) = self.store.shared() {
            shared.leave();
        }
    }
}
