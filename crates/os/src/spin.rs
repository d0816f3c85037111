//! Busy-waiting: how a thread pauses between two polls, and whether it has lost its core meanwhile.

use std::time::{Duration, Instant};

/// The time between two yields. Yields are rare for two reasons: each can keep the thread from polling for
/// 2 µs, and each takes execution units from the core's other hardware thread.
const YIELD_INTERVAL: Duration = Duration::from_micros(8);
/// The number of pause instructions between two polls.
const PAUSES_PER_POLL: usize = 2;

/// The state of one busy-wait. The caller polls in a loop, and calls [`Spinner::pause`] after each failed
/// poll.
#[derive(Debug)]
pub struct Spinner {
    start: Instant,
    /// The time from `start` to the end of the last call of `pause` or `resume`.
    elapsed: Duration,
    /// Once `elapsed` has reached this value, the next pause yields.
    next_yield: Duration,
}

impl Spinner {
    /// Creates the state for a busy-wait that started at `start`.
    pub const fn new(start: Instant) -> Self {
        Self { start, elapsed: Duration::ZERO, next_yield: Duration::ZERO }
    }

    /// Pauses between two polls, and returns the time since the end of the previous pause. The first pause
    /// yields, because the awaited thread may need this core.
    pub fn pause(&mut self) -> Duration {
        if self.elapsed >= self.next_yield {
            self.next_yield = self.elapsed + YIELD_INTERVAL;
            std::thread::yield_now();
        } else {
            for _ in 0..PAUSES_PER_POLL {
                std::hint::spin_loop();
            }
        }

        let previous = std::mem::replace(&mut self.elapsed, self.start.elapsed());
        self.elapsed.saturating_sub(previous)
    }

    /// Call this after doing other work between two pauses. The next result of [`Self::pause`] then excludes
    /// the time that the work took.
    pub fn resume(&mut self) {
        self.elapsed = self.start.elapsed();
    }

    /// Returns the time from the start of the busy-wait to the end of the last pause or [`Self::resume`].
    pub const fn elapsed(&self) -> Duration {
        self.elapsed
    }
}

/// Returns whether the calling thread may have been preempted since its last call of this function.
///
/// If the result is false, a long pause was caused by an interrupt, a slow system call or a hypervisor, not
/// by another thread that needs the core. Only Linux counts preemptions. On other systems, and in portable
/// mode, the result is always true.
#[allow(unsafe_code)]
pub fn was_preempted() -> bool {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        // A `Cell` has no destructor, so the value stays accessible while the thread exits.
        thread_local!(static PREEMPTIONS: std::cell::Cell<libc::c_long> = const { std::cell::Cell::new(0) });

        // SAFETY: `rusage` consists of integers, so all zeros are a valid value, and `getrusage` writes only
        // to `usage`.
        let usage = unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
            usage
        };

        // Both counts stay 0 if `getrusage` fails, and in sandboxes that don't count context switches. A
        // preemption can't be ruled out then. Otherwise, each preemption increments `ru_nivcsw`.
        let is_counted = usage.ru_nvcsw > 0 || usage.ru_nivcsw > 0;
        return !is_counted || PREEMPTIONS.replace(usage.ru_nivcsw) != usage.ru_nivcsw;
    }
    true
}
