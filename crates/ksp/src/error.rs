//! The provider's errors, and the Windows status codes that they map to.

use std::fmt;

use strongroom_client::CallError;
use strongroom_model::ReturnCode;

/// The result of a provider function.
pub type Result<T> = std::result::Result<T, KspError>;

/// The error of a provider function. Each variant corresponds to the `NTE_*` status code of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KspError {
    /// The value of a property has the wrong length.
    BadData,
    /// The caller has passed a flag that the function doesn't accept.
    BadFlags,
    /// No key has the requested name, or several keys have it.
    BadKeyset,
    /// The operation needs a finalized key, or tries to change a key that is already finalized.
    BadKeyState,
    /// The signature doesn't match the digest and the key.
    BadSignature,
    /// The result doesn't fit into the caller's buffer.
    BufferTooSmall,
    /// A key with the requested name already exists.
    Exists,
    /// The configuration, the login or a request to the cluster has failed. The status code is the same for
    /// all of these causes, so the message gives the details.
    Fail(String),
    /// The provider has panicked.
    InternalError,
    /// The provider never returned this handle, or the handle has been freed.
    InvalidHandle,
    /// A pointer is null, or an argument is out of range.
    InvalidParameter,
    /// The enumeration has returned all its items.
    NoMoreItems,
    /// The property has no value.
    NotFound,
    /// The provider doesn't support the function, algorithm, property or type of blob.
    NotSupported,
}

impl KspError {
    /// Returns the `SECURITY_STATUS` that the caller receives for this error.
    pub const fn code(&self) -> u32 {
        let (code, _) = self.code_and_name();
        code
    }

    const fn code_and_name(&self) -> (u32, &'static str) {
        match self {
            Self::BadData => (0x8009_0005, "NTE_BAD_DATA"),
            Self::BadFlags => (0x8009_0009, "NTE_BAD_FLAGS"),
            Self::BadKeyset => (0x8009_0016, "NTE_BAD_KEYSET"),
            Self::BadKeyState => (0x8009_000b, "NTE_BAD_KEY_STATE"),
            Self::BadSignature => (0x8009_0006, "NTE_BAD_SIGNATURE"),
            Self::BufferTooSmall => (0x8009_0028, "NTE_BUFFER_TOO_SMALL"),
            Self::Exists => (0x8009_000f, "NTE_EXISTS"),
            Self::Fail(_) => (0x8009_0020, "NTE_FAIL"),
            Self::InternalError => (0x8009_002d, "NTE_INTERNAL_ERROR"),
            Self::InvalidHandle => (0x8009_0026, "NTE_INVALID_HANDLE"),
            Self::InvalidParameter => (0x8009_0027, "NTE_INVALID_PARAMETER"),
            Self::NoMoreItems => (0x8009_002a, "NTE_NO_MORE_ITEMS"),
            Self::NotFound => (0x8009_0011, "NTE_NOT_FOUND"),
            Self::NotSupported => (0x8009_0029, "NTE_NOT_SUPPORTED"),
        }
    }
}

impl fmt::Display for KspError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, name) = self.code_and_name();
        f.write_str(name)?;
        if let Self::Fail(message) = self {
            write!(f, ": {message}")?;
        }
        Ok(())
    }
}

impl std::error::Error for KspError {}

impl From<CallError> for KspError {
    fn from(error: CallError) -> Self {
        let error = strongroom_model::Error::from(error);
        match error.code {
            ReturnCode::SIGNATURE_INVALID | ReturnCode::SIGNATURE_LEN_RANGE => Self::BadSignature,
            _ if error.is_missing_object() => Self::BadKeyset,
            _ => Self::Fail(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_cluster_become_codes_of_windows() {
        let of = |code: ReturnCode| KspError::from(CallError::Request(code.into()));
        assert_eq!(of(ReturnCode::SIGNATURE_INVALID), KspError::BadSignature);
        assert_eq!(of(ReturnCode::OBJECT_HANDLE_INVALID), KspError::BadKeyset);
        assert_eq!(KspError::from(CallError::NoKey), KspError::BadKeyset);
        let other = of(ReturnCode::DEVICE_ERROR).to_string();
        assert!(other.starts_with("NTE_FAIL: ") && other.contains("CKR_DEVICE_ERROR"), "{other}");
    }
}
