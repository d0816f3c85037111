//! The errors of this crate.

use strongroom_aws::Exception;
use thiserror::Error;

/// The result of this crate's functions.
pub type Result<T, E = PkiError> = std::result::Result<T, E>;

/// Why a call failed, by the exception that AWS has for it. The message names the member of the request.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PkiError {
    /// A CSR is damaged or contradicts itself.
    #[error("{0}")]
    MalformedCsr(String),
    /// An imported certificate is damaged, or has an extension that an authority can't obey.
    #[error("{0}")]
    MalformedCertificate(String),
    /// An imported certificate doesn't belong to the authority or to its chain.
    #[error("{0}")]
    CertificateMismatch(String),
    /// A member has a value that can't be used.
    #[error("{0}")]
    InvalidArgs(String),
    /// The members don't suit the type of the authority.
    #[error("{0}")]
    InvalidRequest(String),
    /// A certificate breaks a limit on its validity, path length or names.
    #[error("{0}")]
    Validation(String),
    /// The server failed, and the request was valid.
    #[error("{0}")]
    Internal(String),
}

impl From<PkiError> for Exception {
    fn from(error: PkiError) -> Self {
        match error {
            PkiError::MalformedCsr(why) => Self::new(400, "MalformedCSRException", why),
            PkiError::MalformedCertificate(why) => Self::new(400, "MalformedCertificateException", why),
            PkiError::CertificateMismatch(why) => Self::new(400, "CertificateMismatchException", why),
            PkiError::InvalidArgs(why) => Self::new(400, "InvalidArgsException", why),
            PkiError::InvalidRequest(why) => Self::new(400, "InvalidRequestException", why),
            PkiError::Validation(why) => Self::new(400, "ValidationException", why),
            PkiError::Internal(why) => Self::new(500, "InternalFailure", why),
        }
    }
}

/// For encoding only: the readers of a client's data name the member instead.
impl From<der::Error> for PkiError {
    fn from(error: der::Error) -> Self {
        Self::Internal(format!("The result can't be encoded ({error}). This is a bug in Strongroom."))
    }
}
