//! Reads the frames of a Java thread through the JVM Tool Interface (JVMTI).
//!
//! Unlike creating a `Throwable`, JVMTI allocates nothing on the Java heap. That matters because the caller
//! may be in a JNI critical region, where such allocations are forbidden.

use std::ffi::{CStr, c_char, c_void};
use std::io::Write;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use super::{MAX_FRAMES, find_function};

/// A `JavaVM *`, `JNIEnv *` or `jvmtiEnv *`: a pointer to a pointer to a table of functions.
type Interface = *const *const *const c_void;
/// A `jthread`, `jmethodID` or `jclass`.
type Handle = *mut c_void;
/// An output parameter through which JVMTI returns a newly allocated string.
type StringOut = *mut *mut c_char;

const JNI_VERSION_1_2: i32 = 0x0001_0002;
const JVMTI_VERSION_1_2: i32 = 0x3001_0200;
/// A `jvmtiCapabilities` with the bits `can_get_source_file_name` and `can_get_line_numbers`.
const CAPABILITIES: [u32; 4] = [1 << 11 | 1 << 12, 0, 0, 0];

// The positions of functions in their tables, counted from 1 as in the JVMTI specification. `GET_ENV` is in
// the table of `JavaVM`, and the others are in the table of `jvmtiEnv`.
const GET_ENV: usize = 7;
const GET_STACK_TRACE: usize = 104;
const DEALLOCATE: usize = 47;
const GET_CLASS_SIGNATURE: usize = 48;
const GET_SOURCE_FILE_NAME: usize = 50;
const GET_METHOD_NAME: usize = 64;
const GET_METHOD_DECLARING_CLASS: usize = 65;
const GET_LINE_NUMBER_TABLE: usize = 70;
const ADD_CAPABILITIES: usize = 142;
/// The index of `DeleteLocalRef` in the table of `JNIEnv`, counted from 0 as in the JNI specification.
const DELETE_LOCAL_REF_INDEX: usize = 23;

/// `jvmtiFrameInfo` of `jvmti.h`.
#[derive(Clone, Copy)]
#[repr(C)]
struct FrameInfo {
    method: Handle,
    /// The index of the bytecode instruction that the frame is executing.
    location: i64,
}

/// `jvmtiLineNumberEntry` of `jvmti.h`.
#[repr(C)]
struct LineNumberEntry {
    start_location: i64,
    line: i32,
}

/// Calls the function at a position in an interface's table. Each argument is written as `value => C type`.
/// Evaluates to `Some(())` on success, and to `None` if the function returns an error code.
macro_rules! call {
    ($interface:expr, $position:expr, $($argument:expr => $type:ty),*) => {{
        type Function = unsafe extern "C" fn(Interface, $($type),*) -> i32;
        let function = *(*$interface).add($position - 1).cast::<Function>();
        (function($interface, $($argument),*) == 0).then_some(())
    }};
}

/// Reports whether the process has loaded a JVM.
pub(crate) fn is_loaded() -> bool {
    !jvm_library().is_null()
}

/// Returns a handle for the JVM's library, or null if the process hasn't loaded it.
fn jvm_library() -> *mut c_void {
    // SAFETY: The name is NUL-terminated. `RTLD_NOLOAD` never loads a library, so no initializers run.
    unsafe { libc::dlopen(c"libjvm.so".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) }
}

/// Returns the current thread's Java frames as lines for a stack file, or `None` if it has no Java frames.
pub(crate) fn frames() -> Option<Vec<u8>> {
    let [vm, jvmti] = interfaces()?;
    let mut frames = [FrameInfo { method: null_mut(), location: 0 }; MAX_FRAMES];
    let mut count = 0;
    let mut jni = null();

    // SAFETY: A `JavaVM` and a JVMTI environment are valid on all threads, the argument types are those of
    // `jvmti.h` and `jni.h`, and `frames` has capacity for the `MAX_FRAMES` entries that are requested.
    unsafe {
        let current_thread = null_mut();
        let start_depth = 0;
        call!(jvmti, GET_STACK_TRACE, current_thread => Handle, start_depth => i32, MAX_FRAMES as i32 => i32,
            frames.as_mut_ptr() => *mut FrameInfo, &raw mut count => *mut i32)?;
        call!(vm, GET_ENV, &raw mut jni => *mut Interface, JNI_VERSION_1_2 => i32)?;
    }

    let mut lines = Vec::new();
    for frame in frames.iter().take(count as usize) {
        // SAFETY: `jvmti` has just returned the frame for this thread, and `jni` is this thread's
        // environment. The class reference is deleted only after its last use.
        unsafe {
            let Some(class) = declaring_class(jvmti, frame.method) else { continue };
            // A frame that can't be described is skipped.
            let _ = write_frame(jvmti, *frame, class, &mut lines);
            // Release the reference now, or references would pile up. The JVM only releases them when the
            // native method returns, and one native method can make any number of PKCS#11 calls.
            delete_local_ref(jni, class);
        }
    }
    if lines.is_empty() { None } else { Some(lines) }
}

/// Returns the `JavaVM` and a JVMTI environment. The lookup happens only once in a process.
fn interfaces() -> Option<[Interface; 2]> {
    // The pointers are stored as integers, because raw pointers aren't `Sync`.
    static ADDRESSES: OnceLock<Option<[usize; 2]>> = OnceLock::new();

    let addresses = (*ADDRESSES.get_or_init(|| Some(connect()?.map(|interface| interface as usize))))?;
    Some(addresses.map(|address| address as Interface))
}

/// Finds the running JVM, and creates a JVMTI environment that can read file names and line numbers.
fn connect() -> Option<[Interface; 2]> {
    type GetCreatedJavaVms = unsafe extern "C" fn(*mut Interface, i32, *mut i32) -> i32;

    let library = jvm_library();
    if library.is_null() {
        return None;
    }

    let mut vm = null();
    let mut jvmti = null();
    let mut vm_count = 0;
    // SAFETY: `library` is a valid handle, and the signatures are those of `jni.h` and `jvmti.h`. `vm` and
    // `jvmti` are only dereferenced after the call that sets them has succeeded.
    unsafe {
        let get_created_vms = find_function::<GetCreatedJavaVms>(library, c"JNI_GetCreatedJavaVMs")?;
        if get_created_vms(&raw mut vm, 1, &raw mut vm_count) != 0 || vm_count <= 0 {
            return None;
        }

        call!(vm, GET_ENV, &raw mut jvmti => *mut Interface, JVMTI_VERSION_1_2 => i32)?;
        call!(jvmti, ADD_CAPABILITIES, &CAPABILITIES => &[u32; 4])?;
    }
    Some([vm, jvmti])
}

/// Returns a new local reference to the class that declares a method.
///
/// # Safety
///
/// `jvmti` must be a valid environment, and `method` must be on the current thread's stack.
unsafe fn declaring_class(jvmti: Interface, method: Handle) -> Option<Handle> {
    let mut class = null_mut();
    // SAFETY: The caller passes a valid environment and method, and the argument types are those of
    // `jvmti.h`.
    unsafe { call!(jvmti, GET_METHOD_DECLARING_CLASS, method => Handle, &raw mut class => *mut Handle)? };
    Some(class)
}

/// Releases a JNI local reference.
///
/// # Safety
///
/// `jni` must be the current thread's `JNIEnv`, and `reference` must be a local reference that isn't used
/// again.
unsafe fn delete_local_ref(jni: Interface, reference: Handle) {
    type DeleteLocalRef = unsafe extern "C" fn(Interface, Handle);

    // SAFETY: The caller passes a valid environment and reference, and the index and the signature are those
    // of `jni.h`.
    unsafe {
        let delete = *(*jni).add(DELETE_LOCAL_REF_INDEX).cast::<DeleteLocalRef>();
        delete(jni, reference);
    }
}

/// Writes the line for a frame. Returns `None` if the frame is skipped.
///
/// # Safety
///
/// `jvmti` must have just returned `frame` for the current thread, and `class` as the class of its method.
unsafe fn write_frame(jvmti: Interface, frame: FrameInfo, class: Handle, lines: &mut Vec<u8>) -> Option<()> {
    // JVMTI accepts null for an optional output.
    let unused: StringOut = null_mut();

    // SAFETY: The caller passes a valid environment, frame and class, and the argument types are those of
    // `jvmti.h`. On success, each of these JVMTI functions stores a newly allocated string in `out`.
    unsafe {
        let signature = take_string(
            jvmti,
            &|out| call!(jvmti, GET_CLASS_SIGNATURE, class => Handle, out => StringOut, unused => StringOut),
        )?;
        // A class's signature has the form `Ljava/lang/String;`.
        let class_name = signature.strip_prefix('L')?.strip_suffix(';')?;
        // Skip the hidden class of a lambda, which is recognized by the dot in its name. An address follows
        // the dot, so the name differs between runs.
        if class_name.contains('.') {
            return None;
        }

        let method = take_string(jvmti, &|out| {
            call!(jvmti, GET_METHOD_NAME, frame.method => Handle, out => StringOut, unused => StringOut,
                unused => StringOut)
        })?;
        let file =
            take_string(jvmti, &|out| call!(jvmti, GET_SOURCE_FILE_NAME, class => Handle, out => StringOut));
        let line = line_number(jvmti, frame)?;

        let class_name = class_name.replace('/', ".");
        writeln!(lines, "java\t{line}\t{class_name}.{method}\t{}", file.unwrap_or_default()).ok()
    }
}

/// Copies and frees the string that `get` returns through its output parameter.
///
/// # Safety
///
/// `jvmti` must be a valid environment. If `get` succeeds, it must have stored a NUL-terminated string that
/// `jvmti` allocated.
unsafe fn take_string(jvmti: Interface, get: &dyn Fn(StringOut) -> Option<()>) -> Option<String> {
    let mut pointer = null_mut();
    get(&raw mut pointer)?;

    // SAFETY: `get` succeeded, so the caller guarantees that `pointer` is a string that `jvmti` allocated.
    // The string is copied before it's freed.
    unsafe {
        let string = CStr::from_ptr(pointer).to_string_lossy().into_owned();
        call!(jvmti, DEALLOCATE, pointer => *mut c_char)?;
        Some(string)
    }
}

/// Returns the source line that a frame is executing, or 0 if its method has no line information.
///
/// # Safety
///
/// `jvmti` must have just returned `frame` for the current thread.
unsafe fn line_number(jvmti: Interface, frame: FrameInfo) -> Option<i32> {
    let mut count = 0;
    let mut table = null_mut();

    // SAFETY: The caller passes a valid environment and frame, and the argument types are those of `jvmti.h`.
    // After a successful call, `table` has `count` entries, which are read before the table is freed.
    unsafe {
        let result = call!(jvmti, GET_LINE_NUMBER_TABLE, frame.method => Handle, &raw mut count => *mut i32,
            &raw mut table => *mut *mut LineNumberEntry);
        if result.is_none() || table.is_null() {
            return Some(0);
        }

        let line = std::slice::from_raw_parts(table, count as usize)
            .iter()
            .filter(|entry| entry.start_location <= frame.location)
            .max_by_key(|entry| entry.start_location)
            .map_or(0, |entry| entry.line);
        call!(jvmti, DEALLOCATE, table => *mut LineNumberEntry)?;
        Some(line)
    }
}
