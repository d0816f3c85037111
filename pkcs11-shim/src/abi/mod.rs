//! The C ABI: a macro that defines the entry points, and the types of their arguments.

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

use cryptoki_sys::CK_RV;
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
pub(crate) use output::{OutBuffer, OutBytes, OutList, OutPtr};

/// Defines entry points. The first word names the function below that runs the body.
///
/// The body runs inside `unsafe`, so it can create [`InBytes`], [`OutBytes`], [`InPtr`], [`OutPtr`] and templates from the
/// arguments; a mechanism is wrapped already. The application guarantees that these are valid. So a body only
/// wraps the arguments and passes them to safe functions: checks and decisions belong there.
macro_rules! entry_points {
    ($($(#[$doc:meta])* $kind:ident fn $name:ident(
        $($argument:ident: $(*$mutable:tt)* $type:ident),* $(,)?
    ) $body:expr;)*) => {
        $(
        $(#[$doc])*
        ///
        /// # Safety
        ///
        /// Each pointer is null or points to memory of the type and length in the standard, which no other thread
        /// changes during the call.
        #[unsafe(no_mangle)]
        #[allow(non_snake_case)]
        pub(crate) unsafe extern "C" fn $name($($argument: $(*$mutable)* $type),*) -> cryptoki_sys::CK_RV {
            use $crate::abi::call::*;

            // SAFETY: the constructors require what PKCS#11 requires of the application.
            unsafe {
                let function = strongroom_model::Function::$name;
                $(let $argument = argument!(wrap function, $argument: $type);)*
                let arguments = [$((stringify!($argument), argument!($argument: $(*$mutable)* $type))),*];
                $crate::abi::$kind(&Call::new(function, &arguments), $body)
            }
        }
        )*
    };
}
pub(crate) use entry_points;

/// Runs the body of a function of a session, through the session's device.
fn with_session(call: &Call<'_>, mut body: impl FnMut(&Session) -> Result<()>) -> CK_RV {
    in_session(call, &mut body)
}

/// Isn't generic, so that it isn't compiled again for each function.
fn in_session(call: &Call<'_>, body: &mut dyn FnMut(&Session) -> Result<()>) -> CK_RV {
    standalone(call, || {
        let module = state::module()?;
        let handle = call.session().unwrap_or_default();
        let session = module.session(handle)?;
        if session.client().needs_removal_check() {
            lost_sessions::check_removal(&module, session.slot(), session.client())?;
            // Another thread may have noticed the removal first.
            module.session(handle)?;
        }

        let result = session.device().run(call, Target::for_session(&session), &mut || body(&session));
        if result.as_ref().is_err_and(|error| error.code == ReturnCode::DEVICE_REMOVED) {
            lost_sessions::after_device_removed(&module, session.slot(), session.client());
        }
        result
    })
}

/// Runs the body of another function that needs `C_Initialize`, through the device of its slot if it has one.
fn with_module(call: &Call<'_>, mut body: impl FnMut(&Module, &Call<'_>) -> Result<()>) -> CK_RV {
    // It can be the first to use a cluster.
    if !call.function().is_local() {
        observe(|| state::module().iter().for_each(|module| module.look_for_daemons()));
    }

    standalone(call, || {
        let module = state::module()?;
        let slot = match (call.slot(), module.slots()) {
            (Some(id), _) => module.slot(id).ok(),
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

/// Runs the body of `C_Initialize`. It gets a function that announces the call, since only it learns whether
/// a daemon or the user wants to know about calls.
fn initializing(
    call: &Call<'_>,
    body: impl FnOnce(&mut dyn FnMut(&Module) -> Result<()>) -> Result<()>,
) -> CK_RV {
    let mut watched = WatchedCall::new(call);
    let result = run(call.function(), || {
        body(&mut |module| watched.notify_initialization(module))
            .inspect_err(|_| watched.prepare_rejected_initialization())
    });
    finish(watched, &result)
}

/// Runs the body of a function that works before `C_Initialize`.
fn standalone(call: &Call<'_>, body: impl FnOnce() -> Result<()>) -> CK_RV {
    if !strongroom_client::is_watched() {
        let Err(error) = run(call.function(), body) else { return narrow_code(ReturnCode::OK) };
        observe(|| WatchedCall::new(call).report_failure(&error));
        return narrow_code(error.code);
    }

    let mut watched = WatchedCall::new(call);
    let result = run(call.function(), || watched.notify().and_then(|()| body()));
    finish(watched, &result)
}

/// Reports a call that has ended, and returns its code.
fn finish(mut watched: WatchedCall<'_>, result: &Result<()>) -> CK_RV {
    if let Err(error) = result {
        observe(|| watched.report_failure(error));
    }

    let code = code_of(result);
    observe(|| watched.end(code));
    narrow_code(code)
}

fn code_of(result: &Result<()>) -> ReturnCode {
    result.as_ref().map_or_else(|error| error.code, |()| ReturnCode::OK)
}

/// Runs something that only observes a call. A panic in it is in the log, and doesn't change the call's result.
fn observe(observer: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(observer));
}

/// Runs the body of an entry point. Converts a panic to an error, and logs the result.
fn run(function: Function, body: impl FnOnce() -> Result<()>) -> Result<()> {
    strongroom_client::begin_call();
    let started = log::enabled(Level::Trace).then(Instant::now);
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
        let code = code_of(&result);
        log::write(Level::Trace, format_args!("{function} -> {code} in {:?}", started.elapsed()));
    }
    result
}
