//! Reads the frames of a Python thread through CPython's stable ABI.
//!
//! The functions are looked up at run time, because most applications don't contain an interpreter.

use std::borrow::Cow;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::io::Write;
use std::ptr;
use std::sync::OnceLock;

use super::{MAX_FRAMES, find_function};

/// A `PyObject *`.
type Object = *mut c_void;

/// Fragments of the file names of *bindings*: Python extension modules, and the library through which they
/// call C.
const BINDINGS: [&str; 3] = [".cpython-", ".abi3.", "libffi"];

/// Defines the struct `Api`, which has a pointer to each of the listed CPython functions.
macro_rules! api {
    ($($field:ident = $name:literal: fn($($argument:ty),*) $(-> $result:ty)?;)*) => {
        struct Api {
            $($field: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        impl Api {
            /// Returns `None` if any of the functions is missing from the process.
            fn find() -> Option<Self> {
                // SAFETY: `RTLD_DEFAULT` is always a valid handle, and the macro's invocation gives each
                // function the signature from CPython's headers.
                unsafe { Some(Self { $($field: find_function(libc::RTLD_DEFAULT, $name)?,)* }) }
            }
        }
    };
}

api! {
    is_initialized = c"Py_IsInitialized": fn() -> c_int;
    thread_state = c"PyGILState_GetThisThreadState": fn() -> *mut c_void;
    acquire_gil = c"PyGILState_Ensure": fn() -> c_int;
    release_gil = c"PyGILState_Release": fn(c_int);
    fetch_error = c"PyErr_Fetch": fn(*mut Object, *mut Object, *mut Object);
    restore_error = c"PyErr_Restore": fn(Object, Object, Object);
    disable_gc = c"PyGC_Disable": fn() -> c_int;
    enable_gc = c"PyGC_Enable": fn() -> c_int;
    current_frame = c"PyEval_GetFrame": fn() -> Object;
    get_attribute = c"PyObject_GetAttrString": fn(Object, *const c_char) -> Object;
    line_number = c"PyFrame_GetLineNumber": fn(Object) -> c_int;
    as_utf8 = c"PyUnicode_AsUTF8AndSize": fn(Object, *mut isize) -> *const c_char;
    decref = c"Py_DecRef": fn(Object);
}

static API: OnceLock<Option<Api>> = OnceLock::new();

/// Reports whether an earlier call of [`frames`] found an interpreter. This function does no lookup itself,
/// so it's safe in a signal handler.
pub(crate) fn is_loaded() -> bool {
    matches!(API.get(), Some(Some(_)))
}

/// Returns the current thread's Python frames as lines for a stack file, or `None` if Python code didn't make
/// this call. `native_frames` has the lines for the thread's native frames.
pub(crate) fn frames<'a>(native_frames: impl Iterator<Item = &'a str>) -> Option<Vec<u8>> {
    let api = API.get_or_init(Api::find).as_ref()?;

    // Give up unless only bindings lie between the interpreter and this call. Any other C library might hold
    // a lock that the owner of the GIL is waiting for, so taking the GIL could deadlock.
    let mut binaries = native_frames.filter_map(|line| line.rsplit('/').next());
    let caller = binaries.find(|binary| !BINDINGS.iter().any(|fragment| binary.contains(fragment)))?;
    if !caller.contains("python") {
        return None;
    }

    // SAFETY: CPython allows both functions to be called without the GIL.
    let is_python_thread = unsafe { (api.is_initialized)() != 0 && !(api.thread_state)().is_null() };
    if !is_python_thread {
        return None;
    }

    // SAFETY: The interpreter is initialized and knows this thread, so the thread may take the GIL. It holds
    // the GIL for the whole call of `read_frames`.
    let lines = unsafe {
        let gil = (api.acquire_gil)();
        let lines = api.read_frames();
        (api.release_gil)(gil);
        lines
    };
    if lines.is_empty() { None } else { Some(lines) }
}

impl Api {
    /// Returns the lines for the current thread's frames, and leaves the interpreter's state as it was.
    ///
    /// # Safety
    ///
    /// The current thread must hold the GIL.
    unsafe fn read_frames(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        let mut references = Vec::new();
        let mut error_type = ptr::null_mut();
        let mut error_value = ptr::null_mut();
        let mut traceback = ptr::null_mut();

        // SAFETY: The caller holds the GIL. Each entry of `references` is a new reference, and is released
        // exactly once. `restore_error` takes back ownership of the three objects from `fetch_error`.
        unsafe {
            // Set aside any pending exception of the application, because the walk ends by raising its own.
            (self.fetch_error)(&raw mut error_type, &raw mut error_value, &raw mut traceback);
            // Disable garbage collection, which would run the application's finalizers in the middle of its
            // call.
            let was_gc_enabled = (self.disable_gc)() != 0;

            self.write_frames(&mut lines, &mut references);
            for object in references {
                (self.decref)(object);
            }

            if was_gc_enabled {
                (self.enable_gc)();
            }
            (self.restore_error)(error_type, error_value, traceback);
        }
        lines
    }

    /// Writes one line for each frame, until an attribute lookup fails. That is also the normal end of the
    /// walk, because the outermost frame's `f_back` is Python's `None`, which has no `f_code`.
    ///
    /// # Safety
    ///
    /// The current thread must hold the GIL.
    unsafe fn write_frames(&self, lines: &mut Vec<u8>, references: &mut Vec<Object>) -> Option<()> {
        // SAFETY: The caller holds the GIL. Every object is checked for null, and `references` keeps it
        // alive. `line_number` only receives real frames, because the lookup of `f_code` has succeeded by
        // then.
        unsafe {
            let mut frame = (self.current_frame)();
            if frame.is_null() {
                return None;
            }

            for _ in 0..MAX_FRAMES {
                let code = self.attribute(frame, c"f_code", references)?;
                let function = self.string(self.attribute(code, c"co_name", references)?)?;
                let file = self.string(self.attribute(code, c"co_filename", references)?)?;
                writeln!(lines, "python\t{}\t{function}\t{file}", (self.line_number)(frame)).ok()?;

                frame = self.attribute(frame, c"f_back", references)?;
            }
        }
        Some(())
    }

    /// Returns an attribute of an object, and adds the new reference to `references` for the caller to
    /// release.
    ///
    /// # Safety
    ///
    /// The current thread must hold the GIL, and `object` must be a live object.
    unsafe fn attribute(&self, object: Object, name: &CStr, references: &mut Vec<Object>) -> Option<Object> {
        // SAFETY: The caller holds the GIL and passes a live object, and a `CStr` is NUL-terminated.
        let value = unsafe { (self.get_attribute)(object, name.as_ptr()) };
        if value.is_null() {
            return None;
        }

        references.push(value);
        Some(value)
    }

    /// Returns the content of a Python string, or `None` if the object isn't a string.
    ///
    /// # Safety
    ///
    /// The current thread must hold the GIL, and `object` must stay alive for the lifetime `'a`.
    unsafe fn string<'a>(&self, object: Object) -> Option<Cow<'a, str>> {
        // SAFETY: The caller holds the GIL and passes a live object. CPython accepts null for the size.
        let utf8 = unsafe { (self.as_utf8)(object, ptr::null_mut()) };
        if utf8.is_null() {
            return None;
        }

        // SAFETY: CPython returns a NUL-terminated buffer that lives as long as the object, which the caller
        // keeps alive.
        Some(unsafe { CStr::from_ptr(utf8) }.to_string_lossy())
    }
}
