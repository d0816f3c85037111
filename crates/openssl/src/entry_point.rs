//! Creates every function that OpenSSL calls, so that none lacks the guard against panics.
//!
//! A panic that unwinds into C aborts the process, and a system's `openssl.cnf` can load this library into
//! every program. The crate's own functions are plain Rust: [`entry_points!`] declares the C signatures, and
//! [`entry_point!`] binds a function to one. A function with another signature doesn't compile.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::Error;

/// Declares entry points. After `else` stands the result that tells OpenSSL of a failure.
///
/// - `fn name(..) -> R, else X;` creates a module for [`entry_point!`]. `fn name = 7(..)` also gives it a
///   `NUMBER`.
/// - `export fn name(..) -> R, else X => function;` creates a symbol of the library.
macro_rules! entry_points {
    ($(fn $name:ident $(= $number:literal)? ($($argument:ident: $type:ty),*) -> $result:ty, else $failed:expr;)*) => {$(
        pub(crate) mod $name {
            use super::*;

            $(pub(crate) const NUMBER: std::ffi::c_int = $number;)?

            pub(crate) type Function = unsafe fn($($type),*) -> $result;

            pub(crate) trait Body {
                const FUNCTION: Function;
            }

            pub(crate) unsafe extern "C" fn guarded<B: Body>($($argument: $type),*) -> $result {
                // SAFETY: OpenSSL passes the arguments that its headers declare for this entry point.
                $crate::entry_point::guard($failed, || unsafe { B::FUNCTION($($argument),*) })
            }
        }
    )*};
    ($(export fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty, else $failed:expr => $function:path;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            let function: unsafe fn($($type),*) -> $result = $function;
            // SAFETY: OpenSSL passes the arguments that its headers declare for this entry point.
            $crate::entry_point::guard($failed, || unsafe { function($($argument),*) })
        }
    )*};
}
pub(crate) use entry_points;

/// Returns the C function that calls `$function` as the entry point `$name`.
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

/// Runs the body of an entry point. Logs a panic, and returns `failed` for it.
pub(crate) fn guard<T>(failed: T, body: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        Error::of_panic().log();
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
        // SAFETY: the function takes any numbers.
        assert_eq!(unsafe { [divide(6, 3), divide(6, 0)] }, [2, -1]);
    }
}
