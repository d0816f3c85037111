//! The cores that this process may use, and how busy they are.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Returns the number of cores that this process can keep busy, which a CPU quota can lower. The first result
/// is kept, because finding it reads several files.
pub fn available() -> usize {
    // A lock could be held by a thread that a forked child doesn't have.
    static CORES: AtomicUsize = AtomicUsize::new(0);
    if CORES.load(Ordering::Relaxed) == 0 {
        CORES.store(std::thread::available_parallelism().map_or(1, NonZero::get), Ordering::Relaxed);
    }
    CORES.load(Ordering::Relaxed)
}

/// The demand for cores at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// The cores on which the calling thread may run, whatever the quota is.
    pub cores: usize,
    /// The threads of the whole machine that run or wait for a core, including the caller.
    pub runnable: usize,
}

impl Load {
    /// Returns the current load. Only Linux reports it.
    pub fn now() -> Option<Self> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            // The fourth field is `runnable/all` (proc_loadavg(5)).
            let line = std::fs::read_to_string("/proc/loadavg").ok()?;
            let runnable = line.split([' ', '/']).nth(3)?.parse().ok()?;
            let cores = rustix::thread::sched_getaffinity(None).ok()?.count() as usize;
            return Some(Self { cores, runnable });
        }
        None
    }

    /// Returns whether another thread would have a core to itself.
    pub const fn has_idle_core(self) -> bool {
        self.runnable < self.cores
    }

    /// Returns whether a thread may be waiting for a core.
    pub const fn is_overloaded(self) -> bool {
        self.runnable > self.cores
    }
}

/// Gives the calling thread idle priority for the rest of its life. Returns false if the system can't.
#[allow(unsafe_code)]
pub fn set_idle_priority() -> bool {
    #[cfg(target_os = "linux")]
    // SAFETY: Zeros are a valid `sched_param`, which the call only reads, and the thread is this one.
    unsafe {
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_IDLE, &std::mem::zeroed()) == 0
    }
    #[cfg(not(target_os = "linux"))]
    false
}
