//! The errors of a bucket.

use strongroom_aws::https::{CaFileError, HandshakeFailure, handshake_failure};
use ureq::http::StatusCode;

use super::MAX_PREFIX;
use super::credentials::CredentialsError;
use super::location::EndpointError;

/// The codes of S3 that are transient although their status is below 500.
const TRANSIENT_CODES: [&str; 5] =
    ["RequestTimeout", "SlowDown", "Throttling", "PriorRequestNotComplete", "OperationAborted"];
/// The codes for credentials that have expired or were replaced. The next request looks for new ones.
const STALE_CREDENTIALS_CODES: [&str; 4] =
    ["ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId"];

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
    #[error("the bucket {bucket} doesn't {action} {key}: {error}; {}", error.remedy(action))]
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

    /// Returns whether the same request may succeed in a moment.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Request { error, .. } => error.is_transient(),
            Self::Credentials(CredentialsError::Unreadable(error)) => error.is_retryable(),
            _ => false,
        }
    }

    /// Returns whether the bucket has refused a request, and would do so again.
    pub(super) fn is_final_refusal(&self) -> bool {
        let Self::Request { error, .. } = self else { return false };
        !error.is_transient() && error.code().is_some_and(|code| !STALE_CREDENTIALS_CODES.contains(&code))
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

impl RequestError {
    /// Returns the code of a refusal, which is empty if the answer had none.
    fn code(&self) -> Option<&str> {
        let Self::Refused { reason, .. } = self else { return None };
        reason.trim_start().split(':').next()
    }

    fn is_transient(&self) -> bool {
        use ureq::Error::{ConnectionFailed, HostNotFound, Io, Timeout};
        match self {
            Self::Refused { status, .. } => {
                matches!(status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504)
                    || self.code().is_some_and(|code| TRANSIENT_CODES.contains(&code))
            }
            Self::Connection(error) => {
                matches!(error, Io(_) | ConnectionFailed | HostNotFound | Timeout(_))
            }
            Self::TooManyVersions | Self::File(_) => false,
        }
    }

    fn remedy(&self, action: &str) -> &'static str {
        match self {
            Self::Refused { .. } if self.is_transient() => {
                "the service is busy or failing, so try again later"
            }
            // Amazon S3 API, "GetObject". The image doesn't count as damaged: with credentials that may only
            // write, the schedule would replace each new backup at once.
            Self::Refused { .. } if action == "give" && self.code() == Some("AccessDenied") => {
                "the image may be lost, because without s3:ListBucket that is also the answer for a missing object: \
                 allow s3:GetObject and s3:ListBucket to the credentials of [backups.bucket]"
            }
            Self::Connection(error) if is_untrusted(error) => {
                "install the system's CA certificates (ca-certificates), or set ca_file in [backups.bucket] of the \
                 configuration, and restart the daemon"
            }
            Self::Connection(ureq::Error::Timeout(_)) => {
                "check the network and the endpoint in [backups.bucket], and try again"
            }
            _ => "see [backups.bucket] of the configuration",
        }
    }
}

fn is_untrusted(error: &ureq::Error) -> bool {
    // Only its text tells the error of an empty trust store from others.
    matches!(handshake_failure(error), Some(HandshakeFailure::Trust))
        || error.to_string().contains("No CA certificates")
}
