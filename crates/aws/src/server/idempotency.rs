//! Recognizes repeated calls, so that a retry doesn't create a second cluster.
//!
//! Clients repeat a call when the connection breaks or the response is late. All attempts have the same
//! invocation id, and the client counts them. The first one is always carried out, because different calls
//! can have one id, too: tests replace the function that makes ids. Its response is stored for some minutes.
//! A later attempt waits for the former one, and gets its response.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use strongroom_http::{HeaderMap, HttpRequest};

use crate::server::dispatcher::ApiResponse;
use crate::{Caller, Exception};

/// How long responses are stored. Clients give up after about a minute.
const KEPT: Duration = Duration::from_secs(5 * 60);
/// The greatest number of stored responses.
const MOST: usize = 1024;
/// The greatest length of an invocation id. Clients send a UUID.
const LONGEST_ID: usize = 128;

/// The headers with the invocation id. The second is that of the SDKs for PHP and Android.
const IDS: [&str; 2] = ["amz-sdk-invocation-id", "aws-sdk-invocation-id"];
/// The headers with the number of earlier attempts, such as `0/0/500`: of the same SDKs, and of the first
/// ones for Java 2.
const RETRIES: [&str; 2] = ["amz-sdk-retry", "aws-sdk-retry"];

/// An attempt at a call.
pub(crate) struct Attempt {
    /// A digest of the caller and the invocation id.
    id: [u8; 32],
    /// A digest of the operation and the request.
    request: [u8; 32],
    is_repeated: bool,
}

impl Attempt {
    /// Describes an attempt. Returns `None` if the call has no invocation id.
    pub(crate) fn of(request: &HttpRequest<'_>, caller: &Caller, operation: &str) -> Option<Self> {
        let id = invocation_id(request.headers)?;
        let digest =
            |text: String, body: &[u8]| Sha256::new().chain_update(text).chain_update(body).finalize().into();
        Some(Self {
            id: digest(format!("{}\n{}\n{id}", caller.arn(), caller.region), b""),
            request: digest(format!("{operation}\n"), request.body),
            is_repeated: is_repeated(request.headers),
        })
    }
}

/// Returns the id that all attempts of a call have.
pub(crate) fn invocation_id(headers: &HeaderMap) -> Option<&str> {
    IDS.iter().find_map(|name| text(headers, name)).filter(|id| id.len() <= LONGEST_ID)
}

/// Returns whether the client says that it has sent the call before, as in
/// `amz-sdk-request: attempt=2; max=3`.
pub(crate) fn is_repeated(headers: &HeaderMap) -> bool {
    let pairs = text(headers, "amz-sdk-request").unwrap_or_default().split(';');
    let attempt = pairs.filter_map(|pair| pair.trim().strip_prefix("attempt=")).next();
    let retries = RETRIES.iter().find_map(|name| text(headers, name)?.split('/').next());
    let number = |text: Option<&str>| text.and_then(|text| text.parse::<u32>().ok()).unwrap_or_default();
    number(attempt) > 1 || number(retries) > 0
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// The response to an attempt. It's locked until there is one.
type Slot = Arc<Mutex<Option<ApiResponse>>>;

/// The responses to recent calls.
#[derive(Default)]
pub(crate) struct ResponseCache(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    /// The latest call with each id.
    slots: HashMap<[u8; 32], ([u8; 32], Slot)>,
    order: VecDeque<(Instant, [u8; 32], Slot)>,
}

impl ResponseCache {
    /// Calls `perform`, or returns the stored response if the attempt repeats an earlier one. Errors aren't
    /// stored.
    pub(crate) fn once(
        &self,
        attempt: Option<Attempt>,
        perform: impl FnOnce() -> Result<ApiResponse, Exception>,
    ) -> Result<ApiResponse, Exception> {
        let Some(attempt) = attempt else { return perform() };
        let own = Slot::default();
        // Locked before a later attempt can find it.
        let locked = own.lock();
        let former = self.0.lock().place(&attempt, &own, Instant::now());
        let mut response = match &former {
            Some(former) => {
                drop(locked);
                former.lock()
            }
            None => locked,
        };
        if let Some(response) = &*response {
            return Ok(response.clone());
        }
        let new = perform()?;
        *response = Some(new.clone());
        Ok(new)
    }
}

impl Kept {
    /// Returns the place of the former attempt's response if this one repeats it. Else it stores `own` as the
    /// place for the latest.
    fn place(&mut self, attempt: &Attempt, own: &Slot, now: Instant) -> Option<Slot> {
        while let Some((since, id, oldest)) = self.order.front() {
            if self.order.len() < MOST && now.duration_since(*since) < KEPT {
                break;
            }
            if self.slots.get(id).is_some_and(|(_, slot)| Arc::ptr_eq(slot, oldest)) {
                self.slots.remove(id);
            }
            self.order.pop_front();
        }
        let former = self
            .slots
            .get(&attempt.id)
            .filter(|(request, _)| attempt.is_repeated && *request == attempt.request);
        if let Some((_, slot)) = former {
            return Some(Arc::clone(slot));
        }
        self.slots.insert(attempt.id, (attempt.request, Arc::clone(own)));
        self.order.push_back((now, attempt.id, Arc::clone(own)));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(id: usize, request: u8, is_repeated: bool) -> Attempt {
        Attempt { id: Sha256::digest(id.to_be_bytes()).into(), request: [request; 32], is_repeated }
    }

    #[test]
    fn cached_responses_are_limited_by_age_and_count() {
        let mut kept = Kept::default();
        let (start, first) = (Instant::now(), Slot::default());
        assert!(kept.place(&attempt(0, 0, false), &first, start).is_none());
        let mut again = |now| kept.place(&attempt(0, 0, true), &Slot::default(), now);
        assert!(again(start + KEPT / 2).is_some_and(|slot| Arc::ptr_eq(&slot, &first)));
        assert!(again(start + KEPT).is_none());
        for id in 0..3 * MOST {
            kept.place(&attempt(id, 0, false), &Slot::default(), start + KEPT);
        }
        assert_eq!((kept.slots.len(), kept.order.len()), (MOST, MOST));
        // Those with one id leave the latest, until its own time has come.
        for _ in 0..MOST {
            kept.place(&attempt(0, 0, false), &Slot::default(), start + KEPT);
        }
        assert!(kept.place(&attempt(0, 0, true), &Slot::default(), start + KEPT).is_some());
    }

    #[test]
    fn only_the_latest_call_with_an_id_is_repeated() {
        let mut kept = Kept::default();
        let mut repeats = |request, is_repeated| {
            kept.place(&attempt(0, request, is_repeated), &Slot::default(), Instant::now()).is_some()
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
            assert_eq!(is_repeated(&headers), right, "{name}: {value}");
        }
        assert!(!is_repeated(&HeaderMap::new()));
    }
}
