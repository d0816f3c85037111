//! Notes that a process has reported its failure. If its script succeeds anyway, the script has the mistake.

use std::ffi::{c_int, c_void};
use std::fs::File;
use std::{process, ptr};

use super::{FOLDER, function};
use crate::FAILED_PREFIX;

/// `on_exit` of glibc. Unlike `atexit`, it passes the exit code.
type OnExit = unsafe extern "C" fn(extern "C" fn(c_int, *mut c_void), *mut c_void) -> c_int;

pub(crate) fn install_handler() {
    // SAFETY: the type is that of on_exit(3), and the handler's library stays loaded.
    unsafe {
        if let Some(on_exit) = function::<OnExit>(libc::RTLD_DEFAULT, c"on_exit") {
            on_exit(handle, ptr::null_mut());
        }
    }
}

extern "C" fn handle(code: c_int, _: *mut c_void) {
    if let Some(folder) = FOLDER.get().filter(|_| code != 0) {
        // Without the file, the finding only has a less exact place.
        let _ = File::create_new(folder.join(format!("{FAILED_PREFIX}{}", process::id())));
    }
}
