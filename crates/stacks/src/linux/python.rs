//! Reads the frames of a Python thread, with functions of CPython's stable ABI.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::io::Write;
use std::ptr;
use std::sync::OnceLock;

use super::{MAX_FRAMES, function};

type Object = *mut c_void;

/// Parts of the file names of extension modules, and of the library with which they call C.
const BINDINGS: [&str; 3] = [".cpython-", ".abi3.", "libffi"];

macro_rules! api {
    ($($field:ident = $name:literal: fn($($argument:ty),*) $(-> $result:ty)?;)*) => {
        struct Api {
            $($field: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        impl Api {
            fn find() -> Option<Self> {
                // SAFETY: the types are those of CPython's headers.
                unsafe { Some(Self { $($field: function(libc::RTLD_DEFAULT, $name)?,)* }) }
            }
        }
    };
}

api! {
    is_initialized = c"Py_IsInitialized": fn() -> c_int;
    thread_state = c"PyGILState_GetThisThreadState": fn() -> *mut c_void;
    lock = c"PyGILState_Ensure": fn() -> c_int;
    unlock = c"PyGILState_Release": fn(c_int);
    fetch_error = c"PyErr_Fetch": fn(*mut Object, *mut Object, *mut Object);
    restore_error = c"PyErr_Restore": fn(Object, Object, Object);
    disable_gc = c"PyGC_Disable": fn() -> c_int;
    enable_gc = c"PyGC_Enable": fn() -> c_int;
    frame = c"PyEval_GetFrame": fn() -> Object;
    attribute = c"PyObject_GetAttrString": fn(Object, *const c_char) -> Object;
    line = c"PyFrame_GetLineNumber": fn(Object) -> c_int;
    utf8 = c"PyUnicode_AsUTF8AndSize": fn(Object, *mut isize) -> *const c_char;
    release = c"Py_DecRef": fn(Object);
}

static API: OnceLock<Option<Api>> = OnceLock::new();

/// Reports whether an earlier call has found an interpreter in the process.
pub(crate) fn is_loaded() -> bool {
    matches!(API.get(), Some(Some(_)))
}

/// Returns the lines for the thread's Python frames. `native` has those of its native frames.
pub(crate) fn frames<'a>(native: impl Iterator<Item = &'a str>) -> Option<Vec<u8>> {
    let api = API.get_or_init(Api::find).as_ref()?;
    // A C library in between may hold a lock for which the owner of the GIL waits.
    let mut files = native.filter_map(|line| line.rsplit('/').next());
    files
        .find(|file| !BINDINGS.iter().any(|part| file.contains(part)))
        .filter(|file| file.contains("python"))?;
    let mut lines = Vec::new();
    // SAFETY: the first two functions need no GIL, and show that this thread may take it. It holds the GIL
    // for the others, and releases each new reference once.
    unsafe {
        if (api.is_initialized)() == 0 || (api.thread_state)().is_null() {
            return None;
        }
        let gil = (api.lock)();
        let mut kind = ptr::null_mut();
        let mut error = ptr::null_mut();
        let mut traceback = ptr::null_mut();
        (api.fetch_error)(&raw mut kind, &raw mut error, &raw mut traceback);
        // A collection would run the application's finalizers in the middle of its call.
        let collects = (api.disable_gc)() != 0;
        let mut references = Vec::new();
        api.walk(&mut lines, &mut references);
        for object in references {
            (api.release)(object);
        }
        if collects {
            (api.enable_gc)();
        }
        (api.restore_error)(kind, error, traceback);
        (api.unlock)(gil);
    }
    Some(lines).filter(|lines| !lines.is_empty())
}

impl Api {
    /// Writes the frames, up to the first error. The outermost frame leads to `None`, which causes one.
    ///
    /// # Safety
    ///
    /// The thread holds the GIL.
    unsafe fn walk(&self, lines: &mut Vec<u8>, references: &mut Vec<Object>) -> Option<()> {
        // SAFETY: each object is checked for NULL, and lives until the caller releases `references`. Only
        // frames have the attribute `f_code` here.
        unsafe {
            let present = |object: Object| (!object.is_null()).then_some(object);
            let mut get = |object, name: &CStr| {
                present((self.attribute)(object, name.as_ptr())).inspect(|found| references.push(*found))
            };
            let text = |object| {
                let start = (self.utf8)(object, ptr::null_mut());
                (!start.is_null()).then(|| CStr::from_ptr(start).to_string_lossy())
            };
            let mut frame = present((self.frame)())?;
            for _ in 0..MAX_FRAMES {
                let code = get(frame, c"f_code")?;
                let name = text(get(code, c"co_name")?)?;
                let file = text(get(code, c"co_filename")?)?;
                writeln!(lines, "python\t{}\t{name}\t{file}", (self.line)(frame)).ok()?;
                frame = get(frame, c"f_back")?;
            }
        }
        Some(())
    }
}
