//! RSA keys that a daemon for tests generates before a client asks for them. They exist only in this
//! process's memory, and each is handed out once.
//!
//! Idle priority alone wouldn't keep that work out of the way. Linux compares priorities only within a
//! session or a container, and a starving thread delays the end of its process. So the workers also watch the
//! load.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::cores::{self, Load};

use super::RsaPrivate;
use super::prime_search::{self, KeySpec};
use crate::Key;
use crate::ffi::prime::{are_prime_searches_stopped, stop_searches};

/// The most prepared keys with one size and exponent.
const MAX_KEYS: usize = 8;
/// The most combinations of size and exponent.
const MAX_SPECS: usize = 4;
/// The largest prepared key in bits. With larger ones, a worker would check the load too seldom.
const MAX_BITS: u32 = 4096;
const MAX_WORKERS: usize = 4;
/// The first and the longest pause of a worker on a busy machine.
const PAUSES: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(32)];
/// The time after which a worker on a busy machine gives up, until the next request for a key.
const BUSY_TIMEOUT: Duration = Duration::from_millis(200);

/// `None` unless this process prepares keys.
static POOL: Mutex<Option<Pool<RsaPrivate>>> = Mutex::new(None);

/// The prepared keys, and the decision which one is next.
struct Pool<K> {
    /// The least recently requested comes first.
    queues: Vec<Queue<K>>,
    /// What each worker is generating.
    in_progress: Vec<KeySpec>,
}

struct Queue<K> {
    spec: KeySpec,
    keys: Vec<K>,
    /// It grows with each request, so that a test with one key causes little work.
    capacity: usize,
}

/// Turns [`prepare_keys_like`] on for this process, and replaces AWS-LC's generator of RSA keys by a parallel
/// search. Only daemons for tests call it.
pub fn enable_prepared_keys() {
    pool().get_or_insert_with(Pool::new);
}

/// Begins to prepare further keys like one that a client has just generated, if it's an RSA key.
pub fn prepare_keys_like(key: &Key) {
    let Key::RsaPrivate(key) = key else { return };
    let workers = max_workers(Load::now(), cores::available());
    let mut pool = pool();
    let Some(pool) = pool.as_mut() else { return };
    pool.note_request(KeySpec::new(key.bits(), &key.public.exponent));
    while pool.in_progress.len() < workers
        && let Some(spec) = pool.begin()
    {
        if thread::Builder::new().name("prepared keys".to_owned()).spawn(move || work(spec)).is_err() {
            return pool.finish(spec, None);
        }
    }
}

/// Makes every present and future search for a prime fail, and wipes the prepared keys. Call it when the
/// process is about to end.
pub fn stop_prime_searches() {
    stop_searches();
    *pool() = None;
}

/// Returns whether this process prepares keys.
pub(super) fn is_enabled() -> bool {
    pool().is_some()
}

/// Removes a prepared key from the pool.
pub(super) fn take(spec: KeySpec) -> Option<RsaPrivate> {
    pool().as_mut()?.queue(spec)?.keys.pop()
}

impl<K> Pool<K> {
    const fn new() -> Self {
        Self { queues: Vec::new(), in_progress: Vec::new() }
    }

    fn queue(&mut self, spec: KeySpec) -> Option<&mut Queue<K>> {
        self.queues.iter_mut().find(|queue| queue.spec == spec)
    }

    fn note_request(&mut self, spec: KeySpec) {
        if spec.bits > MAX_BITS {
            return;
        }
        let known = self.queues.extract_if(.., |queue| queue.spec == spec).next();
        let queue = known.unwrap_or(Queue { spec, keys: Vec::new(), capacity: 1 });
        self.queues.push(Queue { capacity: MAX_KEYS.min(2 * queue.capacity), ..queue });
        if self.queues.len() > MAX_SPECS {
            self.queues.remove(0);
        }
    }

    /// Returns the next job: a key for the shortest queue that has room.
    fn begin(&mut self) -> Option<KeySpec> {
        let expected = |queue: &&Queue<K>| {
            queue.keys.len() + self.in_progress.iter().filter(|spec| **spec == queue.spec).count()
        };
        let open = self.queues.iter().rev().filter(|queue| expected(queue) < queue.capacity);
        let spec = open.min_by_key(expected)?.spec;
        self.in_progress.push(spec);
        Some(spec)
    }

    fn finish(&mut self, spec: KeySpec, key: Option<K>) {
        if let Some(job) = self.in_progress.iter().position(|other| *other == spec) {
            self.in_progress.swap_remove(job);
        }
        if let Some(queue) = self.queue(spec) {
            queue.keys.extend(key);
        }
    }
}

fn pool() -> MutexGuard<'static, Option<Pool<RsaPrivate>>> {
    POOL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns how many threads may prepare keys. One core stays free. Under a CPU quota, even work on an idle
/// core uses up the time that calls need.
fn max_workers(load: Option<Load>, available: usize) -> usize {
    load.filter(|load| load.cores <= available).map_or(0, |load| MAX_WORKERS.min(load.cores - 1))
}

fn work(mut spec: KeySpec) {
    let has_idle_priority = cores::set_idle_priority();
    loop {
        let key = prime_search::on_this_thread(spec, || has_idle_priority && wait_until_idle()).ok();
        let has_failed = key.is_none();
        let next = pool().as_mut().and_then(|pool| {
            pool.finish(spec, key);
            if has_failed { None } else { pool.begin() }
        });
        let Some(next) = next else { return };
        spec = next;
    }
}

/// Sleeps while anybody else needs this thread's core. Returns false if the worker should end.
fn wait_until_idle() -> bool {
    let begun = Instant::now();
    while prime_search::has_waiting_caller() || Load::now().is_none_or(Load::is_overloaded) {
        if are_prime_searches_stopped() || begun.elapsed() > BUSY_TIMEOUT {
            return false;
        }
        thread::sleep(begun.elapsed().clamp(PAUSES[0], PAUSES[1]));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Does all jobs after some requests, and returns the sizes of their keys.
    fn jobs(pool: &mut Pool<()>, requests: &[u32]) -> Vec<u32> {
        for bits in requests {
            pool.note_request(KeySpec::new(*bits, &[3]));
        }
        let jobs: Vec<_> = std::iter::from_fn(|| pool.begin()).collect();
        for spec in &jobs {
            pool.finish(*spec, Some(()));
        }
        assert_eq!(pool.in_progress, []);
        jobs.iter().map(|spec| spec.bits).collect()
    }

    #[test]
    fn pool_grows_with_requests_up_to_its_limits() {
        let mut pool = Pool::new();
        assert!(jobs(&mut pool, &[]).is_empty() && jobs(&mut pool, &[8192]).is_empty());
        assert_eq!(jobs(&mut pool, &[4096, 2048]), [2048, 4096, 2048, 4096]);
        assert_eq!(jobs(&mut pool, &[4096; 100]), [4096; MAX_KEYS - 2]);
        jobs(&mut pool, &[1024, 1026, 1028]);
        assert_eq!(Vec::from_iter(pool.queues.iter().map(|queue| queue.spec.bits)), [4096, 1024, 1026, 1028]);
        assert!(pool.queue(KeySpec::new(4096, &[1, 0, 1])).is_none());
    }

    #[test]
    fn one_core_a_quota_or_an_unknown_load_allow_no_worker() {
        let workers = |cores, available| max_workers(Some(Load { cores, runnable: 1 }), available);
        assert_eq!([workers(1, 1), workers(64, 8), max_workers(None, 8)], [0; 3]);
        assert_eq!([workers(2, 2), workers(64, 64)], [1, MAX_WORKERS]);
    }
}
