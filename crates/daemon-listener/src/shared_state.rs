//! The state that the connections of all nodes in a daemon share.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use strongroom_monitor::{Clock, Moment};

use crate::budget::Budget;
use crate::busy_wait::Activity;
use crate::recorder::Recorder;
use crate::shared_memory::SharedMemoryPool;
use crate::token_policy::TokenPolicy;

/// The daemon-wide limits, recordings and settings that apply to the connections of all nodes.
#[derive(Debug, Default)]
pub struct SharedState {
    /// Tells a connection whether it's the only active one, and may therefore busy-wait for requests.
    pub(crate) activity: Activity,
    /// The limit on the memory for message buffers.
    pub(crate) budget: Budget,
    pub(crate) memory_pool: SharedMemoryPool,
    /// The recording of the calls that PKCS#11 modules report.
    pub recorder: Recorder,
    /// The clock that converts the monotonic times of recorded calls to system time, for the web console.
    pub clock: Clock,
    /// The users who may connect. The policy is set only in SoftHSM mode, in which the daemon serves one of
    /// SoftHSM's tokens.
    pub token_policy: OnceLock<TokenPolicy>,
    /// Whether an application has connected to a node or called an AWS API.
    pub is_used: AtomicBool,
    /// Mirrors `measured_since.is_some()`, so that a request can find out without a lock whether it's timed.
    is_measured: AtomicBool,
    measured_since: Mutex<Option<Moment>>,
}

impl SharedState {
    /// Returns whether every request is counted and timed, as the console and the metrics require.
    pub fn is_measured(&self) -> bool {
        self.is_measured.load(Ordering::Relaxed)
    }

    /// Returns when the daemon started to count and time requests, or `None` if it isn't doing so.
    pub fn measured_since(&self) -> Option<Moment> {
        *self.measured_since.lock()
    }

    /// Starts or stops counting and timing requests. Starting a second time keeps the original start time.
    pub fn set_measured(&self, is_measured: bool) {
        let mut since = self.measured_since.lock();
        if is_measured {
            since.get_or_insert_with(Moment::now);
        } else {
            *since = None;
        }
        self.is_measured.store(is_measured, Ordering::Relaxed);
    }
}
