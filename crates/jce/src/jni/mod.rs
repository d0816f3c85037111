//! The functions that the JVM calls. See the Java Native Interface Specification:
//! <https://docs.oracle.com/en/java/javase/21/docs/specs/jni/>.

use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};

use jni_sys::{JNIEnv, JavaVM, jbyteArray, jclass, jint};
use strongroom_model::{Blob, Error, ReturnCode};

use crate::message::Writer;
use crate::{commands, connections};

/// Implements `Native.call`: executes the message in the first `len` bytes of an array, and returns the
/// response in a new array. Returns null if a Java exception is pending.
///
/// # Safety
///
/// `env` must be the JNI environment of the calling thread, and `message` a reference to a byte array. The
/// JVM guarantees both when it calls a native method.
#[unsafe(no_mangle)]
unsafe extern "system" fn Java_com_amazonaws_cloudhsm_jce_internal_Native_call(
    env: *mut JNIEnv,
    _: jclass,
    message: jbyteArray,
    len: jint,
) -> jbyteArray {
    // SAFETY: `env` points to the JVM's function table, which has had these functions since JNI 1.2.
    let java = unsafe { &(**env).v1_2 };

    let mut bytes = Blob::zeroed(usize::try_from(len).unwrap_or(0));
    // SAFETY: `message` is a byte array, and `bytes` holds `len` bytes. If `len` is negative or exceeds the
    // array, the JVM copies nothing and raises an exception.
    let has_exception = unsafe {
        (java.GetByteArrayRegion)(env, message, 0, len, bytes.as_mut_ptr().cast());
        (java.ExceptionCheck)(env)
    };
    if has_exception {
        return std::ptr::null_mut();
    }

    let response = respond(&bytes);

    // If the response is too long for a Java array, pass a negative length, so that the JVM raises an
    // exception.
    let len = jint::try_from(response.len()).unwrap_or(-1);
    // SAFETY: `env` is valid. If `array` isn't null, both the array and `response` have `len` bytes.
    unsafe {
        let array = (java.NewByteArray)(env, len);
        if !array.is_null() {
            (java.SetByteArrayRegion)(env, array, 0, len, response.as_ptr().cast());
        }
        array
    }
}

/// Executes a message, and encodes its result or its error. A panic is reported as an error, because
/// unwinding into the JVM would abort the process.
fn respond(message: &[u8]) -> Blob {
    let result = catch_unwind(AssertUnwindSafe(|| commands::execute(message))).unwrap_or_else(|_| {
        let message = "Strongroom's library hit an internal error, which is a bug: \
                       STRONGROOM_LOG=error shows its location";
        Err(Error::new(ReturnCode::GENERAL_ERROR, message))
    });
    result.unwrap_or_else(|error| Writer::failure(&error)).into_bytes()
}

/// Closes all connections. The JVM calls this after it has garbage-collected the provider's class loader.
#[unsafe(no_mangle)]
extern "system" fn JNI_OnUnload(_: *mut JavaVM, _: *mut c_void) {
    // A panic must not unwind into the JVM, because that would abort the process.
    let _ = catch_unwind(connections::close_all);
}
