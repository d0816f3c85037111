//! The Linux implementation of saving stacks.
//!
//! `native.rs`, `python.rs` and `java.rs` each read one kind of stack. `crash.rs` and `exit.rs` record how a
//! process ends, and `breakpoint.rs` stops a debugger.

mod breakpoint;
mod crash;
mod exit;
mod java;
mod native;
mod python;

use std::ffi::{CStr, c_void};
use std::fs::{File, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::OnceLock;

pub use breakpoint::{take_breakpoint, trap};

/// The maximum number of frames that are saved from a stack.
const MAX_FRAMES: usize = 48;

/// The directory for the stack files. It's unset unless the process runs under `explore`.
static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Starts saving stacks to a directory, and installs handlers for fatal signals and for the process's exit.
/// The handlers can't be removed, so the caller must keep its library from being unloaded.
pub fn set_up(directory: PathBuf) {
    if DIRECTORY.set(directory).is_ok() {
        native::set_up();
        crash::install_handlers();
        exit::install_handler();
    }
}

/// Saves the current thread's stack, and returns the name of its file. Returns `None` before [`set_up`].
pub fn save() -> Option<String> {
    let directory = DIRECTORY.get()?;

    // Java and Python frames are preferred, because the native frames would only show the runtime.
    let lines = java::frames().unwrap_or_else(|| {
        let mut native_lines = Vec::new();
        native::write_frames(&mut native_lines);
        let python_lines = python::frames(String::from_utf8_lossy(&native_lines).lines());
        python_lines.unwrap_or(native_lines)
    });

    // Name the file after a hash of its content. Most calls repeat an earlier stack, so the file already
    // exists and isn't written again.
    let name = format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(&lines));
    if let Ok(mut file) = File::create_new(directory.join(&name)) {
        // Override the umask, because `explore` may run as a different user than this process.
        file.set_permissions(Permissions::from_mode(0o644)).ok()?;
        file.write_all(&lines).ok()?;
    }
    Some(name)
}

/// Looks up a function in a library, or with `RTLD_DEFAULT` in the whole process.
///
/// # Safety
///
/// `library` must be a valid handle for `dlsym`, and `F` must be a function pointer type that matches the
/// function's signature.
unsafe fn find_function<F: Copy>(library: *mut c_void, name: &CStr) -> Option<F> {
    // SAFETY: The caller guarantees that `library` is a valid handle, and a `CStr` is NUL-terminated.
    let address = unsafe { libc::dlsym(library, name.as_ptr()) };
    if address.is_null() {
        return None;
    }

    // SAFETY: The address isn't null, and the caller guarantees that `F` is the function's pointer type.
    Some(unsafe { std::mem::transmute_copy(&address) })
}
