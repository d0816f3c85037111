//! Records that a process exited with a nonzero exit code.
//!
//! If a script succeeds although one of its programs failed, `strongroom explore` uses this record to blame
//! the script instead of the program.

use std::ffi::{c_int, c_void};
use std::fs::File;
use std::{process, ptr};

use super::{DIRECTORY, find_function};
use crate::FAILED_PREFIX;

/// The type of glibc's `on_exit`. Unlike `atexit`, that function passes the exit code to its handler.
type OnExit = unsafe extern "C" fn(extern "C" fn(c_int, *mut c_void), *mut c_void) -> c_int;

/// Registers the exit handler, if the C library has `on_exit`.
pub(crate) fn install_handler() {
    // SAFETY: `RTLD_DEFAULT` is always a valid handle, and `OnExit` is the signature in on_exit(3).
    let Some(on_exit) = (unsafe { find_function::<OnExit>(libc::RTLD_DEFAULT, c"on_exit") }) else { return };

    // SAFETY: The handler ignores its argument, and stays valid because the caller of `set_up` keeps this
    // library loaded.
    unsafe { on_exit(handle_exit, ptr::null_mut()) };
}

extern "C" fn handle_exit(code: c_int, _: *mut c_void) {
    if code != 0
        && let Some(directory) = DIRECTORY.get()
    {
        // An error is ignored, because a missing file only makes a finding's location less precise.
        let _ = File::create_new(directory.join(format!("{FAILED_PREFIX}{}", process::id())));
    }
}
