//! The errors of S3 requests, and the rules that decide which of them are retried.

use std::fmt;

use strongroom_aws::https::{CaFileError, HandshakeFailure, handshake_failure};
use ureq::http::StatusCode;

use super::MAX_PREFIX_LEN;
use super::credentials::CredentialsError;
use super::location::EndpointError;

/// S3's error codes that are transient, even with an HTTP status that usually means a permanent error.
const TRANSIENT_CODES: [&str; 5] =
    ["RequestTimeout", "SlowDown", "Throttling", "PriorRequestNotComplete", "OperationAborted"];
/// S3's error codes for credentials that have expired or were replaced. The next request looks up new
/// credentials, so it may succeed.
const STALE_CREDENTIALS_CODES: [&str; 4] =
    ["ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId"];

/// The reasons why a bucket can't be used.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// The configured prefix is too long.
    #[error("backups.bucket.prefix can have at most {MAX_PREFIX_LEN} bytes")]
    LongPrefix,
    /// The configured endpoint is invalid.
    #[error("backups.bucket.endpoint {endpoint}: {error}")]
    Endpoint {
        /// The configured endpoint.
        endpoint: String,
        /// What is wrong with the endpoint.
        error: EndpointError,
    },
    /// A request to the bucket failed.
    #[error("a request to the bucket {bucket} to {action} {key} failed: {error}; {}", error.hint(*action))]
    Request {
        /// The bucket's endpoint and name.
        bucket: String,
        /// The purpose of the request.
        action: Action,
        /// The object key of the archive.
        key: String,
        /// The cause of the failure.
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
    /// Returns whether the service responded that the object doesn't exist.
    pub(crate) fn is_not_found(&self) -> bool {
        let Self::Request { error, .. } = self else { return false };
        matches!(&**error, RequestError::Rejected { reason, .. } if reason.contains("NoSuchKey"))
    }

    /// Returns whether an immediate retry of the request may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Request { error, .. } => error.is_transient(),
            Self::Credentials(CredentialsError::Unreadable(error)) => error.is_retryable(),
            _ => false,
        }
    }

    /// Returns whether the service rejected the request for a reason that neither a retry nor fresh
    /// credentials would fix.
    pub(super) fn is_permanent_rejection(&self) -> bool {
        let Self::Request { error, .. } = self else { return false };
        !error.is_transient() && error.code().is_some_and(|code| !STALE_CREDENTIALS_CODES.contains(&code))
    }
}

/// The purpose of a request to a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Upload,
    Download,
    Delete,
}

impl fmt::Display for Action {
    /// Writes the verb that completes "a request to …" in [`BucketError::Request`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Upload => "upload",
            Self::Download => "download",
            Self::Delete => "delete",
        })
    }
}

/// The ways in which a single request can fail.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The service responded with an error status. `reason` is `" CODE: MESSAGE"` or `" CODE"`, and is empty
    /// if the response had no error code.
    #[error("{status}{reason}")]
    Rejected { status: StatusCode, reason: String },
    #[error("it has too many versions, and the rest will be deleted later")]
    TooManyVersions,
    #[error("the file on this machine can't be used: {0}")]
    File(std::io::Error),
    #[error(transparent)]
    Connection(#[from] ureq::Error),
}

impl RequestError {
    /// Returns S3's error code if the service rejected the request. The code is empty if the response had
    /// none.
    fn code(&self) -> Option<&str> {
        let Self::Rejected { reason, .. } = self else { return None };
        reason.trim_start().split(':').next()
    }

    fn is_transient(&self) -> bool {
        use ureq::Error::{ConnectionFailed, HostNotFound, Io, Timeout};
        match self {
            Self::Rejected { status, .. } => {
                matches!(status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504)
                    || self.code().is_some_and(|code| TRANSIENT_CODES.contains(&code))
            }
            Self::Connection(error) => {
                matches!(error, Io(_) | ConnectionFailed | HostNotFound | Timeout(_))
            }
            Self::TooManyVersions | Self::File(_) => false,
        }
    }

    /// Returns the advice that ends the error message.
    fn hint(&self, action: Action) -> &'static str {
        match self {
            Self::Rejected { .. } if self.is_transient() => {
                "the service is busy or failing, so try again later"
            }
            // Without `s3:ListBucket`, S3 also returns `AccessDenied` for a missing object (Amazon S3 API,
            // "GetObject"), so the hint mentions both causes. `is_not_found` doesn't count this case: with
            // write-only credentials, each new backup would look lost, and would be replaced immediately.
            Self::Rejected { .. } if action == Action::Download && self.code() == Some("AccessDenied") => {
                "the backup file may be lost, because without s3:ListBucket, S3 returns the same error for \
                 a missing object: grant s3:GetObject and s3:ListBucket to the credentials in \
                 [backups.bucket]"
            }
            Self::Connection(error) if is_untrusted_certificate(error) => {
                "install the system's CA certificates (ca-certificates), or set ca_file in [backups.bucket] of the \
                 configuration, and restart the daemon"
            }
            Self::Connection(ureq::Error::Timeout(_)) => {
                "check the network and the endpoint in [backups.bucket], and try again"
            }
            _ => "check [backups.bucket] in the configuration",
        }
    }
}

fn is_untrusted_certificate(error: &ureq::Error) -> bool {
    // The error for an empty trust store has no variant of its own, so it's recognized by its message.
    matches!(handshake_failure(error), Some(HandshakeFailure::Trust))
        || error.to_string().contains("No CA certificates")
}
