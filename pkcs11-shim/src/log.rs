//! The module's log. Without `STRONGROOM_LOG` the module prints only why it can't do what another variable asks for.

pub(crate) use strongroom_client::process_log::{Level, configured, enabled, of_client, set_up, write};
use strongroom_model::{Error, ReturnCode};

/// Logs the error of a function.
pub(crate) fn failure(function: &str, error: &Error) {
    let level = match error.code {
        ReturnCode::GENERAL_ERROR | ReturnCode::HOST_MEMORY => Level::Error,
        // Applications expect these codes.
        ReturnCode::BUFFER_TOO_SMALL
        | ReturnCode::CRYPTOKI_ALREADY_INITIALIZED
        | ReturnCode::USER_ALREADY_LOGGED_IN
        | ReturnCode::ATTRIBUTE_TYPE_INVALID
        | ReturnCode::ATTRIBUTE_SENSITIVE
        | ReturnCode::FUNCTION_NOT_SUPPORTED
        | ReturnCode::SIGNATURE_INVALID => Level::Debug,
        _ if error.message.is_empty() => Level::Info,
        _ => Level::Warn,
    };
    write(level, format_args!("{function}: {error}"));
}
