//! The C ABI: the exported `C_*` functions, and safe wrappers for their pointer arguments.
//!
//! This file has the macro that defines the entry points, and the code that runs around each of them.
//! `functions`, `cryptography`, `messages` and `version_3` list the entry points. `input`, `output`,
//! `mechanism`, `params` and `template` read and write the application's memory.
//!
//! Two hooks surround a function's body. [`WatchedCall`] lets a daemon record the call, or inject an error
//! from a fault plan. The slot's [`Device`](crate::device::Device) imitates another vendor's library.

mod call;
mod cryptography;
mod function_lists;
mod functions;
mod input;
mod interfaces;
mod mechanism;
mod messages;
mod numbers;
mod output;
pub(crate) mod params;
pub(crate) mod template;
mod version_3;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use cryptoki_sys::{CK_INVALID_HANDLE, CK_RV};
use strongroom_model::{Error, Function, Result, ReturnCode};

use self::numbers::narrow_code;
use crate::device::Target;
use crate::log::{self, Level};
use crate::module::Module;
use crate::session::Session;
use crate::watched::WatchedCall;
use crate::{lost_sessions, state};

pub(crate) use call::Call;
pub(crate) use input::{InBytes, InPtr, InitializeArguments, ParamBlock};
pub(crate) use mechanism::RawMechanism;
#[cfg(test)]
pub(crate) use numbers::ulong;
pub(crate) use numbers::{IS_NARROW, narrow, narrow_limit, narrow_value, to_usize, widen, widen_value};
pub(crate) use output::{Negotiation, OutBuffer, OutBytes, OutList, OutPtr};

/// Defines exported entry points. Each has the form `RUNNER fn NAME(ARGUMENTS) BODY;`.
///
/// `RUNNER` is [`with_session`], [`with_module`] or [`initializing`], or [`run_call`] if the function needs
/// none of their preparations. `BODY` is the closure that the runner calls. The arguments' names appear in
/// recordings of calls, so renaming an argument changes the recording format.
///
/// In an argument's type, `$(*$mutable:tt)*` matches the pointer qualifiers: none for a value, and one `*mut`
/// for each level of indirection.
///
/// The body is inside an `unsafe` block, so that it can wrap the arguments in [`InBytes`], [`OutBytes`],
/// [`InPtr`], [`OutPtr`] and templates. A mechanism argument is already wrapped. A body must only wrap the
/// arguments and pass them on: checks and decisions belong in safe functions.
macro_rules! entry_points {
    ($($(#[$doc:meta])* $runner:ident fn $name:ident(
        $($argument:ident: $(*$mutable:tt)* $type:ident),* $(,)?
    ) $body:expr;)*) => {
        $(
        $(#[$doc])*
        ///
        /// # Safety
        ///
        /// Each pointer must be null, or point to memory of the type and length that PKCS#11 specifies. No
        /// other thread may change that memory during the call.
        #[unsafe(no_mangle)]
        #[allow(non_snake_case)]
        pub(crate) unsafe extern "C" fn $name($($argument: $(*$mutable)* $type),*) -> cryptoki_sys::CK_RV {
            use $crate::abi::call::*;

            // SAFETY: The wrappers' constructors require that each pointer is null or valid as PKCS#11
            // specifies, which the application guarantees. Input and output may overlap, so each function
            // stops using its input before it writes output. `Call::new` also requires `arguments` to be in
            // the order of the function's signature, and the array is expanded from that signature.
            unsafe {
                let function = strongroom_model::Function::$name;
                // Turn a mechanism pointer into a `RawMechanism`. The other arguments stay as they are.
                $(let $argument = argument!(wrap function, $argument: $type);)*
                // Pair each argument's name with a `RawArgument`, its value tagged by its type.
                let arguments = [$((stringify!($argument), argument!($argument: $(*$mutable)* $type))),*];
                $crate::abi::$runner(&Call::new(function, &arguments), $body)
            }
        }
        )*
    };
}
pub(crate) use entry_points;

/// Runs the body of a function that takes a session, through the session's device.
fn with_session(call: &Call<'_>, mut body: impl FnMut(&Session) -> Result<()>) -> CK_RV {
    run_in_session(call, &mut body)
}

/// Does the work of [`with_session`]. It isn't generic, so that it's compiled once and not for each entry
/// point.
fn run_in_session(call: &Call<'_>, body: &mut dyn FnMut(&Session) -> Result<()>) -> CK_RV {
    run_call(call, || {
        let module = state::module()?;
        let handle = call.session().unwrap_or(CK_INVALID_HANDLE);
        let session = module.session(handle)?;

        if session.client().needs_removal_check() {
            lost_sessions::close_if_removed(&module, session.slot(), session.client())?;
            // Another thread may have noticed the token's removal first and closed this session. Looking the
            // session up again fails the call in that case.
            module.session(handle)?;
        }

        let result = session.device().run(call, Target::for_session(&session), &mut || body(&session));
        if result.as_ref().is_err_and(|error| error.code == ReturnCode::DEVICE_REMOVED) {
            lost_sessions::after_device_removed(&module, session.slot(), session.client());
        }
        result
    })
}

/// Runs the body of a function that needs `C_Initialize` but takes no session. If the call concerns one slot,
/// the body runs through that slot's device.
fn with_module(call: &Call<'_>, mut body: impl FnMut(&Module, &Call<'_>) -> Result<()>) -> CK_RV {
    // A cluster's daemon may have started after `C_Initialize`. Look for it now, so that its fault plan (the
    // errors that it injects for a test) already applies to this call. A function that the module handles
    // without notifying a daemon is *local*, and no plan applies to it.
    if !call.function().is_local() {
        ignore_panic(|| {
            if let Ok(module) = state::module() {
                module.look_for_daemons();
            }
        });
    }

    run_call(call, || {
        let module = state::module()?;
        let slot = match (call.slot(), module.slots()) {
            (Some(id), _) => module.slot(id).ok(),
            // `C_WaitForSlotEvent` has no slot argument, but concerns one slot if there is no other.
            (None, [only]) if call.function() == Function::C_WaitForSlotEvent => Some(only),
            (None, _) => None,
        };

        match slot {
            Some(slot) => {
                slot.device().run(call, Target { slot, session: None }, &mut || body(&module, call))
            }
            None => body(&module, call),
        }
    })
}

/// Runs the body of `C_Initialize`.
///
/// The body receives a callback that notifies the daemons of the call. Other functions notify before their
/// body runs, but here the daemons are unknown until the body has read the configuration.
fn initializing(
    call: &Call<'_>,
    body: impl FnOnce(&mut dyn FnMut(&Module) -> Result<()>) -> Result<()>,
) -> CK_RV {
    let mut watched = WatchedCall::new(call);
    let result = run_body(call.function(), || {
        let result = body(&mut |module| watched.notify_initialization(module));
        if result.is_err() {
            watched.prepare_failed_initialization();
        }
        result
    });
    finish(watched, &result)
}

/// Runs the body of a function, whether or not the module is initialized. Lets fault plans fail the call,
/// records it if a recording is active, and converts its result to a return code.
fn run_call(call: &Call<'_>, body: impl FnOnce() -> Result<()>) -> CK_RV {
    // Without a fault plan or a recording, only failed calls are reported to the daemons.
    if !strongroom_client::is_watched() {
        let Err(error) = run_body(call.function(), body) else { return narrow_code(ReturnCode::OK) };
        ignore_panic(|| WatchedCall::new(call).report_failure(&error));
        return narrow_code(error.code);
    }

    let mut watched = WatchedCall::new(call);
    let result = run_body(call.function(), || watched.notify().and_then(|()| body()));
    finish(watched, &result)
}

/// Reports a finished call to the daemons and the trace file, and returns the call's code.
fn finish(mut watched: WatchedCall<'_>, result: &Result<()>) -> CK_RV {
    if let Err(error) = result {
        ignore_panic(|| watched.report_failure(error));
    }

    let code = return_code(result);
    ignore_panic(|| watched.end(code));
    narrow_code(code)
}

fn return_code(result: &Result<()>) -> ReturnCode {
    result.as_ref().map_or_else(|error| error.code, |()| ReturnCode::OK)
}

/// Runs code that only observes a call, so that a panic in it doesn't change the call's result. The panic
/// hook that [`log::set_up`] installs logs the panic's location.
fn ignore_panic(observer: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(observer));
}

/// Runs the body of an entry point, converts a panic to `CKR_GENERAL_ERROR`, and logs the result.
fn run_body(function: Function, body: impl FnOnce() -> Result<()>) -> Result<()> {
    strongroom_client::begin_call();
    let started = if log::enabled(Level::Trace) { Some(Instant::now()) } else { None };

    let result = catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|_| {
        Err(Error::new(
            ReturnCode::GENERAL_ERROR,
            "this is a bug in the module; the log's previous line has its location",
        ))
    });

    if let Err(error) = &result {
        log::failure(function.name(), error);
    }
    if let Some(started) = started {
        let code = return_code(&result);
        log::write(Level::Trace, format_args!("{function} -> {code} in {:?}", started.elapsed()));
    }
    result
}
