//! Detects that the process is a forked child, and runs code around a fork. Windows has no forks.

#![allow(unsafe_code)]

use std::io;
use std::sync::atomic::{AtomicU8, Ordering};

/// Detects that this process is a forked child of the one that created the detector.
///
/// The detector maps a page that the kernel fills with zeros in a child (`MADV_WIPEONFORK`, Linux 4.14). A
/// check therefore costs a memory read instead of a system call, and works after any kind of fork. (A child
/// of `vfork` shares the page, as it shares all memory.) On older kernels, under emulators that ignore
/// `madvise`, and in portable mode, the detector compares process IDs instead.
pub struct ForkDetector {
    /// A byte in the wiped page, which is 1 in the original process and 0 in a child.
    marker: Option<&'static AtomicU8>,
    /// The ID of the process that created the detector.
    pid: u32,
}

impl ForkDetector {
    /// Creates a detector for this process. The detector's page is never unmapped.
    #[expect(clippy::new_without_default, reason = "each detector leaks a page")]
    pub fn new() -> Self {
        #[cfg(target_os = "linux")]
        let marker = if crate::is_portable() { None } else { map_wipe_on_fork_page() };
        #[cfg(not(target_os = "linux"))]
        let marker: Option<&AtomicU8> = None;

        if let Some(marker) = marker {
            marker.store(1, Ordering::Relaxed);
        }
        Self { marker, pid: process_id() }
    }

    /// Returns whether this process is a forked child of the process that created the detector.
    #[inline]
    pub fn is_forked_child(&self) -> bool {
        match self.marker {
            Some(marker) => marker.load(Ordering::Relaxed) == 0,
            None => process_id() != self.pid,
        }
    }

    /// Records a fork. Call this from the child's fork handler, so that forks are also detected on systems
    /// that accept `MADV_WIPEONFORK` but don't wipe the page.
    pub fn record_fork(&self) {
        // The process IDs are compared because an earlier fork handler may have called the library, which
        // then created this detector in the child. Such a detector must not report a fork.
        if let Some(marker) = self.marker
            && process_id() != self.pid
        {
            marker.store(0, Ordering::Relaxed);
        }
    }
}

/// Registers functions that run before each fork, and after it in the parent and in the child. Does
/// nothing on Windows, which has no `fork`.
///
/// # Errors
///
/// Returns the errors of `pthread_atfork(3)`.
///
/// # Safety
///
/// The handlers' code must stay loaded while they are registered: either the library is never unloaded, or it
/// has called [`crate::unload::prevent`] or [`crate::unload::register_handler`].
pub unsafe fn register_handlers(before: Handler, in_parent: Handler, in_child: Handler) -> io::Result<()> {
    #[cfg(unix)]
    // SAFETY: the caller guarantees that the three handlers stay loaded as long as they are registered.
    match unsafe { crate::unload::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) } {
        0 => {}
        error => return Err(io::Error::from_raw_os_error(error)),
    }
    // Avoid a warning on Windows, where the handlers are unused.
    let _ = (before, in_parent, in_child);
    Ok(())
}

/// A fork handler, as [`register_handlers`] takes it.
pub type Handler = extern "C" fn();

/// Returns the ID of this process directly from the kernel. A C library may cache the ID, and a raw `clone`
/// doesn't clear that cache.
fn process_id() -> u32 {
    #[cfg(target_os = "linux")]
    // SAFETY: the system call `getpid` has no arguments and no side effects.
    return unsafe { libc::syscall(libc::SYS_getpid) } as u32;
    #[cfg(not(target_os = "linux"))]
    return std::process::id();
}

/// Maps a page that the kernel fills with zeros in a forked child, and returns its first byte. Returns `None`
/// if the system doesn't support that.
#[cfg(target_os = "linux")]
fn map_wipe_on_fork_page() -> Option<&'static AtomicU8> {
    // The kernel rounds the length up to a whole page.
    const LEN: usize = 1;
    const UNKNOWN_ADVICE: libc::c_int = -1;

    // SAFETY: without `MAP_FIXED`, the kernel chooses an unused address, so no existing memory is affected.
    let page = unsafe {
        libc::mmap(
            std::ptr::null_mut(),
            LEN,
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
            -1,
            0,
        )
    };
    if page == libc::MAP_FAILED {
        return None;
    }

    // SAFETY: `page` is the private mapping from above, and nothing refers to its content yet.
    let accepts = |advice| unsafe { libc::madvise(page, LEN, advice) } == 0;
    // Some emulators report success for any advice without following it. So `MADV_WIPEONFORK` is trusted only
    // on a system that rejects an invalid advice.
    if accepts(UNKNOWN_ADVICE) || !accepts(libc::MADV_WIPEONFORK) {
        // SAFETY: `page` is the mapping from above, and no reference to it exists.
        unsafe { libc::munmap(page, LEN) };
        return None;
    }

    // SAFETY: the page is readable, writable and never unmapped, and a zero byte is a valid `AtomicU8`.
    Some(unsafe { &*page.cast::<AtomicU8>() })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    /// Runs `check` in a forked child and returns its result.
    fn in_child(check: impl FnOnce() -> bool) -> bool {
        // SAFETY: the child only reads memory and exits, so it needs no lock that another thread may hold.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: `_exit` has no preconditions. It skips the exit handlers of the test harness.
            unsafe { libc::_exit(i32::from(!check())) };
        }
        let mut status = 0;
        // SAFETY: `status` is valid for the write of the child's exit status.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 0
    }

    #[test]
    fn a_forked_child_is_detected() {
        let fork_detector = ForkDetector::new();
        assert!(!fork_detector.is_forked_child());
        assert!(in_child(|| fork_detector.is_forked_child()));
        let by_pid = ForkDetector { marker: None, pid: process_id() };
        assert!(!by_pid.is_forked_child());
        assert!(in_child(|| by_pid.is_forked_child()));
    }
}
