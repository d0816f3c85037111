//! Controls what happens when an application unloads the library that contains this code.
//!
//! The functions have an effect only with glibc. Windows has no fork handlers that could outlive the library,
//! and neither macOS nor musl unloads such a library.

#![allow(unsafe_code)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) use glibc::pthread_atfork;
#[cfg(all(unix, not(all(target_os = "linux", target_env = "gnu"))))]
pub(crate) use libc::pthread_atfork;

/// Keeps the library loaded until the process exits, even if the application calls `dlclose`.
pub fn prevent() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::prevent();
}

/// Registers a function that runs before the library is unloaded, but not when the process exits. Only the
/// first registration has an effect.
pub fn register_handler(handler: fn()) {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::register_handler(handler);
    // Avoid a warning on systems without glibc, where the handler is unused.
    let _ = handler;
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    use std::ffi::{CString, c_int, c_void};
    use std::ptr;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, Ordering};

    type ForkHandler = Option<unsafe extern "C" fn()>;

    // The Linux Standard Base specifies these symbols. Each exit or fork handler is registered with an
    // `owner`, an address that glibc calls a handle. `__cxa_finalize` runs and removes the exit handlers of
    // one owner, and removes its fork handlers. A library's destructor calls it with the library's own
    // handle.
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

    /// Replaces the C runtime's destructor, which Zig doesn't link. Without a destructor, the library's exit
    /// and fork handlers would stay registered after their code is unmapped.
    #[cfg(linked_by_zig)]
    #[used]
    #[unsafe(link_section = ".fini_array")]
    static DESTRUCTOR: extern "C" fn() = {
        extern "C" fn finalize() {
            // SAFETY: the library is being unloaded or the process is exiting, and `__cxa_finalize` runs and
            // removes only the handlers that were registered under the library's own handle.
            unsafe { __cxa_finalize(library_handle()) };
        }
        finalize
    };

    pub(super) fn prevent() {
        let path = crate::library::loaded_path().unwrap_or_default();
        let Ok(name) = CString::new(path.into_os_string().into_encoded_bytes()) else { return };

        // SAFETY: `name` is a C string. With `RTLD_NOLOAD`, `dlopen` runs no initializers, and only changes
        // the flags of a library that is already loaded.
        unsafe { libc::dlopen(name.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD | libc::RTLD_NODELETE) };
    }

    pub(super) fn register_handler(handler: fn()) {
        if HANDLER.set(handler).is_err() {
            return;
        }

        // glibc runs `run_unload_handler` both in `dlclose` and in `exit`, and `record_exit` distinguishes
        // the two. `exit` runs the functions in reverse order, so `record_exit` sets its flag first.
        // `dlclose` doesn't run `record_exit`, which isn't registered under the library's handle.
        // SAFETY: neither function stays registered after the library is unmapped. The C runtime removes
        // `run_unload_handler` during `dlclose`, and `run_unload_handler` removes `record_exit`.
        unsafe {
            __cxa_atexit(run_unload_handler, ptr::null_mut(), library_handle());
            __cxa_atexit(record_exit, ptr::null_mut(), record_exit_handle());
        }
    }

    /// Registers fork handlers that glibc removes when the library is unloaded.
    ///
    /// The C library's own `pthread_atfork` isn't enough. It passes the value of `__dso_handle` as the owner,
    /// and only GCC's startup files set that value.
    ///
    /// # Safety
    ///
    /// The handlers must be safe to call around a fork as long as this library is loaded.
    pub(crate) unsafe fn pthread_atfork(
        before: ForkHandler,
        parent: ForkHandler,
        child: ForkHandler,
    ) -> c_int {
        // SAFETY: the caller guarantees that the handlers can be called while this library is loaded, and
        // glibc removes them when it finalizes the library's handle.
        unsafe { __register_atfork(before, parent, child, library_handle()) }
    }

    extern "C" fn record_exit(_: *mut c_void) {
        IS_EXITING.store(true, Ordering::Relaxed);
    }

    extern "C" fn run_unload_handler(_: *mut c_void) {
        if let Some(handler) = HANDLER.get()
            && !IS_EXITING.load(Ordering::Relaxed)
        {
            handler();

            // Unregister `record_exit`, whose code is about to be unmapped.
            // SAFETY: only `record_exit` is registered under this handle, so no other handler runs or is
            // removed.
            unsafe { __cxa_finalize(record_exit_handle()) };
        }
    }

    /// Returns the handle under which glibc keeps the handlers that belong to this library.
    fn library_handle() -> *const c_void {
        (&raw const __dso_handle).cast()
    }

    /// Returns a unique address that serves as the handle for `record_exit`, so that `dlclose` doesn't run
    /// it.
    fn record_exit_handle() -> *const c_void {
        (&raw const IS_EXITING).cast()
    }
}
