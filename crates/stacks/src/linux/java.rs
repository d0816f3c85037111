//! Reads the frames of a Java thread with JVMTI. Unlike a `Throwable`, that allocates nothing on Java's heap,
//! which a caller in a critical region of JNI must not do.

use std::ffi::{CStr, c_char, c_void};
use std::io::Write;
use std::ptr::null_mut;
use std::sync::OnceLock;

use super::{MAX_FRAMES, function};

/// A `JavaVM *`, `JNIEnv *` or `jvmtiEnv *`: a pointer to a pointer to a table of functions.
type Interface = *const *const *const c_void;
/// A thread, method or class.
type Handle = *mut c_void;

const JNI_VERSION_1_2: i32 = 0x0001_0002;
const JVMTI_VERSION_1_2: i32 = 0x3001_0200;
/// The bits `can_get_source_file_name` and `can_get_line_numbers` of `jvmtiCapabilities`.
const CAPABILITIES: [u32; 4] = [1 << 11 | 1 << 12, 0, 0, 0];

// The positions of the functions in their tables, from 1, as the JVMTI specification numbers them.
const GET_ENV: usize = 7;
const GET_STACK_TRACE: usize = 104;
const DEALLOCATE: usize = 47;
const GET_CLASS_SIGNATURE: usize = 48;
const GET_SOURCE_FILE_NAME: usize = 50;
const GET_METHOD_NAME: usize = 64;
const GET_METHOD_DECLARING_CLASS: usize = 65;
const GET_LINE_NUMBER_TABLE: usize = 70;
const ADD_CAPABILITIES: usize = 142;
/// In the table of JNI, whose specification counts from 0.
const DELETE_LOCAL_REF: usize = 23 + 1;

/// `jvmtiFrameInfo`.
#[derive(Clone, Copy)]
#[repr(C)]
struct FrameInfo {
    method: Handle,
    location: i64,
}

/// `jvmtiLineNumberEntry`.
#[repr(C)]
struct LineNumberEntry {
    start: i64,
    line: i32,
}

/// Calls a function of an interface, and returns `None` if it fails.
macro_rules! call {
    ($interface:expr, $position:expr, $($argument:expr => $type:ty),*) => {{
        type Function = unsafe extern "C" fn(Interface, $($type),*) -> i32;
        let function = *(*$interface).add($position - 1).cast::<Function>();
        (function($interface, $($argument),*) == 0).then_some(())
    }};
}

/// Reports whether the process has a JVM.
pub(crate) fn is_loaded() -> bool {
    !library().is_null()
}

fn library() -> *mut c_void {
    // SAFETY: with `RTLD_NOLOAD` no code runs.
    unsafe { libc::dlopen(c"libjvm.so".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) }
}

/// Returns the lines for the thread's Java frames, if it has any.
pub(crate) fn frames() -> Option<Vec<u8>> {
    static INTERFACES: OnceLock<Option<[usize; 2]>> = OnceLock::new();
    let interfaces =
        INTERFACES.get_or_init(|| connect().map(|both| both.map(|interface| interface as usize)));
    let [vm, jvmti] = (*interfaces)?.map(|address| address as Interface);
    let mut jni = std::ptr::null();
    let mut frames = [FrameInfo { method: null_mut(), location: 0 }; MAX_FRAMES];
    let mut count = 0;
    let mut lines = Vec::new();
    // SAFETY: all threads may use one environment, and the array has room for the frames that are asked for.
    unsafe {
        call!(jvmti, GET_STACK_TRACE, null_mut() => Handle, 0 => i32, MAX_FRAMES as i32 => i32,
            frames.as_mut_ptr() => *mut FrameInfo, &raw mut count => *mut i32)?;
        call!(vm, GET_ENV, &raw mut jni => *mut Interface, JNI_VERSION_1_2 => i32)?;
        for frame in frames.iter().take(count as usize) {
            let mut class = null_mut();
            if call!(jvmti, GET_METHOD_DECLARING_CLASS, frame.method => Handle, &raw mut class => *mut Handle)
                .is_some()
            {
                _ = write_frame(jvmti, *frame, class, &mut lines);
                // One native call of Java can make any number of PKCS#11 calls.
                let delete =
                    *(*jni).add(DELETE_LOCAL_REF - 1).cast::<unsafe extern "C" fn(Interface, Handle)>();
                delete(jni, class);
            }
        }
    }
    Some(lines).filter(|lines| !lines.is_empty())
}

/// Returns the JVM and an environment of JVMTI.
fn connect() -> Option<[Interface; 2]> {
    type GetCreatedJavaVms = unsafe extern "C" fn(*mut Interface, i32, *mut i32) -> i32;
    let library = Some(library()).filter(|library| !library.is_null())?;
    let mut vm = std::ptr::null();
    let mut jvmti = std::ptr::null();
    let mut count = 0;
    // SAFETY: the types are those of jni.h and jvmti.h, and each pointer is used after the JVM has set it.
    unsafe {
        let created = function::<GetCreatedJavaVms>(library, c"JNI_GetCreatedJavaVMs")?;
        (created(&raw mut vm, 1, &raw mut count) == 0 && count > 0).then_some(())?;
        call!(vm, GET_ENV, &raw mut jvmti => *mut Interface, JVMTI_VERSION_1_2 => i32)?;
        call!(jvmti, ADD_CAPABILITIES, &CAPABILITIES => &[u32; 4])?;
    }
    Some([vm, jvmti])
}

/// Writes the line for a frame.
///
/// # Safety
///
/// The environment has just returned the frame and its class, for this thread.
unsafe fn write_frame(jvmti: Interface, frame: FrameInfo, class: Handle, lines: &mut Vec<u8>) -> Option<()> {
    type Text = *mut *mut c_char;
    let FrameInfo { method, location } = frame;
    // SAFETY: the types are those of jvmti.h. What the JVM allocates is read after a success, and freed once.
    unsafe {
        let text = |get: &dyn Fn(Text) -> Option<()>| {
            let mut start = null_mut();
            get(&raw mut start)?;
            let text = CStr::from_ptr(start).to_string_lossy().into_owned();
            call!(jvmti, DEALLOCATE, start => *mut c_char).map(|()| text)
        };
        let none = null_mut();
        let signature =
            text(&|to| call!(jvmti, GET_CLASS_SIGNATURE, class => Handle, to => Text, none => Text))?;
        // The name of a lambda's hidden class has a dot and an address, which differs from run to run.
        let class_name = signature.strip_prefix('L')?.strip_suffix(';').filter(|name| !name.contains('.'))?;
        let name = text(
            &|to| call!(jvmti, GET_METHOD_NAME, method => Handle, to => Text, none => Text, none => Text),
        )?;
        let file = text(&|to| call!(jvmti, GET_SOURCE_FILE_NAME, class => Handle, to => Text));

        let mut count = 0;
        let mut table = null_mut();
        let mut line = 0;
        let found = call!(jvmti, GET_LINE_NUMBER_TABLE, method => Handle, &raw mut count => *mut i32,
            &raw mut table => *mut *mut LineNumberEntry);
        if found.is_some() && !table.is_null() {
            let entries = std::slice::from_raw_parts(table, count as usize).iter();
            let entry = entries.filter(|entry| entry.start <= location).max_by_key(|entry| entry.start);
            line = entry.map_or(0, |entry| entry.line);
            call!(jvmti, DEALLOCATE, table => *mut LineNumberEntry)?;
        }
        writeln!(lines, "java\t{line}\t{}.{name}\t{}", class_name.replace('/', "."), file.unwrap_or_default())
            .ok()
    }
}
