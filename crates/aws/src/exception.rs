//! The errors of calls.

use thiserror::Error;

/// Why a call failed: the name of an exception of the API, and a message for the caller.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct Exception {
    /// The status of the HTTP response.
    pub status: u16,
    /// The name, from which clients generate their exception classes.
    pub name: &'static str,
    /// What failed, why, and what to do.
    pub message: String,
}

/// Defines functions that create exceptions with the status 400.
#[macro_export]
macro_rules! exceptions {
    ($($function:ident = $name:literal;)+) => {
        $(pub(crate) fn $function(message: impl Into<String>) -> $crate::Exception {
            $crate::Exception::new(400, $name, message)
        })+
    };
}

impl Exception {
    /// Creates an exception.
    pub fn new(status: u16, name: &'static str, message: impl Into<String>) -> Self {
        Self { status, name, message: message.into() }
    }

    pub(crate) fn unreadable(message: impl Into<String>) -> Self {
        Self::new(400, "SerializationException", message)
    }

    pub(crate) fn unknown_operation(message: impl Into<String>) -> Self {
        Self::new(400, "UnknownOperationException", message)
    }
}
