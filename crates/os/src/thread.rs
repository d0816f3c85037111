//! Identifies the calling thread and the core on which it runs.

use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};

/// Returns the ID of the calling thread. On Linux this is the kernel's thread ID. In portable mode (macOS and
/// Windows) it's a number that is unique within the process.
pub fn id() -> u32 {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return u32::try_from(rustix::thread::gettid().as_raw_nonzero().get()).unwrap_or(0);
    }

    // 0 means "not assigned yet". A `Cell` has no destructor, so the ID stays accessible while the thread
    // exits.
    thread_local!(static ID: Cell<u32> = const { Cell::new(0) });
    static NEXT_ID: AtomicU32 = AtomicU32::new(1);

    if ID.get() == 0 {
        ID.set(NEXT_ID.fetch_add(1, Ordering::Relaxed));
    }
    ID.get()
}

/// Returns the index of the core on which the calling thread runs. In portable mode the real core is unknown,
/// so the indexes are assigned to threads round robin instead.
#[inline]
pub fn core() -> usize {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return rustix::thread::sched_getcpu();
    }
    id() as usize % crate::cores::available()
}
