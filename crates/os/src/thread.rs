//! The calling thread and its core.

use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};

/// Returns the number of this thread: the kernel's, or in portable mode one that is unique in the process.
pub fn id() -> u32 {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return u32::try_from(rustix::thread::gettid().as_raw_nonzero().get()).unwrap_or(0);
    }
    // It has no destructor, so it works until the thread ends.
    thread_local!(static ID: Cell<u32> = const { Cell::new(0) });
    static NEXT: AtomicU32 = AtomicU32::new(1);
    if ID.get() == 0 {
        ID.set(NEXT.fetch_add(1, Ordering::Relaxed));
    }
    ID.get()
}

/// Returns the core on which this thread runs. Portable mode spreads the threads evenly over the cores'
/// numbers instead.
#[inline]
pub fn core() -> usize {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return rustix::thread::sched_getcpu();
    }
    id() as usize % crate::cores::available()
}
