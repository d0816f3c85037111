//! Retries requests after transient errors, as the standard mode of AWS's SDKs does ("Retry behavior":
//! <https://docs.aws.amazon.com/sdkref/latest/guide/feature-retry-behavior.html>).

use std::time::Duration;

use strongroom_crypto::random;

use super::BucketError;
use super::error::RequestError;

const ATTEMPTS: u32 = 3;
/// The longest delay before the first retry. It doubles for each further one.
const BASE_DELAY: Duration = Duration::from_millis(500);
/// The codes of S3 that are transient although their status is below 500.
const TRANSIENT_CODES: [&str; 4] = ["RequestTimeout", "SlowDown", "Throttling", "PriorRequestNotComplete"];

/// Sends a request until it succeeds, fails for good, or has had all its attempts.
pub(super) fn with_retries<T>(mut send: impl FnMut() -> Result<T, BucketError>) -> Result<T, BucketError> {
    for retry in 0..ATTEMPTS - 1 {
        match send() {
            Err(BucketError::Request { error, .. }) if is_transient(&error) => {
                tracing::info!("a request to the bucket has failed, and is retried: {error}");
                let [jitter] = random::bytes();
                std::thread::sleep(BASE_DELAY * (u32::from(jitter) << retry) / 255);
            }
            outcome => return outcome,
        }
    }
    send()
}

fn is_transient(error: &RequestError) -> bool {
    match error {
        RequestError::Refused { status, reason } => {
            let code = reason.trim_start().split(':').next().unwrap_or_default();
            matches!(status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504) || TRANSIENT_CODES.contains(&code)
        }
        // A whole transfer has had minutes already.
        RequestError::Connection(error) => matches!(
            error,
            ureq::Error::Io(_) | ureq::Error::ConnectionFailed | ureq::Error::Timeout(ureq::Timeout::Connect)
        ),
        RequestError::TooManyVersions | RequestError::File(_) => false,
    }
}
