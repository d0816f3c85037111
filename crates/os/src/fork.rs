//! Detects that the process is a forked child, and runs code around a fork. Windows has no forks.

#![allow(unsafe_code)]

use std::io;
use std::sync::atomic::{AtomicU8, Ordering};

/// Detects that this process is a forked child of the one that created the detector.
///
/// It has a page of memory that the kernel fills with zeros in children (`MADV_WIPEONFORK`, Linux 4.14). So a check
/// costs a read instead of a system call, and works after any kind of fork. (A child of `vfork` shares the page, as
/// it shares all memory.) On older kernels, under emulators that ignore all advice, and in portable mode, it
/// compares process ids.
pub struct ForkDetector {
    mark: Option<&'static AtomicU8>,
    pid: u32,
}

impl ForkDetector {
    /// Creates the detector for this process. Its page is never unmapped.
    #[expect(clippy::new_without_default, reason = "each detector takes a page for good")]
    pub fn new() -> Self {
        #[cfg(target_os = "linux")]
        let mark = if crate::is_portable() { None } else { wiped_page() };
        #[cfg(not(target_os = "linux"))]
        let mark: Option<&AtomicU8> = None;
        if let Some(mark) = mark {
            mark.store(1, Ordering::Relaxed);
        }
        Self { mark, pid: process_id() }
    }

    /// Reports whether this process is a forked child of the one that created the detector.
    #[inline]
    pub fn is_forked_child(&self) -> bool {
        match self.mark {
            Some(mark) => mark.load(Ordering::Relaxed) == 0,
            None => process_id() != self.pid,
        }
    }

    /// Clears the mark in a child of `fork`, in case the system accepted the advice and didn't follow it.
    pub fn note_fork(&self) {
        // An earlier fork handler may have called the module. Then this is already the child's own detector.
        if let Some(mark) = self.mark.filter(|_| process_id() != self.pid) {
            mark.store(0, Ordering::Relaxed);
        }
    }
}

/// Registers functions that run before each fork, and after it in the parent and in the child.
///
/// # Errors
///
/// Those of `pthread_atfork(3)`.
///
/// # Safety
///
/// The library is never unloaded, or has called one of the functions in [`crate::unload`].
pub unsafe fn register_handlers(before: Handler, in_parent: Handler, in_child: Handler) -> io::Result<()> {
    #[cfg(unix)]
    // SAFETY: by the contract, the functions stay loaded as long as they are registered.
    match unsafe { crate::unload::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) } {
        0 => {}
        error => return Err(io::Error::from_raw_os_error(error)),
    }
    let _ = (before, in_parent, in_child);
    Ok(())
}

/// A function for [`register_handlers`].
pub type Handler = extern "C" fn();

/// Asks the kernel for the id of this process. A C library may cache it, and `clone` doesn't clear such a cache.
fn process_id() -> u32 {
    #[cfg(target_os = "linux")]
    // SAFETY: this call has no arguments and no effect.
    return unsafe { libc::syscall(libc::SYS_getpid) } as u32;
    #[cfg(not(target_os = "linux"))]
    return std::process::id();
}

/// Maps a page that children see as zeros.
#[cfg(target_os = "linux")]
fn wiped_page() -> Option<&'static AtomicU8> {
    // The kernel rounds this up to a page.
    const LEN: usize = 1;
    const UNKNOWN_ADVICE: libc::c_int = -1;
    // SAFETY: asks for fresh memory; nothing that exists is touched.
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
    // SAFETY: the page was just mapped.
    let accepts = |advice| unsafe { libc::madvise(page, LEN, advice) } == 0;
    // Some emulators accept any advice and follow none.
    if accepts(UNKNOWN_ADVICE) || !accepts(libc::MADV_WIPEONFORK) {
        // SAFETY: the page was just mapped, and there are no references to it.
        unsafe { libc::munmap(page, LEN) };
        return None;
    }
    // SAFETY: the page is zeroed, readable, writable and never unmapped; every byte is an AtomicU8.
    Some(unsafe { &*page.cast::<AtomicU8>() })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    /// Runs `check` in a forked child and returns its result.
    fn in_child(check: impl FnOnce() -> bool) -> bool {
        // SAFETY: the child only reads memory and exits.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: exits at once, without the test harness's exit handlers.
            unsafe { libc::_exit(i32::from(!check())) };
        }
        let mut status = 0;
        // SAFETY: waits for the child that was created above.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 0
    }

    #[test]
    fn a_forked_child_is_detected() {
        let fork_detector = ForkDetector::new();
        assert!(!fork_detector.is_forked_child());
        assert!(in_child(|| fork_detector.is_forked_child()));
        let by_pid = ForkDetector { mark: None, pid: process_id() };
        assert!(!by_pid.is_forked_child());
        assert!(in_child(|| by_pid.is_forked_child()));
    }
}
