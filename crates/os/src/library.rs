//! Finds the file of the shared library that contains this code.

#![allow(unsafe_code)]

use std::path::PathBuf;

/// Returns the path by which the application loaded this library. The path isn't resolved, so it can be
/// relative or a symbolic link.
#[cfg(unix)]
pub fn loaded_path() -> Option<PathBuf> {
    loaded_path_and_base().map(|(path, _)| path.to_owned())
}

/// Returns the path by which the application loaded this library, and the address at which the library is
/// mapped.
#[cfg(unix)]
pub(crate) fn loaded_path_and_base() -> Option<(&'static std::path::Path, usize)> {
    let mut info = std::mem::MaybeUninit::<libc::Dl_info>::uninit();
    // SAFETY: `dladdr` doesn't dereference the address, and `info` is valid for the write of a `Dl_info`.
    if unsafe { libc::dladdr(loaded_path as *const libc::c_void, info.as_mut_ptr()) } == 0 {
        return None;
    }
    // SAFETY: `dladdr` has succeeded, so it has initialized `info`.
    let info = unsafe { info.assume_init() };
    if info.dli_fname.is_null() {
        return None;
    }

    // SAFETY: `dli_fname` is a C string that the dynamic loader keeps as long as this library is loaded.
    let name = unsafe { std::ffi::CStr::from_ptr(info.dli_fname) };
    let path = crate::application::path_from_bytes(name.to_bytes())?;
    Some((path, info.dli_fbase.addr()))
}

/// Returns the path from which the application loaded this library.
#[cfg(windows)]
pub fn loaded_path() -> Option<PathBuf> {
    use std::os::windows::ffi::OsStringExt;

    use windows_sys::Win32::System::LibraryLoader::{
        GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS, GET_MODULE_HANDLE_EX_FLAG_UNCHANGED_REFCOUNT,
        GetModuleFileNameW, GetModuleHandleExW,
    };

    /// The maximum length of a Windows path in UTF-16 code units, including the terminator.
    const MAX_PATH_LEN: u32 = 32_768;

    let flags = GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS | GET_MODULE_HANDLE_EX_FLAG_UNCHANGED_REFCOUNT;
    let mut module = std::ptr::null_mut();
    // SAFETY: with `GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS`, Windows treats the second argument as an address
    // inside a library, and doesn't dereference it. `module` is valid for the write of the handle.
    if unsafe { GetModuleHandleExW(flags, loaded_path as *const u16, &raw mut module) } == 0 {
        return None;
    }

    let mut path = vec![0; MAX_PATH_LEN as usize];
    // SAFETY: `path` has `MAX_PATH_LEN` elements, and `module` is valid because it's the library whose code
    // is running.
    let len = unsafe { GetModuleFileNameW(module, path.as_mut_ptr(), MAX_PATH_LEN) };
    // A length of 0 means failure, and the full length means that the path was truncated.
    if !(1..MAX_PATH_LEN).contains(&len) {
        return None;
    }
    Some(std::ffi::OsString::from_wide(&path[..len as usize]).into())
}

#[cfg(test)]
mod tests {
    #[test]
    fn loaded_path_of_a_test_is_its_program() {
        let program = std::env::current_exe().unwrap();
        assert_eq!(super::loaded_path().unwrap().file_name(), program.file_name());
    }
}
