//! Recognizes retried calls, so that a retry doesn't create a resource twice.
//!
//! An SDK retries a call when the connection breaks or the response is late. All attempts carry the same
//! invocation ID, and a header with the attempt's number. The response to a call is cached for a few minutes.
//! A retry waits for the earlier attempt to finish, and gets the same response.
//!
//! A first attempt is always executed, even if its ID is in the cache. Different calls can share an ID,
//! because some tests replace the SDK's ID generator.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use strongroom_http::{HeaderMap, HttpRequest};

use crate::{Caller, Exception};

/// How long a response is cached. SDKs stop retrying after about a minute.
const MAX_AGE: Duration = Duration::from_secs(5 * 60);
/// The maximum number of cached responses.
const MAX_RESPONSES: usize = 1024;
/// The maximum length of an invocation ID. SDKs send a UUID.
const MAX_ID_LEN: usize = 128;

/// The headers that carry the invocation ID. The SDKs for PHP and Android use the second name.
const ID_HEADERS: [&str; 2] = ["amz-sdk-invocation-id", "aws-sdk-invocation-id"];
/// The headers whose value starts with the number of earlier attempts, such as `0/0/500`. The SDKs for PHP
/// and Android send such a header, as do early releases of the SDK for Java 2.
const RETRY_HEADERS: [&str; 2] = ["amz-sdk-retry", "aws-sdk-retry"];

type Sha256Digest = [u8; 32];

/// Holds a call's response body once the call has succeeded. The attempt that executes the call keeps the
/// slot locked until it finishes.
type Slot = Arc<Mutex<Option<Vec<u8>>>>;

/// One attempt at a call: the first request, or a retry.
pub(super) struct Attempt {
    /// A digest of the caller, the region and the invocation ID.
    id: Sha256Digest,
    /// A digest of the operation's name and the request body.
    request: Sha256Digest,
    is_retry: bool,
}

/// The responses to recent calls.
#[derive(Default)]
pub(super) struct ResponseCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The latest call with each ID.
    slots: HashMap<Sha256Digest, CachedCall>,
    /// The arrival time, ID and slot of each call, oldest first, for eviction.
    order: VecDeque<(Instant, Sha256Digest, Slot)>,
}

struct CachedCall {
    /// The [`Attempt::request`] digest, which a retry must match.
    request: Sha256Digest,
    slot: Slot,
}

impl Attempt {
    /// Identifies the attempt that a request represents. Returns `None` if the request has no invocation ID.
    pub(super) fn new(request: &HttpRequest<'_>, caller: &Caller, operation: &str) -> Option<Self> {
        let id = invocation_id(request.headers)?;
        let request_digest = Sha256::new().chain_update(format!("{operation}\n")).chain_update(request.body);

        Some(Self {
            id: Sha256::digest(format!("{}\n{}\n{id}", caller.arn(), caller.region)).into(),
            request: request_digest.finalize().into(),
            is_retry: is_retry(request.headers),
        })
    }
}

impl ResponseCache {
    /// Returns the cached response body if `attempt` retries an earlier call, and calls `execute` otherwise.
    /// Errors aren't cached, so the retry of a failed call is executed again.
    pub(super) fn execute_once(
        &self,
        attempt: Option<Attempt>,
        execute: impl FnOnce() -> Result<Vec<u8>, Exception>,
    ) -> Result<Vec<u8>, Exception> {
        let Some(attempt) = attempt else { return execute() };

        // Lock the new slot before publishing it, so that a retry that finds the slot waits for the response.
        let new_slot = Slot::default();
        let new_guard = new_slot.lock();
        let earlier_slot = self.0.lock().find_or_insert(&attempt, &new_slot, Instant::now());
        let mut cached = match &earlier_slot {
            Some(slot) => {
                drop(new_guard);
                slot.lock()
            }
            None => new_guard,
        };

        if let Some(body) = &*cached {
            return Ok(body.clone());
        }

        let body = execute()?;
        *cached = Some(body.clone());
        Ok(body)
    }
}

impl Entries {
    /// Returns the slot of the call that `attempt` retries. If there is no such call, registers `new_slot`
    /// for the attempt's ID and returns `None`.
    fn find_or_insert(&mut self, attempt: &Attempt, new_slot: &Slot, now: Instant) -> Option<Slot> {
        self.evict(now);

        if attempt.is_retry
            && let Some(CachedCall { request, slot }) = self.slots.get(&attempt.id)
            && *request == attempt.request
        {
            return Some(Arc::clone(slot));
        }

        self.slots.insert(attempt.id, CachedCall { request: attempt.request, slot: Arc::clone(new_slot) });
        self.order.push_back((now, attempt.id, Arc::clone(new_slot)));
        None
    }

    /// Evicts expired calls, and as many of the oldest calls as it takes to make space for one more.
    fn evict(&mut self, now: Instant) {
        while let Some((arrived, id, oldest)) = self.order.front() {
            if self.order.len() < MAX_RESPONSES && now.duration_since(*arrived) < MAX_AGE {
                break;
            }

            // Remove the entry only if it's still this call's. A later call with the same ID may have
            // replaced it.
            if self.slots.get(id).is_some_and(|call| Arc::ptr_eq(&call.slot, oldest)) {
                self.slots.remove(id);
            }
            self.order.pop_front();
        }
    }
}

/// Returns the ID that an SDK sends with every attempt of one call.
pub(super) fn invocation_id(headers: &HeaderMap) -> Option<&str> {
    ID_HEADERS.iter().find_map(|name| header_text(headers, name)).filter(|id| id.len() <= MAX_ID_LEN)
}

/// Returns whether the headers mark a request as a retry, as `amz-sdk-request: attempt=2; max=3` does.
pub(super) fn is_retry(headers: &HeaderMap) -> bool {
    let mut pairs = header_text(headers, "amz-sdk-request").unwrap_or_default().split(';');
    let attempt = pairs.find_map(|pair| pair.trim().strip_prefix("attempt="));
    let retries = RETRY_HEADERS.iter().find_map(|name| header_text(headers, name)?.split('/').next());

    count_or_zero(attempt) > 1 || count_or_zero(retries) > 0
}

fn count_or_zero(digits: Option<&str>) -> u32 {
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(id: usize, request: u8, is_retry: bool) -> Attempt {
        Attempt { id: Sha256::digest(id.to_be_bytes()).into(), request: [request; 32], is_retry }
    }

    #[test]
    fn cached_responses_are_limited_by_age_and_count() {
        let mut kept = Entries::default();
        let (start, first) = (Instant::now(), Slot::default());
        assert!(kept.find_or_insert(&attempt(0, 0, false), &first, start).is_none());
        let mut again = |now| kept.find_or_insert(&attempt(0, 0, true), &Slot::default(), now);
        assert!(again(start + MAX_AGE / 2).is_some_and(|slot| Arc::ptr_eq(&slot, &first)));
        assert!(again(start + MAX_AGE).is_none());
        for id in 0..3 * MAX_RESPONSES {
            kept.find_or_insert(&attempt(id, 0, false), &Slot::default(), start + MAX_AGE);
        }
        assert_eq!((kept.slots.len(), kept.order.len()), (MAX_RESPONSES, MAX_RESPONSES));
        // Evicting earlier calls with the same ID must not evict the latest call with that ID.
        for _ in 0..MAX_RESPONSES {
            kept.find_or_insert(&attempt(0, 0, false), &Slot::default(), start + MAX_AGE);
        }
        assert!(kept.find_or_insert(&attempt(0, 0, true), &Slot::default(), start + MAX_AGE).is_some());
    }

    #[test]
    fn only_the_latest_call_with_an_id_is_repeated() {
        let mut kept = Entries::default();
        let mut repeats = |request, is_retry| {
            kept.find_or_insert(&attempt(0, request, is_retry), &Slot::default(), Instant::now()).is_some()
        };
        // Created, deleted, and created again. The first attempt at the last call didn't arrive.
        assert_eq!([repeats(1, false), repeats(2, false), repeats(1, true)], [false; 3]);
        assert!(repeats(1, true) && !repeats(1, false));
    }

    #[test]
    fn clients_say_whether_they_repeat_a_call() {
        for (name, value, right) in [
            ("amz-sdk-request", "attempt=1", false),
            ("amz-sdk-request", "attempt=2; max=3", true),
            ("amz-sdk-request", "ttl=20220902T030107Z;attempt=1;max=4", false),
            ("amz-sdk-request", "ttl=20220902T030107Z; attempt=10; max=12", true),
            ("amz-sdk-request", "max=3", false),
            ("amz-sdk-request", "attempt=many", false),
            ("amz-sdk-retry", "0/0/500", false),
            ("amz-sdk-retry", "1/35/495", true),
            ("aws-sdk-retry", "0/0", false),
            ("aws-sdk-retry", "2/100", true),
            ("user-agent", "attempt=2", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(name, value.parse().unwrap());
            assert_eq!(is_retry(&headers), right, "{name}: {value}");
        }
        assert!(!is_retry(&HeaderMap::new()));
    }
}
