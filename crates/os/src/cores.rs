//! The cores that this process may use, and how busy they are.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Returns the number of cores that this process can keep busy, which a CPU quota can lower. The result is
/// cached, because computing it reads several files.
pub fn available() -> usize {
    // 0 means "not computed yet". This isn't a `OnceLock`, which would hang in a child that was forked while
    // another thread was initializing it.
    static CORES: AtomicUsize = AtomicUsize::new(0);

    if CORES.load(Ordering::Relaxed) == 0 {
        CORES.store(std::thread::available_parallelism().map_or(1, NonZero::get), Ordering::Relaxed);
    }
    CORES.load(Ordering::Relaxed)
}

/// The demand for cores at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// The number of cores on which the calling thread may run, regardless of any CPU quota.
    pub cores: usize,
    /// The number of threads on the whole machine that are running or waiting for a core, including the
    /// caller.
    pub runnable: usize,
}

impl Load {
    /// Returns the current load, or `None` if it's unknown, as it always is in portable mode.
    pub fn now() -> Option<Self> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            // The line looks like `0.20 0.18 0.12 1/80 11206`, where 1 of 80 threads is runnable
            // (proc_loadavg(5)).
            let line = std::fs::read_to_string("/proc/loadavg").ok()?;
            let runnable = line.split([' ', '/']).nth(3)?.parse().ok()?;
            let cores = rustix::thread::sched_getaffinity(None).ok()?.count() as usize;
            return Some(Self { cores, runnable });
        }
        None
    }

    /// Returns whether an additional thread would have a core to itself.
    pub const fn has_idle_core(self) -> bool {
        self.runnable < self.cores
    }

    /// Returns whether a thread may be waiting for a core.
    pub const fn is_overloaded(self) -> bool {
        self.runnable > self.cores
    }
}
