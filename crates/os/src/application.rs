//! Helpers for a library that runs inside an application's process. The application may fork, close
//! descriptors, or run setuid, so the library can't rely on everything in the standard library.

use std::io;
use std::path::Path;

/// Returns whether the process runs a program that is setuid or setgid, or has file capabilities. Such a
/// program must ignore its environment variables, because a less privileged caller controls them.
#[allow(unsafe_code)]
pub fn is_privileged() -> bool {
    #[cfg(target_os = "linux")]
    // SAFETY: `getauxval` has no preconditions. It only reads the auxiliary vector, and returns 0 for an
    // unknown entry.
    if unsafe { libc::getauxval(libc::AT_SECURE) } != 0 {
        return true;
    }

    #[cfg(unix)]
    {
        use rustix::process::{getegid, geteuid, getgid, getuid};
        getuid() != geteuid() || getgid() != getegid()
    }
    #[cfg(windows)]
    false
}

/// Returns the current name of this process. A forked child often renames itself, so don't cache the result.
pub fn name() -> Option<String> {
    if crate::is_portable() {
        return Some(std::env::current_exe().ok()?.file_name()?.to_string_lossy().into_owned());
    }
    name_of("self").map(|name| String::from_utf8_lossy(&name).into_owned())
}

/// Returns the name of a Linux process, given its ID or `self`. A process can choose its own name, so the
/// bytes aren't necessarily UTF-8.
pub fn name_of(process: impl std::fmt::Display) -> Option<Vec<u8>> {
    let mut name = std::fs::read(format!("/proc/{process}/comm")).ok()?;
    name.pop_if(|last| *last == b'\n');
    Some(name)
}

/// Returns the time in seconds on a monotonic clock. The values of a process and of its forked children are
/// comparable.
pub fn monotonic_seconds() -> u64 {
    #[cfg(unix)]
    return rustix::time::clock_gettime(rustix::time::ClockId::Monotonic).tv_sec.unsigned_abs();
    #[cfg(windows)]
    {
        static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        START.get_or_init(std::time::Instant::now).elapsed().as_secs()
    }
}

/// Writes to standard error. On Unix this makes a single `write(2)` and bypasses the standard library's lock,
/// which a forked child may have inherited in the locked state.
///
/// # Errors
///
/// Returns the errors of `write(2)`.
pub fn write_to_standard_error(text: &str) -> io::Result<()> {
    #[cfg(unix)]
    return Ok(rustix::io::write(io::stderr(), text.as_bytes()).map(drop)?);
    #[cfg(windows)]
    return io::Write::write_all(&mut io::stderr(), text.as_bytes());
}

/// Converts the bytes of a C string to a path. Returns `None` on Windows if the bytes aren't UTF-8.
pub fn path_from_bytes(bytes: &[u8]) -> Option<&Path> {
    #[cfg(unix)]
    return Some(Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes)));
    #[cfg(windows)]
    return str::from_utf8(bytes).ok().map(Path::new);
}

/// Reads a `u64` from an address that may be invalid. The kernel does the reading, so an invalid address
/// yields `None` instead of a segmentation fault. Always returns `None` on systems other than Linux.
#[allow(unsafe_code)]
pub fn read_if_readable(address: u64) -> Option<u64> {
    #[cfg(target_os = "linux")]
    {
        let mut number = 0u64;
        let len = size_of_val(&number);
        let local = libc::iovec { iov_base: (&raw mut number).cast(), iov_len: len };
        let remote = libc::iovec { iov_base: address as *mut libc::c_void, iov_len: len };

        // SAFETY: the kernel writes at most `len` bytes through `local`, which points to the `len` bytes of
        // `number`. The kernel validates the address in `remote` itself.
        let read_len =
            unsafe { libc::process_vm_readv(libc::getpid(), &raw const local, 1, &raw const remote, 1, 0) };
        if usize::try_from(read_len) == Ok(len) { Some(number) } else { None }
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = address;
        None
    }
}
