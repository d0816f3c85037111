//! The errors of a bucket.

use strongroom_aws::https::CaFileError;
use ureq::http::StatusCode;

use super::MAX_PREFIX;
use super::credentials::CredentialsError;
use super::location::EndpointError;

/// Why a bucket can't be used.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// The configured prefix is too long.
    #[error("backups.bucket.prefix can have at most {MAX_PREFIX} bytes")]
    LongPrefix,
    /// The configured endpoint is invalid.
    #[error("backups.bucket.endpoint {endpoint}: {error}")]
    Endpoint {
        /// The configured endpoint.
        endpoint: String,
        /// The cause.
        error: EndpointError,
    },
    /// A request failed.
    #[error("the bucket {bucket} doesn't {action} {key}: {error}; see [backups.bucket] of the configuration")]
    Request {
        /// The bucket's name.
        bucket: String,
        /// What the request does: `take`, `give` or `delete`.
        action: &'static str,
        /// The image's key in the bucket.
        key: String,
        /// The cause.
        error: Box<RequestError>,
    },
    /// The configured CA file can't be used.
    #[error(transparent)]
    CaFile(#[from] CaFileError),
    /// There are no usable credentials.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
}

impl BucketError {
    /// Returns whether the bucket has answered that it has no such object.
    pub(crate) fn is_not_found(&self) -> bool {
        let Self::Request { error, .. } = self else { return false };
        matches!(&**error, RequestError::Refused { reason, .. } if reason.contains("NoSuchKey"))
    }
}

/// Why a request to a bucket failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// `reason` is the service's code and message after a space, or empty.
    #[error("{status}{reason}")]
    Refused { status: StatusCode, reason: String },
    #[error("it has too many versions, and the rest will be deleted later")]
    TooManyVersions,
    #[error("the file on this machine can't be used: {0}")]
    File(std::io::Error),
    #[error(transparent)]
    Connection(#[from] ureq::Error),
}
