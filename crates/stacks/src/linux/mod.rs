//! Saves stacks on Linux.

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

/// The most frames of a stack.
const MAX_FRAMES: usize = 48;

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// Saves stacks in a folder from now on, and installs handlers for fatal signals. The library that calls
/// this must stay loaded.
pub fn set_up(folder: PathBuf) {
    if FOLDER.set(folder).is_ok() {
        native::set_up();
        crash::install_handlers();
        exit::install_handler();
    }
}

/// Saves the stack of this thread, and returns the name of its file. Returns `None` before [`set_up`].
pub fn save() -> Option<String> {
    let folder = FOLDER.get()?;
    let lines = java::frames().unwrap_or_else(|| {
        let mut lines = Vec::new();
        native::write_frames(&mut lines);
        let script = python::frames(String::from_utf8_lossy(&lines).lines());
        script.unwrap_or(lines)
    });
    let name = format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(&lines));
    // Most calls come from a place that has its file already.
    if let Ok(mut file) = File::create_new(folder.join(&name)) {
        file.set_permissions(Permissions::from_mode(0o644)).and_then(|()| file.write_all(&lines)).ok()?;
    }
    Some(name)
}

/// Looks a function up in a library, or with `RTLD_DEFAULT` in the whole process.
///
/// # Safety
///
/// `library` is a handle for `dlsym`, and `F` is the type of a pointer to that function.
unsafe fn function<F: Copy>(library: *mut c_void, name: &CStr) -> Option<F> {
    // SAFETY: the handle and the type are right by the contract, and the name ends with NUL.
    unsafe {
        let address = libc::dlsym(library, name.as_ptr());
        (!address.is_null()).then(|| std::mem::transmute_copy(&address))
    }
}
