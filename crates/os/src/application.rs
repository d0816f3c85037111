//! What a library needs from the process of an application, which may fork, close descriptors, or run setuid.

use std::io;
use std::path::Path;

/// Reports whether the process runs a program that is setuid or setgid, or has file capabilities. Such a
/// program must ignore the environment, which its caller controls.
#[allow(unsafe_code)]
pub fn is_privileged() -> bool {
    #[cfg(target_os = "linux")]
    // SAFETY: the function only reads the auxiliary vector, and returns 0 for an unknown entry.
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

/// Returns the name of this program. Forked children often take other names.
pub fn name() -> Option<String> {
    if crate::is_portable() {
        return Some(std::env::current_exe().ok()?.file_name()?.to_string_lossy().into_owned());
    }
    name_of("self").map(|name| String::from_utf8_lossy(&name).into_owned())
}

/// Returns the name that a process on Linux has chosen for itself, so it can have any bytes.
pub fn name_of(process: impl std::fmt::Display) -> Option<Vec<u8>> {
    let mut name = std::fs::read(format!("/proc/{process}/comm")).ok()?;
    name.pop_if(|last| *last == b'\n');
    Some(name)
}

/// Returns the seconds of a clock that never goes back, and that forked children share.
pub fn monotonic_seconds() -> u64 {
    #[cfg(unix)]
    return rustix::time::clock_gettime(rustix::time::ClockId::Monotonic).tv_sec.unsigned_abs();
    #[cfg(windows)]
    {
        static START: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        START.get_or_init(std::time::Instant::now).elapsed().as_secs()
    }
}

/// Writes to standard error without the lock of the standard library, which may stay locked after a fork.
///
/// # Errors
///
/// Those of `write(2)`.
pub fn write_to_standard_error(text: &str) -> io::Result<()> {
    #[cfg(unix)]
    return Ok(rustix::io::write(io::stderr(), text.as_bytes()).map(drop)?);
    #[cfg(windows)]
    return io::Write::write_all(&mut io::stderr(), text.as_bytes());
}

/// Reads a path from a C string. On Windows it must be UTF-8.
pub fn path_from_bytes(bytes: &[u8]) -> Option<&Path> {
    #[cfg(unix)]
    return Some(Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes)));
    #[cfg(windows)]
    return str::from_utf8(bytes).ok().map(Path::new);
}

/// Reads a number from an address that may be invalid. The kernel does that and returns an error instead of a
/// signal. Only Linux can.
#[allow(unsafe_code)]
pub fn read_if_readable(address: u64) -> Option<u64> {
    #[cfg(target_os = "linux")]
    {
        let mut number = 0u64;
        let len = size_of_val(&number);
        let local = libc::iovec { iov_base: (&raw mut number).cast(), iov_len: len };
        let remote = libc::iovec { iov_base: address as *mut libc::c_void, iov_len: len };
        // SAFETY: `number` has this length.
        let read =
            unsafe { libc::process_vm_readv(libc::getpid(), &raw const local, 1, &raw const remote, 1, 0) };
        (usize::try_from(read) == Ok(len)).then_some(number)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = address;
        None
    }
}
