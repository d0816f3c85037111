//! Puts failures into OpenSSL's error queue.

use std::ffi::{CString, c_char, c_int, c_ulong};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;
use std::sync::{Mutex, PoisonError};

use super::{Library, Opaque, functions};
use crate::error::{Error, Reason, Result};

/// `ERR_STRING_DATA`.
#[repr(C)]
struct ErrorText {
    code: c_ulong,
    text: *const c_char,
}

// SAFETY: the text is a constant.
unsafe impl Sync for ErrorText {}

functions! {
    struct Queue {
        fn ERR_get_next_error_library() -> c_int;
        fn ERR_load_strings(c_int, *mut ErrorText) -> c_int;
        fn ERR_pop_to_mark() -> c_int;
        fn ERR_set_mark() -> c_int;
    }
}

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

/// `ERR_set_error`.
type SetError = unsafe extern "C" fn(c_int, c_int, *const c_char, ...);
/// `ERR_add_error_data`.
type AddData = unsafe extern "C" fn(c_int, ...);

/// The functions that add an error. They have changed with OpenSSL 3.
enum Raise {
    Since3(Since3, SetError),
    Before3(Before3, AddData),
}

/// The error queue of a copy of OpenSSL.
pub(crate) struct Errors {
    library: Library,
    queue: Queue,
    raise: Raise,
    /// The number of this library in error codes.
    number: c_int,
    /// OpenSSL keeps pointers into this list.
    _texts: Vec<ErrorText>,
}

impl Errors {
    /// Returns the queue of a copy of OpenSSL. It registers this library once, since OpenSSL has few numbers
    /// for libraries.
    pub(crate) fn of(library: Library) -> Result<&'static Self> {
        static KNOWN: Mutex<Vec<&Errors>> = Mutex::new(Vec::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(errors) = known.iter().find(|errors| errors.library == library) {
            return Ok(errors);
        }
        let errors = Box::leak(Box::new(Self::register(library)?));
        known.push(errors);
        Ok(errors)
    }

    fn register(library: Library) -> Result<Self> {
        let queue = Queue::load(library)?;
        // SAFETY: the types declare the functions as OpenSSL's headers do.
        let raise = unsafe {
            match Since3::load(library) {
                Ok(new) => Raise::Since3(
                    new,
                    std::mem::transmute::<Opaque, SetError>(library.symbol("ERR_set_error\0")?),
                ),
                Err(_) => Raise::Before3(
                    Before3::load(library)?,
                    std::mem::transmute::<Opaque, AddData>(library.symbol("ERR_add_error_data\0")?),
                ),
            }
        };
        // SAFETY: the function takes no arguments, so it has no preconditions.
        let number = unsafe { (queue.ERR_get_next_error_library)() };
        // The place of the library's number in a code, as `ERR_PACK` has it.
        let shift = if matches!(raise, Raise::Since3(..)) { 23 } else { 24 };
        let name =
            ErrorText { code: c_ulong::from(number.unsigned_abs()) << shift, text: c"cloudhsm".as_ptr() };
        let reasons =
            Reason::TEXTS.map(|(reason, text)| ErrorText { code: reason as c_ulong, text: text.as_ptr() });
        let mut texts: Vec<_> =
            [name].into_iter().chain(reasons).chain([ErrorText { code: 0, text: ptr::null() }]).collect();
        // SAFETY: the list ends with code 0, and lives as long as the process.
        unsafe { (queue.ERR_load_strings)(number, texts.as_mut_ptr()) };
        Ok(Self { library, queue, raise, number, _texts: texts })
    }

    /// Runs the body of a function that OpenSSL calls. Reports a failure or a panic, and returns `failed` for
    /// it.
    pub(crate) fn guard<T>(&self, failed: T, body: impl FnOnce() -> Result<T>) -> T {
        let bug = |_| Err(Error::of_panic());
        catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(bug).unwrap_or_else(|error| {
            self.report(&error);
            failed
        })
    }

    /// Does what [`Self::guard`] does, for a function that returns 1 or 0.
    pub(crate) fn status(&self, body: impl FnOnce() -> Result<()>) -> c_int {
        self.guard(0, || body().map(|()| 1))
    }

    /// Removes the errors that `body` leaves in the queue. A server would take them for the reason of a later
    /// failure.
    pub(crate) fn quietly<T>(&self, body: impl FnOnce() -> T) -> T {
        // SAFETY: the function takes no arguments, so it has no preconditions.
        unsafe { (self.queue.ERR_set_mark)() };
        let result = body();
        // SAFETY: the function takes no arguments, so it has no preconditions.
        unsafe { (self.queue.ERR_pop_to_mark)() };
        result
    }

    fn report(&self, error: &Error) {
        error.log();
        let message = CString::new(error.message.replace('\0', " ")).unwrap_or_default();
        let reason = error.reason as c_int;
        // SAFETY: the arguments fit the format or the count, and OpenSSL copies the message.
        unsafe {
            match &self.raise {
                Raise::Since3(functions, set_error) => {
                    (functions.ERR_new)();
                    set_error(self.number, reason, c"%s".as_ptr(), message.as_ptr());
                }
                Raise::Before3(functions, add_data) => {
                    (functions.ERR_put_error)(self.number, 0, reason, c"".as_ptr(), 0);
                    add_data(1, message.as_ptr());
                }
            }
        }
    }
}
