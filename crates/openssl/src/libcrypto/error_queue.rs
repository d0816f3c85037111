//! Reports this library's errors through OpenSSL's error queue.

use std::ffi::{CString, c_char, c_int, c_ulong};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;
use std::sync::{Mutex, PoisonError};

use super::{Library, Opaque, functions};
use crate::error::{Error, Reason, Result};

/// OpenSSL's `ERR_STRING_DATA`: the string that belongs to an error code.
#[repr(C)]
struct ErrorString {
    code: c_ulong,
    text: *const c_char,
}

// SAFETY: `text` is null or points to a static C string, which is never modified.
unsafe impl Sync for ErrorString {}

functions! {
    struct Functions {
        fn ERR_get_next_error_library() -> c_int;
        fn ERR_load_strings(c_int, *mut ErrorString) -> c_int;
        fn ERR_pop_to_mark() -> c_int;
        fn ERR_set_mark() -> c_int;
    }
}

// OpenSSL 3 adds an error with `ERR_new` and `ERR_set_error`. Earlier versions use `ERR_put_error` and
// `ERR_add_error_data`.
functions! {
    struct Since3 {
        fn ERR_new();
    }
}

functions! {
    struct Before3 {
        fn ERR_put_error(c_int, c_int, c_int, *const c_char, c_int);
    }
}

/// The signature of `ERR_set_error`, which is variadic and therefore can't be declared with `functions!`.
type SetError = unsafe extern "C" fn(c_int, c_int, *const c_char, ...);
/// The signature of `ERR_add_error_data`, which is variadic too.
type AddData = unsafe extern "C" fn(c_int, ...);

/// The functions that add an error to the queue, depending on the version of OpenSSL.
enum RaiseFunctions {
    Since3(Since3, SetError),
    Before3(Before3, AddData),
}

/// The error queue of one copy of OpenSSL, with this library registered as a source of errors.
pub(crate) struct ErrorQueue {
    library: Library,
    functions: Functions,
    raise: RaiseFunctions,
    /// The number that identifies this library in OpenSSL's error codes.
    library_number: c_int,
    /// The registered strings. They must stay allocated, because OpenSSL keeps pointers into the list.
    _strings: Vec<ErrorString>,
}

impl ErrorQueue {
    /// Returns the queue of a copy of OpenSSL. This library is registered only once with each copy, because
    /// every registration uses up one of OpenSSL's few library numbers.
    pub(crate) fn for_library(library: Library) -> Result<&'static Self> {
        static QUEUES: Mutex<Vec<&ErrorQueue>> = Mutex::new(Vec::new());

        let mut queues = QUEUES.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = queues.iter().find(|queue| queue.library == library) {
            return Ok(queue);
        }

        let queue = Box::leak(Box::new(Self::register(library)?));
        queues.push(queue);
        Ok(queue)
    }

    /// Obtains a library number from OpenSSL, and registers the library's name and reason strings under it.
    fn register(library: Library) -> Result<Self> {
        let functions = Functions::load(library)?;
        let raise = RaiseFunctions::load(library)?;
        // SAFETY: `ERR_get_next_error_library` has no arguments and no preconditions.
        let library_number = unsafe { (functions.ERR_get_next_error_library)() };

        let library_code = c_ulong::from(library_number.unsigned_abs()) << raise.library_shift();
        let mut strings = vec![ErrorString { code: library_code, text: c"cloudhsm".as_ptr() }];
        for (reason, text) in Reason::STRINGS {
            strings.push(ErrorString { code: reason as c_ulong, text: text.as_ptr() });
        }
        strings.push(ErrorString { code: 0, text: ptr::null() });

        // SAFETY: the list ends with the code 0. OpenSSL keeps pointers into the list, which stay valid
        // because `for_library` leaks the queue that owns the list.
        unsafe { (functions.ERR_load_strings)(library_number, strings.as_mut_ptr()) };
        Ok(Self { library, functions, raise, library_number, _strings: strings })
    }

    /// Runs the body of a function that OpenSSL calls. If the body fails or panics, reports the error and
    /// returns `failed`.
    pub(crate) fn guard<T>(&self, failed: T, body: impl FnOnce() -> Result<T>) -> T {
        let error = match catch_unwind(AssertUnwindSafe(body)) {
            Ok(Ok(value)) => return value,
            Ok(Err(error)) => error,
            Err(_) => Error::from_panic(),
        };
        self.report(&error);
        failed
    }

    /// Like [`Self::guard`], for a function that returns 1 on success and 0 on failure.
    pub(crate) fn guard_status(&self, body: impl FnOnce() -> Result<()>) -> c_int {
        self.guard(0, || body().map(|()| 1))
    }

    /// Runs `body`, and removes the errors that it adds to the queue. A server would otherwise report those
    /// errors as the cause of a later failure.
    pub(crate) fn suppress<T>(&self, body: impl FnOnce() -> T) -> T {
        // SAFETY: `ERR_set_mark` has no arguments and no preconditions.
        unsafe { (self.functions.ERR_set_mark)() };
        let result = body();
        // SAFETY: `ERR_pop_to_mark` has no arguments and no preconditions.
        unsafe { (self.functions.ERR_pop_to_mark)() };
        result
    }

    /// Logs an error, and adds it to the calling thread's queue.
    fn report(&self, error: &Error) {
        error.log();

        let message = CString::new(error.message.replace('\0', " ")).unwrap_or_default();
        let reason = error.reason as c_int;
        // SAFETY: each variadic call gets exactly one C string, as its format `%s` or its count 1 declares.
        // OpenSSL copies the message before the call returns.
        unsafe {
            match &self.raise {
                RaiseFunctions::Since3(functions, set_error) => {
                    (functions.ERR_new)();
                    set_error(self.library_number, reason, c"%s".as_ptr(), message.as_ptr());
                }
                RaiseFunctions::Before3(functions, add_data) => {
                    // The function code, the source file and the line are left empty.
                    (functions.ERR_put_error)(self.library_number, 0, reason, c"".as_ptr(), 0);
                    add_data(1, message.as_ptr());
                }
            }
        }
    }
}

impl RaiseFunctions {
    fn load(library: Library) -> Result<Self> {
        if let Ok(functions) = Since3::load(library) {
            let address = library.symbol("ERR_set_error\0")?;
            // SAFETY: `address` is that of `ERR_set_error`, and `SetError` matches its prototype in `err.h`.
            let set_error = unsafe { std::mem::transmute::<Opaque, SetError>(address) };
            return Ok(Self::Since3(functions, set_error));
        }

        let functions = Before3::load(library)?;
        let address = library.symbol("ERR_add_error_data\0")?;
        // SAFETY: `address` is that of `ERR_add_error_data`, and `AddData` matches its prototype in `err.h`.
        let add_data = unsafe { std::mem::transmute::<Opaque, AddData>(address) };
        Ok(Self::Before3(functions, add_data))
    }

    /// Returns the bit position of the library number in an error code, as OpenSSL's `ERR_PACK` defines it.
    fn library_shift(&self) -> u32 {
        match self {
            Self::Since3(..) => 23,
            Self::Before3(..) => 24,
        }
    }
}
