//! The module's log, which `STRONGROOM_LOG` turns on.
//!
//! With the log off, the module prints only a few errors and warnings that the user must act on, such as an
//! environment variable that it can't obey.

pub(crate) use strongroom_client::process_log::{
    Level, configured, enabled, set_up, write, write_client_message,
};
use strongroom_model::{Error, ReturnCode};

/// Logs the error that a PKCS#11 function returns. Errors that correct applications expect, such as
/// `CKR_BUFFER_TOO_SMALL`, appear only at the debug level. Other errors are warnings if they have a message
/// that explains them.
pub(crate) fn failure(function: &str, error: &Error) {
    let has_message = !error.message.is_empty();
    let level = match error.code {
        ReturnCode::GENERAL_ERROR | ReturnCode::HOST_MEMORY => Level::Error,
        code if code.is_expected(has_message) => Level::Debug,
        _ if !has_message => Level::Info,
        _ => Level::Warn,
    };
    write(level, format_args!("{function}: {error}"));
}
