//! What all calls of Windows have in common.

use std::io;

/// Turns the `BOOL` of a call into a result. Nothing else may have called the system since.
pub(crate) fn check(succeeded: i32) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
