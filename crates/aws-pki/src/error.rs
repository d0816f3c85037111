//! The error type of this crate, and its conversion to the exceptions of AWS Private CA.

use strongroom_aws::Exception;
use thiserror::Error;

/// The result of this crate's functions.
pub type Result<T, E = PkiError> = std::result::Result<T, E>;

/// Why a call failed. Each variant corresponds to an exception of AWS Private CA, and holds the message for
/// the caller. The message identifies the request member that is at fault.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PkiError {
    /// A CSR is corrupt or contradicts itself.
    #[error("{0}")]
    MalformedCsr(String),
    /// An imported certificate is corrupt, or has an extension that the CA can't enforce.
    #[error("{0}")]
    MalformedCertificate(String),
    /// An imported certificate doesn't belong to the CA or to the rest of its chain.
    #[error("{0}")]
    CertificateMismatch(String),
    /// A member has a value that can't be used.
    #[error("{0}")]
    InvalidArgs(String),
    /// The request isn't allowed for the CA's type or in its current state.
    #[error("{0}")]
    InvalidRequest(String),
    /// A certificate violates a limit on its validity, path length or names.
    #[error("{0}")]
    Validation(String),
    /// The request was valid, but the server failed.
    #[error("{0}")]
    Internal(String),
}

impl From<PkiError> for Exception {
    fn from(error: PkiError) -> Self {
        match error {
            PkiError::MalformedCsr(message) => Self::new(400, "MalformedCSRException", message),
            PkiError::MalformedCertificate(message) => {
                Self::new(400, "MalformedCertificateException", message)
            }
            PkiError::CertificateMismatch(message) => Self::new(400, "CertificateMismatchException", message),
            PkiError::InvalidArgs(message) => Self::new(400, "InvalidArgsException", message),
            PkiError::InvalidRequest(message) => Self::new(400, "InvalidRequestException", message),
            PkiError::Validation(message) => Self::new(400, "ValidationException", message),
            PkiError::Internal(message) => Self::new(500, "InternalFailure", message),
        }
    }
}

/// Treats a DER error as an internal error, which is right only while encoding. Code that decodes a client's
/// data must not use this conversion, but report which request member is malformed.
impl From<der::Error> for PkiError {
    fn from(error: der::Error) -> Self {
        Self::Internal(format!("The result can't be encoded ({error}). This is a bug in Strongroom."))
    }
}
