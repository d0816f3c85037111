//! Error handling for Win32 calls.

use std::io;

/// Converts a Win32 function's `BOOL` to a `Result`. Call this before any other system call, which could
/// overwrite the thread's last error.
pub(crate) fn check(succeeded: i32) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
