//! The pauses of a thread that busy-waits.

use std::time::{Duration, Instant};

/// The time between two yields. A yield can take 2 µs, during which the thread notices nothing, and it takes
/// execution units from the other hardware thread of its core.
const YIELD_INTERVAL: Duration = Duration::from_micros(8);
/// The number of pause instructions between two polls.
const PAUSES: usize = 2;

/// One busy-wait.
#[derive(Debug)]
pub struct Spinner {
    begun: Instant,
    elapsed: Duration,
    next_yield: Duration,
}

impl Spinner {
    /// Begins a busy-wait.
    pub const fn new(begun: Instant) -> Self {
        Self { begun, elapsed: Duration::ZERO, next_yield: Duration::ZERO }
    }

    /// Pauses between two polls, and returns the time since the last pause. The first one yields, because the
    /// awaited thread may need this core.
    pub fn pause(&mut self) -> Duration {
        if self.elapsed >= self.next_yield {
            self.next_yield = self.elapsed + YIELD_INTERVAL;
            std::thread::yield_now();
        } else {
            for _ in 0..PAUSES {
                std::hint::spin_loop();
            }
        }
        let before = std::mem::replace(&mut self.elapsed, self.begun.elapsed());
        self.elapsed.saturating_sub(before)
    }

    /// Leaves the time since the last pause out of the next one's result.
    pub fn resume(&mut self) {
        self.elapsed = self.begun.elapsed();
    }

    /// Returns the time from the beginning to the end of the last pause.
    pub const fn elapsed(&self) -> Duration {
        self.elapsed
    }
}

/// Returns whether another thread may have taken this one's core since it last asked. If not, a long pause
/// came from an interrupt, a slow system call or the host of a virtual machine. Only Linux can rule it out.
#[allow(unsafe_code)]
pub fn was_preempted() -> bool {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        // It has no destructor, so it works until the thread ends.
        thread_local!(static SWITCHES: std::cell::Cell<libc::c_long> = const { std::cell::Cell::new(0) });
        // SAFETY: Zeros are a valid `rusage`, and the call writes only to it.
        let usage = unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
            usage
        };
        // The counts stay 0 if the call fails, and in sandboxes that don't keep them.
        let is_counted = usage.ru_nvcsw > 0 || usage.ru_nivcsw > 0;
        return !is_counted || SWITCHES.replace(usage.ru_nivcsw) != usage.ru_nivcsw;
    }
    true
}
