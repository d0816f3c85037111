//! The C ABI: a macro that defines the entry points, and the types of their arguments.

mod cryptography;
mod functions;
mod input;
mod interfaces;
mod lists;
mod messages;
mod newer;
mod numbers;
mod output;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use cryptoki_sys::{CK_RV, CK_SESSION_HANDLE};
use strongroom_model::{Error, Result, ReturnCode};

use self::numbers::narrow_code;
use crate::log::{self, Level};
use crate::module::Module;
use crate::watched::{Arguments, WatchedCall, report_refusal};
use crate::{softhsm, state, twin};

pub(crate) use input::{Block, In, Src, string_after};
#[cfg(test)]
pub(crate) use numbers::ulong;
pub(crate) use numbers::{IS_NARROW, length, narrow, narrow_limit, narrow_value, widen, widen_value};
pub(crate) use output::{Dest, List, Out, OutBuffer};

/// Defines entry points. The first word selects the checks before the body runs:
///
/// - `bare`: none; the function works before `C_Initialize`.
/// - `with`: returns `CKR_CRYPTOKI_NOT_INITIALIZED` before `C_Initialize`. The body gets the module.
/// - `early`: as `with`, for functions that can be the first to use a cluster. It looks for the daemon first.
/// - `initializing`: for `C_Initialize`. The body gets a function that announces the call.
/// - `beyond(session)`: as `with`, and returns `CKR_FUNCTION_NOT_SUPPORTED` if the session's cluster emulates AWS
///   CloudHSM, whose library doesn't have the function.
///
/// The body runs inside `unsafe`, so it can create [`In`], [`Out`], [`Src`], [`Dest`] and templates from the
/// arguments. The application guarantees that these are valid. So a body only wraps the arguments and passes them to
/// safe functions: checks and decisions belong there.
macro_rules! entry_points {
    ($($(#[$doc:meta])* $kind:ident $(($session:ident))? fn $name:ident($($argument:ident: $type:ty),* $(,)?) $body:expr;)*) => {
        $(
        $(#[$doc])*
        ///
        /// # Safety
        ///
        /// Each pointer is null or points to memory of the type and length in the standard, which no other thread
        /// changes during the call.
        #[unsafe(no_mangle)]
        #[allow(non_snake_case, unused_unsafe)]
        pub(crate) unsafe extern "C" fn $name($($argument: $type),*) -> cryptoki_sys::CK_RV {
            // SAFETY: the constructors in the body and in the description require what PKCS#11 requires of the application.
            let described = move || unsafe {
                vec![$((stringify!($argument), $crate::watched::Described::describe($argument))),*]
            };
            // SAFETY: as above.
            $crate::abi::$kind(stringify!($name), $($session,)? described, unsafe { $body })
        }
        )*
    };
}
pub(crate) use entry_points;

/// Runs the body of an entry point that AWS CloudHSM's library doesn't have.
pub(crate) fn beyond(
    name: &'static str,
    session: CK_SESSION_HANDLE,
    described: impl Fn() -> Arguments,
    body: impl FnOnce(&Module) -> Result<()>,
) -> CK_RV {
    with(name, described, |module| {
        let session = module.session(session)?;
        session.slot().reject_if_missing_in_cloudhsm(name)?;
        session.note_cloudhsm(|| Some(ReturnCode::FUNCTION_NOT_SUPPORTED));
        body(module)
    })
}

/// Runs the body of an entry point that can be the first to use a cluster.
pub(crate) fn early(
    name: &'static str,
    described: impl Fn() -> Arguments,
    body: impl FnOnce(&Module) -> Result<()>,
) -> CK_RV {
    observe(|| state::module().iter().for_each(|module| module.look_for_daemons()));
    with(name, described, body)
}

/// Runs the body of `C_Initialize`. Only the body learns whether a daemon or the user wants to know about calls.
pub(crate) fn initializing(
    name: &'static str,
    described: impl Fn() -> Arguments,
    body: impl FnOnce(&mut dyn FnMut(&Module) -> Result<()>) -> Result<()>,
) -> CK_RV {
    let mut call = WatchedCall::new(name, described());
    let code = run(name, || {
        body(&mut |module| call.announce_initialization(module))
            .inspect_err(|_| call.note_refused_initialization())
    });
    observe(|| call.end(code));
    narrow_code(code)
}

/// Runs the body of an entry point that works after `C_Initialize`.
pub(crate) fn with(
    name: &'static str,
    described: impl Fn() -> Arguments,
    body: impl FnOnce(&Module) -> Result<()>,
) -> CK_RV {
    bare(name, &described, || {
        let module = state::module()?;
        if let Some(filter) = softhsm::mechanisms::filter(&module) {
            softhsm::mechanisms::check(filter, name, &described)?;
        }
        if !module.has_twin() {
            return body(&module);
        }
        // Behind a pointer, so that the twin's code isn't compiled again for each function.
        let mut body = Some(body);
        twin::around(&module, name, &described(), &mut || body.take().expect("a body runs once")(&module))
    })
}

/// Runs the body of an entry point that works before `C_Initialize`.
pub(crate) fn bare(
    name: &'static str,
    described: impl Fn() -> Arguments,
    body: impl FnOnce() -> Result<()>,
) -> CK_RV {
    let report = |error: &Error| observe(|| report_refusal(name, &described, error));
    if !strongroom_client::is_watched() {
        return narrow_code(run(name, || body().inspect_err(report)));
    }
    let mut call = WatchedCall::new(name, described());
    let code = run(name, || call.announce().and_then(|()| body().inspect_err(report)));
    observe(|| call.end(code));
    // What a recording has asked was no part of the call.
    strongroom_client::take_request_failure();
    narrow_code(code)
}

/// Runs something that only observes a call. A panic in it is in the log, and doesn't change the call's result.
fn observe(observer: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(observer));
}

/// Runs the body of an entry point. Converts an error or a panic to a return code.
fn run(name: &'static str, body: impl FnOnce() -> Result<()>) -> ReturnCode {
    let started = log::enabled(Level::Trace).then(Instant::now);
    let result = catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        Err(Error::new(
            ReturnCode::GENERAL_ERROR,
            "this is a bug in the module; the log's previous line has its location",
        ))
    });
    let code = match &result {
        Ok(()) => ReturnCode::OK,
        Err(error) => {
            log::failure(name, error);
            error.code
        }
    };
    if let Some(started) = started {
        log::write(Level::Trace, format_args!("{name} -> {code} in {:?}", started.elapsed()));
    }
    code
}
