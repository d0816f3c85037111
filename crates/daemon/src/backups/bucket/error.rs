//! The errors of a bucket.

use ureq::http::StatusCode;

use super::MAX_PREFIX;
use super::credentials::CredentialsError;
use super::location::EndpointError;
use crate::aws::https::CaFileError;

/// Why a bucket can't be used.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    #[error("backups.bucket.prefix has {MAX_PREFIX} bytes at most")]
    LongPrefix,
    #[error("backups.bucket.endpoint {endpoint}: {error}")]
    Endpoint { endpoint: String, error: EndpointError },
    /// `action` is `take`, `give` or `delete`, and `key` names an image.
    #[error("the bucket {bucket} doesn't {action} {key}: {error}; see [backups.bucket] of the configuration")]
    Request { bucket: String, action: &'static str, key: String, error: Box<RequestError> },
    #[error(transparent)]
    CaFile(#[from] CaFileError),
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
}

/// Why a request to a bucket failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// `reason` is the service's code and message after a space, or empty.
    #[error("{status}{reason}")]
    Refused { status: StatusCode, reason: String },
    #[error("it has too many versions, and the rest will be deleted later")]
    TooManyVersions,
    #[error(transparent)]
    Connection(#[from] ureq::Error),
}
