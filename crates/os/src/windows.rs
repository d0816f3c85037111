//! Error handling for Win32 calls.

use std::io;

/// Converts the `BOOL` that a Win32 function returned to a result. Call this before any other system call,
/// which could overwrite the thread's last error.
pub(crate) fn check(succeeded: i32) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
