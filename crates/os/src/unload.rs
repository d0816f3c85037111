//! What happens when an application unloads the library that contains this code.
//!
//! Only glibc needs this. Windows has no fork handlers, and neither macOS nor musl unloads such a library.

#![allow(unsafe_code)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) use glibc::pthread_atfork;
#[cfg(all(unix, not(all(target_os = "linux", target_env = "gnu"))))]
pub(crate) use libc::pthread_atfork;

/// Keeps the library loaded until the process ends.
pub fn prevent() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::prevent();
}

/// Calls a function before the library is unloaded, but not when the process exits. Only the first call
/// counts.
pub fn register_handler(handler: fn()) {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::register_handler(handler);
    let _ = handler;
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    use std::ffi::{CString, c_int, c_void};
    use std::ptr;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, Ordering};

    type ForkHandler = Option<unsafe extern "C" fn()>;

    // The Linux Standard Base specifies these.
    unsafe extern "C" {
        fn __register_atfork(
            before: ForkHandler,
            parent: ForkHandler,
            child: ForkHandler,
            owner: *const c_void,
        ) -> c_int;
        fn __cxa_atexit(
            handler: extern "C" fn(*mut c_void),
            argument: *mut c_void,
            owner: *const c_void,
        ) -> c_int;
        fn __cxa_finalize(owner: *const c_void);
        static __dso_handle: u8;
    }

    static HANDLER: OnceLock<fn()> = OnceLock::new();
    static IS_EXITING: AtomicBool = AtomicBool::new(false);

    /// The C runtime's destructor, which Zig doesn't link. Without it, handlers would outlive their code.
    #[cfg(linked_by_zig)]
    #[used]
    #[unsafe(link_section = ".fini_array")]
    static DESTRUCTOR: extern "C" fn() = {
        extern "C" fn finalize() {
            // SAFETY: this runs and removes the library's own handlers.
            unsafe { __cxa_finalize(library()) };
        }
        finalize
    };

    pub(super) fn prevent() {
        let path = crate::library::loaded_path().unwrap_or_default();
        let Ok(name) = CString::new(path.into_os_string().into_encoded_bytes()) else { return };

        // SAFETY: with `RTLD_NOLOAD`, this only changes the flags of a library that is loaded.
        unsafe { libc::dlopen(name.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD | libc::RTLD_NODELETE) };
    }

    pub(super) fn register_handler(handler: fn()) {
        // `exit` runs both functions, the later one first. `dlclose` only runs that of the library.
        if HANDLER.set(handler).is_ok() {
            // SAFETY: the C runtime removes the first before its code is unmapped, and that the other.
            unsafe {
                __cxa_atexit(end, ptr::null_mut(), library());
                __cxa_atexit(note_exit, ptr::null_mut(), owner_of_note());
            }
        }
    }

    /// Registers fork handlers that end with the library. The C library's function takes the value of
    /// `__dso_handle`, which only GCC's startup files set.
    pub(crate) unsafe fn pthread_atfork(
        before: ForkHandler,
        parent: ForkHandler,
        child: ForkHandler,
    ) -> c_int {
        // SAFETY: the caller guarantees the functions.
        unsafe { __register_atfork(before, parent, child, library()) }
    }

    extern "C" fn note_exit(_: *mut c_void) {
        IS_EXITING.store(true, Ordering::Relaxed);
    }

    extern "C" fn end(_: *mut c_void) {
        if let Some(handler) = HANDLER.get()
            && !IS_EXITING.load(Ordering::Relaxed)
        {
            handler();
            // SAFETY: this only runs and removes `note_exit`.
            unsafe { __cxa_finalize(owner_of_note()) };
        }
    }

    fn library() -> *const c_void {
        (&raw const __dso_handle).cast()
    }

    fn owner_of_note() -> *const c_void {
        (&raw const IS_EXITING).cast()
    }
}
