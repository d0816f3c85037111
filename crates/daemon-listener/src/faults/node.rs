//! The faults that can be injected into a node: delayed replies, "busy" replies, hangs and broken
//! connections.
//!
//! All faults of a node are packed into one 64-bit word, so that checking for faults costs each request a
//! single atomic load.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use strongroom_crypto::random;

/// The maximum delay that can be injected into a node's replies, in milliseconds.
pub const MAX_DELAY_MS: u32 = 60_000;
/// How often a thread that is blocked by a fault checks whether its connection was closed.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The current faults of a node, shared by all its threads. Faults aren't persisted, so they end with the
/// daemon. The alignment gives the value its own cache lines, because every request reads it.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct Faults {
    /// The faults as encoded by [`InjectedFaults::pack`]. The value is 0 if there are none.
    packed: AtomicU64,
    /// Serializes updates of `packed`, and is the mutex for `changed`.
    change_lock: Mutex<()>,
    /// Notified after each update of `packed`.
    changed: Condvar,
}

/// A snapshot of the faults that are injected into a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InjectedFaults {
    /// The delay before each reply, in milliseconds.
    pub delay_ms: u32,
    /// The percentage of requests whose connection breaks.
    pub drop_percent: u8,
    /// The percentage of requests that get a "busy" reply.
    pub throttle_percent: u8,
    /// Whether the node accepts requests but never replies.
    pub hangs: bool,
    /// Whether requests must be intercepted for another reason, such as a fault plan. The flag isn't a fault,
    /// but is stored with the faults so that one atomic load covers both.
    pub is_watched: bool,
}

/// The fault that hits one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestFault {
    /// The node executes the request and replies normally.
    None,
    /// The node replies "busy" without executing the request.
    Busy,
    /// The connection breaks before the node executes the request.
    DropBefore,
    /// The connection breaks after the node has executed the request, but before the reply is sent.
    DropAfter,
}

impl Faults {
    /// Returns the current faults, or `None` if requests can go straight to the node.
    pub fn current(&self) -> Option<InjectedFaults> {
        match self.packed.load(Ordering::Relaxed) {
            0 => None,
            packed => Some(InjectedFaults::unpack(packed)),
        }
    }

    /// Applies `change` to the faults, and wakes the threads that are blocked by a hang or a delay.
    pub fn change(&self, change: impl FnOnce(&mut InjectedFaults)) {
        let _guard = self.change_lock.lock();
        let mut injected = self.current().unwrap_or_default();
        change(&mut injected);
        self.packed.store(injected.pack(), Ordering::Relaxed);
        self.changed.notify_all();
    }

    /// Blocks for as long as the node hangs, or until `should_stop` returns true. Returns whether the thread
    /// was blocked at all.
    pub(crate) fn hang(&self, should_stop: impl Fn() -> bool) -> bool {
        let mut guard = self.change_lock.lock();
        let mut has_blocked = false;
        while self.current().is_some_and(|injected| injected.hangs) && !should_stop() {
            self.changed.wait_for(&mut guard, POLL_INTERVAL);
            has_blocked = true;
        }
        has_blocked
    }

    /// Blocks for the injected delay of a reply. Returns early if the delay is cleared or `should_stop`
    /// returns true.
    pub(crate) fn delay(&self, should_stop: impl Fn() -> bool) {
        let started = Instant::now();
        let mut guard = self.change_lock.lock();

        while let Some(InjectedFaults { delay_ms, .. }) = self.current()
            && delay_ms > 0
            && !should_stop()
        {
            let remaining = Duration::from_millis(delay_ms.into()).saturating_sub(started.elapsed());
            if remaining.is_zero() {
                break;
            }
            self.changed.wait_for(&mut guard, remaining.min(POLL_INTERVAL));
        }
    }
}

impl InjectedFaults {
    /// Returns whether any actual fault is injected. `is_watched` doesn't count as a fault.
    pub(crate) fn has_fault(self) -> bool {
        Self { is_watched: false, ..self } != Self::default()
    }

    /// Chooses the fault for one request at random, according to the percentages.
    pub(crate) fn request_fault(self) -> RequestFault {
        // Skip generating random bytes if they can't affect the result.
        if self.drop_percent == 0 && self.throttle_percent == 0 {
            return RequestFault::None;
        }
        self.fault_for(random::bytes())
    }

    /// Maps three random bytes to a fault. Half of the broken connections break before the execution.
    fn fault_for(self, [throttle_roll, drop_roll, timing_roll]: [u8; 3]) -> RequestFault {
        if is_hit(throttle_roll, self.throttle_percent) {
            RequestFault::Busy
        } else if !is_hit(drop_roll, self.drop_percent) {
            RequestFault::None
        } else if timing_roll % 2 == 0 {
            RequestFault::DropBefore
        } else {
            RequestFault::DropAfter
        }
    }

    /// Encodes the fields in the order of their declaration: four bytes for the delay, and one byte for each
    /// other field.
    fn pack(self) -> u64 {
        let [a, b, c, d] = self.delay_ms.to_le_bytes();
        let Self { drop_percent, throttle_percent, hangs, is_watched, .. } = self;
        u64::from_le_bytes([a, b, c, d, drop_percent, throttle_percent, hangs.into(), is_watched.into()])
    }

    fn unpack(packed: u64) -> Self {
        let [a, b, c, d, drop_percent, throttle_percent, hangs, is_watched] = packed.to_le_bytes();
        let delay_ms = u32::from_le_bytes([a, b, c, d]);
        Self { delay_ms, drop_percent, throttle_percent, hangs: hangs != 0, is_watched: is_watched != 0 }
    }

    /// Returns a phrase for each active fault, such as "delays answers by 50 ms", for status and logs.
    ///
    /// Don't reword the phrases. They are values in the JSON of `node list`, which users' tests compare.
    pub fn describe(self) -> Vec<String> {
        let Self { delay_ms, drop_percent, throttle_percent, hangs, is_watched: _ } = self;

        let mut phrases = Vec::new();
        if delay_ms > 0 {
            phrases.push(format!("delays answers by {delay_ms} ms"));
        }
        if drop_percent > 0 {
            phrases.push(format!("breaks the connections of {drop_percent} % of calls"));
        }
        if throttle_percent > 0 {
            phrases.push(format!("answers {throttle_percent} % of calls by busy"));
        }
        if hangs {
            phrases.push("answers nothing".to_owned());
        }
        phrases
    }
}

/// Returns true for `percent` percent of the 256 equally likely values of the random byte `roll`.
fn is_hit(roll: u8, percent: u8) -> bool {
    u32::from(roll) * 100 < u32::from(percent) * 256
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn faults_are_set_and_cleared() {
        let faults = Faults::default();
        assert_eq!(faults.current(), None);
        faults.change(|injected| injected.delay_ms = MAX_DELAY_MS);
        faults.change(|injected| injected.throttle_percent = 100);
        faults.change(|injected| injected.hangs = true);
        let all = InjectedFaults {
            delay_ms: MAX_DELAY_MS,
            throttle_percent: 100,
            hangs: true,
            ..InjectedFaults::default()
        };
        assert_eq!(faults.current(), Some(all));
        assert_eq!(
            all.describe(),
            ["delays answers by 60000 ms", "answers 100 % of calls by busy", "answers nothing"]
        );
        faults.change(|injected| *injected = InjectedFaults::default());
        assert_eq!(faults.current(), None);
    }

    #[test]
    fn fault_rates_match_their_percentages() {
        let injected = |drop_percent, throttle_percent| InjectedFaults {
            drop_percent,
            throttle_percent,
            ..InjectedFaults::default()
        };
        let count = |injected: InjectedFaults, request_fault: RequestFault| {
            (0..=255u8).filter(|byte| injected.fault_for([*byte, *byte, *byte]) == request_fault).count()
        };
        assert_eq!(
            count(injected(100, 0), RequestFault::DropBefore)
                + count(injected(100, 0), RequestFault::DropAfter),
            256
        );
        assert_eq!(count(injected(0, 100), RequestFault::Busy), 256);
        assert_eq!(count(injected(0, 50), RequestFault::Busy), 128);
        assert_eq!(count(injected(0, 1), RequestFault::Busy), 3);
        assert_eq!(count(injected(25, 0), RequestFault::None), 192);
        assert_eq!(InjectedFaults::default().request_fault(), RequestFault::None);
    }

    #[test]
    fn held_request_resumes_when_fault_or_connection_ends() {
        let faults = Arc::new(Faults::default());
        faults.change(|injected| {
            injected.hangs = true;
            injected.delay_ms = MAX_DELAY_MS;
        });
        let held = {
            let faults = Arc::clone(&faults);
            std::thread::spawn(move || {
                faults.hang(|| false);
                faults.delay(|| false);
            })
        };
        faults.hang(|| true);
        faults.delay(|| true);
        assert!(!held.is_finished());
        faults.change(|injected| *injected = InjectedFaults::default());
        held.join().unwrap();

        faults.change(|injected| injected.delay_ms = 30);
        let begun = Instant::now();
        faults.delay(|| false);
        assert!(begun.elapsed() >= Duration::from_millis(30));
    }
}
