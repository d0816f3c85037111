//! Faults injected into a node: slow, busy or missing answers, and broken connections.
//!
//! All faults of a node are in one 64-bit word, so that a request to a node without faults costs one load.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use strongroom_crypto::random;

/// The longest delay of an answer, in milliseconds.
pub const MAX_DELAY_MS: u32 = 60_000;
/// How often a thread that a fault delays checks whether its connection was closed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A node's faults. They end when the daemon stops. They have their own cache lines, because every request
/// reads them.
#[derive(Debug, Default)]
#[repr(align(128))]
pub struct Faults {
    /// The result of [`InjectedFaults::pack`], which is 0 without faults.
    word: AtomicU64,
    changing: Mutex<()>,
    changed: Condvar,
}

/// The faults of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InjectedFaults {
    /// The delay of each answer, in milliseconds.
    pub delay_ms: u32,
    /// The percentage of calls that lose their connection.
    pub drop_percent: u8,
    /// The percentage of calls that are answered with "busy".
    pub throttle_percent: u8,
    /// Whether the node never answers.
    pub hangs: bool,
    /// Whether something else must look at each request (`interceptor`). That's no
    /// fault.
    pub is_watched: bool,
}

/// The fault that one call gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestFault {
    /// The node carries it out and answers.
    None,
    /// The node answers "busy" and doesn't carry it out.
    Busy,
    /// The connection breaks before the node carries it out.
    LostBefore,
    /// The connection breaks after the node has carried it out, before the answer.
    LostAfter,
}

impl Faults {
    /// Returns the faults, if there are any.
    pub fn now(&self) -> Option<InjectedFaults> {
        match self.word.load(Ordering::Relaxed) {
            0 => None,
            word => Some(InjectedFaults::unpack(word)),
        }
    }

    /// Changes the faults, and wakes the threads that they delay.
    pub fn change(&self, change: impl FnOnce(&mut InjectedFaults)) {
        let _changing = self.changing.lock();
        let mut injected = self.now().unwrap_or_default();
        change(&mut injected);
        self.word.store(injected.pack(), Ordering::Relaxed);
        self.changed.notify_all();
    }

    /// Blocks while the node hangs, until `has_ended` returns true. Returns whether it has blocked.
    pub(crate) fn hang(&self, has_ended: impl Fn() -> bool) -> bool {
        let mut guard = self.changing.lock();
        let mut has_blocked = false;
        while self.now().is_some_and(|injected| injected.hangs) && !has_ended() {
            self.changed.wait_for(&mut guard, POLL_INTERVAL);
            has_blocked = true;
        }
        has_blocked
    }

    /// Blocks for the delay of an answer, until the fault ends or `has_ended` returns true.
    pub(crate) fn delay(&self, has_ended: impl Fn() -> bool) {
        let begun = Instant::now();
        let mut guard = self.changing.lock();
        while let Some(injected) = self.now().filter(|injected| injected.delay_ms > 0)
            && !has_ended()
        {
            let left = Duration::from_millis(injected.delay_ms.into()).saturating_sub(begun.elapsed());
            if left.is_zero() {
                break;
            }
            self.changed.wait_for(&mut guard, left.min(POLL_INTERVAL));
        }
    }
}

impl InjectedFaults {
    /// Chooses the fault of a call at random.
    pub(crate) fn request_fault(self) -> RequestFault {
        if self.drop_percent == 0 && self.throttle_percent == 0 {
            return RequestFault::None;
        }
        self.fault_for(random::bytes())
    }

    fn fault_for(self, [throttle, lost, after]: [u8; 3]) -> RequestFault {
        // A byte has 256 equally likely values.
        let hits = |byte: u8, percent: u8| u32::from(byte) * 100 < u32::from(percent) * 256;
        if hits(throttle, self.throttle_percent) {
            RequestFault::Busy
        } else if !hits(lost, self.drop_percent) {
            RequestFault::None
        } else if after % 2 == 0 {
            RequestFault::LostBefore
        } else {
            RequestFault::LostAfter
        }
    }

    fn pack(self) -> u64 {
        let [a, b, c, d] = self.delay_ms.to_le_bytes();
        u64::from_le_bytes([
            a,
            b,
            c,
            d,
            self.drop_percent,
            self.throttle_percent,
            self.hangs.into(),
            self.is_watched.into(),
        ])
    }

    fn unpack(word: u64) -> Self {
        let [a, b, c, d, drop_percent, throttle_percent, hangs, is_watched] = word.to_le_bytes();
        let delay_ms = u32::from_le_bytes([a, b, c, d]);
        Self { delay_ms, drop_percent, throttle_percent, hangs: hangs != 0, is_watched: is_watched != 0 }
    }

    /// Describes each fault, for the status and the log.
    pub fn describe(self) -> Vec<String> {
        let say = |on: bool, text: fmt::Arguments<'_>| on.then(|| text.to_string());
        let Self { delay_ms, drop_percent, throttle_percent, hangs, is_watched: _ } = self;
        [
            say(delay_ms > 0, format_args!("delays answers by {delay_ms} ms")),
            say(drop_percent > 0, format_args!("breaks the connections of {drop_percent} % of calls")),
            say(throttle_percent > 0, format_args!("answers {throttle_percent} % of calls by busy")),
            say(hangs, format_args!("answers nothing")),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn faults_are_set_and_cleared() {
        let faults = Faults::default();
        assert_eq!(faults.now(), None);
        faults.change(|injected| injected.delay_ms = MAX_DELAY_MS);
        faults.change(|injected| injected.throttle_percent = 100);
        faults.change(|injected| injected.hangs = true);
        let all = InjectedFaults {
            delay_ms: MAX_DELAY_MS,
            throttle_percent: 100,
            hangs: true,
            ..InjectedFaults::default()
        };
        assert_eq!(faults.now(), Some(all));
        assert_eq!(
            all.describe(),
            ["delays answers by 60000 ms", "answers 100 % of calls by busy", "answers nothing"]
        );
        faults.change(|injected| *injected = InjectedFaults::default());
        assert_eq!(faults.now(), None);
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
            count(injected(100, 0), RequestFault::LostBefore)
                + count(injected(100, 0), RequestFault::LostAfter),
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
