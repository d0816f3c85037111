//! Macros that generate every function that OpenSSL calls, so that each one is guarded against panics.
//!
//! A panic that unwinds into C aborts the process. That could hit any program, because a system's
//! `openssl.cnf` can load this library into all of them.
//!
//! The crate's own functions are plain Rust: [`entry_points!`] declares the C signatures, and
//! [`entry_point!`] binds a Rust function to one of them. Binding a function with a different signature is a
//! compile error.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::Error;

/// Declares the signatures of entry points. The value after `else` is returned to OpenSSL after a panic.
///
/// - `fn name(..) -> R, else X;` creates a module `name` for use with [`entry_point!`]. `fn name = 7(..)`
///   also defines the constant `NUMBER` in that module, which is the function's ID in a dispatch table.
/// - `export fn name(..) -> R, else X => function;` exports the symbol `name`, which calls `function`.
macro_rules! entry_points {
    ($(fn $name:ident $(= $number:literal)? ($($argument:ident: $type:ty),*) -> $result:ty, else $failed:expr;)*) => {$(
        pub(crate) mod $name {
            use super::*;

            $(pub(crate) const NUMBER: std::ffi::c_int = $number;)?

            pub(crate) type Function = unsafe fn($($type),*) -> $result;

            pub(crate) trait Body {
                const FUNCTION: Function;
            }

            /// # Safety
            ///
            /// The arguments must be valid as OpenSSL documents them for this entry point.
            pub(crate) unsafe extern "C" fn guarded<B: Body>($($argument: $type),*) -> $result {
                // SAFETY: the bound function requires only the arguments that OpenSSL documents for this
                // entry point, and OpenSSL is the caller.
                $crate::entry_point::guard($failed, || unsafe { B::FUNCTION($($argument),*) })
            }
        }
    )*};
    ($(export fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty, else $failed:expr => $function:path;)*) => {$(
        /// # Safety
        ///
        /// The arguments must be valid as OpenSSL documents them for this entry point.
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            let function: unsafe fn($($type),*) -> $result = $function;
            // SAFETY: `function` requires only the arguments that OpenSSL documents for this entry point, and
            // OpenSSL is the caller.
            $crate::entry_point::guard($failed, || unsafe { function($($argument),*) })
        }
    )*};
}
pub(crate) use entry_points;

/// Evaluates to a C function that has the signature of the entry point `$name`, and calls `$function` under
/// [`guard`].
macro_rules! entry_point {
    ($($name:ident)::+ => $function:expr) => {{
        struct Bound;
        impl $($name)::+::Body for Bound {
            const FUNCTION: $($name)::+::Function = $function;
        }
        $($name)::+::guarded::<Bound>
    }};
}
pub(crate) use entry_point;

/// Runs the body of an entry point. If the body panics, logs the panic and returns `failed`.
pub(crate) fn guard<T>(failed: T, body: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        Error::from_panic().log();
        failed
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::c_int;

    entry_points! {
        fn divide(dividend: c_int, divisor: c_int) -> c_int, else -1;
    }

    #[test]
    fn panic_becomes_the_declared_failure() {
        let divide = entry_point!(divide => |dividend, divisor| dividend / divisor);
        // SAFETY: the bound closure takes no pointers, so all arguments are valid.
        assert_eq!(unsafe { [divide(6, 3), divide(6, 0)] }, [2, -1]);
    }
}
