//! The error responses of the AWS APIs, which AWS calls exceptions.

use thiserror::Error;

/// The error of a failed call: one of the API's exceptions, with a message for the caller.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct Exception {
    /// The status of the HTTP response.
    pub status: u16,
    /// The exception's name, from which an SDK chooses the exception class to raise.
    pub name: &'static str,
    /// What failed, why, and what to do.
    pub message: String,
}

/// Defines a constructor function for each entry, such as `not_found = "NotFoundException";`. All of these
/// exceptions have status 400.
#[macro_export]
macro_rules! exceptions {
    ($($function:ident = $name:literal;)+) => {
        $(pub(crate) fn $function(message: impl Into<String>) -> $crate::Exception {
            $crate::Exception::new(400, $name, message)
        })+
    };
}

impl Exception {
    /// Creates an exception from an HTTP status, the exception's name, and a message for the caller.
    pub fn new(status: u16, name: &'static str, message: impl Into<String>) -> Self {
        Self { status, name, message: message.into() }
    }

    /// Creates the exception for a request body that can't be decoded.
    pub(crate) fn serialization(message: impl Into<String>) -> Self {
        Self::new(400, "SerializationException", message)
    }

    /// Creates the exception for a request whose operation the daemon's APIs don't have.
    pub(crate) fn unknown_operation(message: impl Into<String>) -> Self {
        Self::new(400, "UnknownOperationException", message)
    }
}

/// Returns a hint on how to send an unsupported call to another emulator. `variable` is the name of the
/// environment variable that sets the call's endpoint.
pub(crate) fn other_emulator_hint(variable: &str) -> String {
    format!(
        "Set {variable} to the address of another emulator before you start the tests, or make the call \
         within moto's mock_aws: see \"Other AWS services\" in docs/guides/kms.md."
    )
}
