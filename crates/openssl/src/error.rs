//! Errors, and how the user learns of them.

use std::ffi::CStr;
use std::sync::Mutex;

use strongroom_client::process_log::{self, Level};
use strongroom_model::ReturnCode;
use strongroom_wire::UnexpectedResponse;

/// The most messages that a process prints. Clients of a server can cause any number of failures.
const MAX_PRINTED: usize = 32;

/// The reason why a call failed.
#[derive(Clone, Debug)]
pub(crate) struct Error {
    pub(crate) reason: Reason,
    /// What failed, why, and what to do. It never contains the PIN.
    pub(crate) message: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The reason codes in OpenSSL's errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Pin = 100,
    Configuration,
    Unreachable,
    KeyNotFound,
    Refused,
    WrongData,
    Unsupported,
    Internal,
}

impl Reason {
    /// The text of each reason. Some programs show only that text.
    pub(crate) const TEXTS: [(Self, &CStr); 8] = [
        (Self::Pin, c"CLOUDHSM_PIN is missing or wrong"),
        (Self::Configuration, c"configuration of the cluster is missing or wrong"),
        (Self::Unreachable, c"cluster doesn't answer"),
        (Self::KeyNotFound, c"key isn't in the cluster"),
        (Self::Refused, c"cluster refuses the operation"),
        (Self::WrongData, c"data doesn't fit the key"),
        (Self::Unsupported, c"operation isn't supported"),
        (Self::Internal, c"internal error"),
    ];

    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { reason: self, message: message.into() }
    }
}

impl Error {
    /// Returns the failure of a function of OpenSSL, which has put its own reason into the error queue.
    pub(crate) fn of_openssl(function: &str) -> Self {
        Reason::Internal.because(format!("OpenSSL's {function} failed"))
    }

    /// Returns the error for a panic.
    pub(crate) fn of_panic() -> Self {
        Reason::Internal.because("this is a bug in Strongroom; STRONGROOM_LOG=error shows its location")
    }

    /// Returns the failure of a request. `action` completes "can't".
    pub(crate) fn of_request(action: &str, error: &strongroom_model::Error) -> Self {
        let reason = match error.code {
            ReturnCode::TOKEN_NOT_PRESENT | ReturnCode::DEVICE_ERROR => Reason::Unreachable,
            ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID => Reason::KeyNotFound,
            ReturnCode::DATA_INVALID
            | ReturnCode::DATA_LEN_RANGE
            | ReturnCode::ENCRYPTED_DATA_INVALID
            | ReturnCode::ENCRYPTED_DATA_LEN_RANGE => Reason::WrongData,
            _ => Reason::Refused,
        };
        reason.because(format!("can't {action}: {error}"))
    }

    /// Logs the failure, and prints it once if the user must correct something. Many programs drop OpenSSL's
    /// errors, or show only the reason.
    pub(crate) fn log(&self) {
        static PRINTED: Mutex<Vec<String>> = Mutex::new(Vec::new());
        process_log::write(Level::Warn, format_args!("{}", self.message));
        // After a fork the lock may stay locked.
        if self.reason != Reason::WrongData
            && let Ok(mut printed) = PRINTED.try_lock()
            && printed.len() < MAX_PRINTED
            && !printed.contains(&self.message)
        {
            printed.push(self.message.clone());
            process_log::tell_user(format_args!("{}", self.message));
        }
    }
}

impl From<UnexpectedResponse> for Error {
    fn from(error: UnexpectedResponse) -> Self {
        Reason::Unreachable.because(error.to_string())
    }
}
