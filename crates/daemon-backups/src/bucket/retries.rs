//! Retries requests after transient errors, as the standard mode of AWS's SDKs does ("Retry behavior":
//! <https://docs.aws.amazon.com/sdkref/latest/guide/feature-retry-behavior.html>).

use std::time::Duration;

use strongroom_crypto::random;

use super::BucketError;

const MAX_ATTEMPTS: u32 = 3;
/// The maximum delay before the first retry. The maximum doubles with each further retry.
const BASE_DELAY: Duration = Duration::from_millis(500);

/// Calls `send` until it succeeds, fails with a permanent error, or has been called [`MAX_ATTEMPTS`] times.
pub(super) fn with_retries<T>(mut send: impl FnMut() -> Result<T, BucketError>) -> Result<T, BucketError> {
    for retry in 0..MAX_ATTEMPTS - 1 {
        match send() {
            Err(error) if error.is_transient() => {
                tracing::info!("a request is retried: {error}");
                std::thread::sleep(backoff(retry));
            }
            result => return result,
        }
    }
    send()
}

/// Returns a random delay between zero and `BASE_DELAY * 2^retry` (exponential backoff with full jitter).
fn backoff(retry: u32) -> Duration {
    let [jitter] = random::bytes();
    BASE_DELAY * (u32::from(jitter) << retry) / u32::from(u8::MAX)
}
