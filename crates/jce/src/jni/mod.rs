//! The functions that Java calls (Java Native Interface Specification:
//! <https://docs.oracle.com/en/java/javase/21/docs/specs/jni/>).

use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};

use jni_sys::{JNIEnv, JavaVM, jbyteArray, jclass, jint};
use strongroom_model::{Blob, Error, ReturnCode};

use crate::message::Writer;
use crate::{commands, connections};

/// `Native.call`: answers the message in the first `len` bytes of an array. Returns null if Java must throw a
/// pending exception.
///
/// # Safety
///
/// Only Java calls it: `env` belongs to this thread, and `message` is an array.
#[unsafe(no_mangle)]
unsafe extern "system" fn Java_com_amazonaws_cloudhsm_jce_internal_Native_call(
    env: *mut JNIEnv,
    _: jclass,
    message: jbyteArray,
    len: jint,
) -> jbyteArray {
    // SAFETY: `env` points to Java's table, which has at least these functions since Java 1.2.
    let java = unsafe { &(**env).v1_2 };
    let mut bytes = Blob::zeroed(usize::try_from(len).unwrap_or(0));
    // SAFETY: `bytes` has room for `len` bytes. Java checks `len` against the array.
    let is_refused = unsafe {
        (java.GetByteArrayRegion)(env, message, 0, len, bytes.as_mut_ptr().cast());
        (java.ExceptionCheck)(env)
    };
    if is_refused {
        return std::ptr::null_mut();
    }
    let result = catch_unwind(AssertUnwindSafe(|| commands::answer(&bytes))).unwrap_or_else(|_| {
        let message =
            "Strongroom's library hit an internal error, which is a bug: STRONGROOM_LOG=error shows its location";
        Err(Error::new(ReturnCode::GENERAL_ERROR, message))
    });
    let answer = result.unwrap_or_else(|error| Writer::failure(&error)).into_bytes();
    // Java refuses a negative length.
    let len = jint::try_from(answer.len()).unwrap_or(-1);
    // SAFETY: the new array and `answer` both have `len` bytes.
    unsafe {
        let array = (java.NewByteArray)(env, len);
        if !array.is_null() {
            (java.SetByteArrayRegion)(env, array, 0, len, answer.as_ptr().cast());
        }
        array
    }
}

/// Closes all connections. Java calls this when it has collected the provider's class loader.
#[unsafe(no_mangle)]
extern "system" fn JNI_OnUnload(_: *mut JavaVM, _: *mut c_void) {
    // A panic must not unwind into Java, which would abort.
    let _ = catch_unwind(connections::close_all);
}
