//! The library's errors, and how they are logged and printed.

use std::ffi::CStr;
use std::sync::Mutex;

use strongroom_client::process_log::{self, Level};
use strongroom_model::ReturnCode;
use strongroom_wire::UnexpectedResponse;

/// The maximum number of error messages that a process prints. Without a limit, a server's clients could
/// flood the server's standard error.
const MAX_PRINTED_MESSAGES: usize = 32;

/// The error of a call from OpenSSL.
#[derive(Clone, Debug)]
pub(crate) struct Error {
    pub(crate) reason: Reason,
    /// What failed, why, and what to do about it. The message never contains the PIN.
    pub(crate) message: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The reason codes that this library puts into OpenSSL's error queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Pin = 100,
    Configuration,
    Unreachable,
    KeyNotFound,
    Rejected,
    InvalidData,
    Unsupported,
    Internal,
}

impl Reason {
    /// The string that OpenSSL shows for each reason code. Some programs show nothing else about an error.
    pub(crate) const STRINGS: [(Self, &CStr); 8] = [
        (Self::Pin, c"CLOUDHSM_PIN is missing or wrong"),
        (Self::Configuration, c"configuration of the cluster is missing or wrong"),
        (Self::Unreachable, c"cluster doesn't respond"),
        (Self::KeyNotFound, c"key isn't in the cluster"),
        (Self::Rejected, c"cluster rejects the operation"),
        (Self::InvalidData, c"data doesn't fit the key"),
        (Self::Unsupported, c"operation isn't supported"),
        (Self::Internal, c"internal error"),
    ];

    /// Creates an error with this reason code and a detailed message.
    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { reason: self, message: message.into() }
    }
}

impl Error {
    /// Creates the error for a failed OpenSSL function, which has added its own error to the queue.
    pub(crate) fn from_openssl(function: &str) -> Self {
        Reason::Internal.because(format!("OpenSSL's {function} failed"))
    }

    /// Creates the error that is reported after a panic.
    pub(crate) fn from_panic() -> Self {
        Reason::Internal.because("this is a bug in Strongroom; STRONGROOM_LOG=error shows its location")
    }

    /// Creates the error for a failed request to the cluster. The message starts with "can't {action}".
    pub(crate) fn from_request(action: &str, error: &strongroom_model::Error) -> Self {
        let reason = match error.code {
            ReturnCode::TOKEN_NOT_PRESENT | ReturnCode::DEVICE_ERROR => Reason::Unreachable,
            ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID => Reason::KeyNotFound,
            ReturnCode::DATA_INVALID
            | ReturnCode::DATA_LEN_RANGE
            | ReturnCode::ENCRYPTED_DATA_INVALID
            | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => Reason::InvalidData,
            _ => Reason::Rejected,
        };
        reason.because(format!("can't {action}: {error}"))
    }

    /// Logs the error, and prints each distinct message once. The message is printed because many programs
    /// discard OpenSSL's errors or show only the reason string. [`Reason::InvalidData`] is never printed,
    /// because it isn't a setting that the user must correct.
    pub(crate) fn log(&self) {
        static PRINTED: Mutex<Vec<String>> = Mutex::new(Vec::new());

        process_log::write(Level::Warn, format_args!("{}", self.message));

        // `try_lock` avoids a deadlock in a forked child that has inherited the mutex in the locked state.
        if self.reason != Reason::InvalidData
            && let Ok(mut printed) = PRINTED.try_lock()
            && printed.len() < MAX_PRINTED_MESSAGES
            && !printed.contains(&self.message)
        {
            printed.push(self.message.clone());
            process_log::report_to_user(format_args!("{}", self.message));
        }
    }
}

impl From<UnexpectedResponse> for Error {
    fn from(error: UnexpectedResponse) -> Self {
        Reason::Unreachable.because(error.to_string())
    }
}
