//! A pool of RSA keys that are generated in the background, before clients request them. Only daemons that
//! serve tests enable the pool. The keys exist only in this process's memory, and each is handed out once.
//!
//! Worker threads generate the keys. To avoid slowing other programs down, the workers watch the system's
//! load, and sleep while the machine is busy.
//!
//! The workers keep their normal priority, because a lower one causes a priority inversion. On a busy
//! machine, a thread with idle priority can wait seconds for a core. If that thread holds one of the
//! allocator's locks, clients' requests wait just as long.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::cores::{self, Load};

use super::RsaPrivate;
use super::prime_search::{self, KeySpec};
use crate::Key;
use crate::ffi::prime::{are_prime_searches_stopped, stop_searches};

/// The maximum number of prepared keys with the same size and exponent.
const MAX_KEYS: usize = 8;
/// The maximum number of combinations of size and exponent for which keys are prepared.
const MAX_SPECS: usize = 4;
/// The maximum size of a prepared key in bits. A worker checks the load only between Miller-Rabin rounds, and
/// with larger keys those checks would be too rare.
const MAX_PREPARED_BITS: u32 = 4096;
const MAX_WORKERS: usize = 4;

/// The minimum delay before a worker on a busy machine checks the load again.
const MIN_BUSY_DELAY: Duration = Duration::from_millis(1);
/// The maximum delay before a worker on a busy machine checks the load again.
const MAX_BUSY_DELAY: Duration = Duration::from_millis(32);
/// How long a worker waits on a busy machine before it exits. The next request for a key starts a new worker.
const BUSY_TIMEOUT: Duration = Duration::from_millis(200);

/// The process's pool, or `None` if preparing keys isn't enabled.
static POOL: Mutex<Option<Pool<RsaPrivate>>> = Mutex::new(None);

/// The prepared keys, and the state from which workers choose the next key to generate. `K` is the key type,
/// which tests replace with a placeholder.
struct Pool<K> {
    /// One queue for each [`KeySpec`], ordered from least to most recently requested.
    queues: Vec<Queue<K>>,
    /// The running jobs, one for each worker. A job is the generation of one key with this spec.
    in_progress: Vec<KeySpec>,
}

/// The prepared keys with one size and exponent.
struct Queue<K> {
    spec: KeySpec,
    keys: Vec<K>,
    /// The number of keys to keep ready. The capacity doubles with each request, up to `MAX_KEYS`, so a test
    /// that generates one key causes little background work.
    capacity: usize,
}

/// Enables [`prepare_keys_like`] for this process, and replaces AWS-LC's RSA key generator with a faster
/// parallel search. The side channels of that search haven't been measured, so call this only for tests.
pub fn enable_prepared_keys() {
    pool().get_or_insert_with(Pool::new);
}

/// Starts preparing more keys with the size and the exponent of `key`, which a client has just generated.
/// Does nothing unless `key` is an RSA private key and [`enable_prepared_keys`] was called.
pub fn prepare_keys_like(key: &Key) {
    let Key::RsaPrivate(key) = key else { return };
    let max_workers = max_workers(Load::now(), cores::available());

    let mut pool = pool();
    let Some(pool) = pool.as_mut() else { return };
    pool.record_request(KeySpec::new(key.bits(), &key.public.exponent));

    while pool.in_progress.len() < max_workers
        && let Some(spec) = pool.start_job()
    {
        let worker = thread::Builder::new().name("prepared keys".to_owned()).spawn(move || run_worker(spec));
        if worker.is_err() {
            // Prepared keys are only an optimization, so the job is abandoned without an error.
            pool.finish_job(spec, None);
            return;
        }
    }
}

/// Makes all running and future prime searches fail, and wipes the prepared keys. Call this function when the
/// process is about to exit.
pub fn stop_prime_searches() {
    stop_searches();
    *pool() = None;
}

/// Returns whether this process prepares keys.
pub(super) fn is_enabled() -> bool {
    pool().is_some()
}

/// Removes a prepared key from the pool and returns it, or returns `None` if no such key is ready.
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

    /// Marks the queue for `spec` as the most recently requested, and doubles its capacity. If there are too
    /// many queues, evicts the least recently requested one.
    fn record_request(&mut self, spec: KeySpec) {
        if spec.bits > MAX_PREPARED_BITS {
            return;
        }

        let existing = self.queues.extract_if(.., |queue| queue.spec == spec).next();
        let queue = existing.unwrap_or(Queue { spec, keys: Vec::new(), capacity: 1 });
        self.queues.push(Queue { capacity: MAX_KEYS.min(2 * queue.capacity), ..queue });

        if self.queues.len() > MAX_SPECS {
            self.queues.remove(0);
        }
    }

    /// Assigns a worker to the shortest queue that is below its capacity, preferring recently requested
    /// queues. Returns the spec of the key to generate, or `None` if all queues are full.
    fn start_job(&mut self) -> Option<KeySpec> {
        let unfilled = self.queues.iter().rev().filter(|queue| self.expected_len(queue) < queue.capacity);
        let spec = unfilled.min_by_key(|queue| self.expected_len(queue))?.spec;

        self.in_progress.push(spec);
        Some(spec)
    }

    /// Returns how many keys a queue will have once the running jobs have finished.
    fn expected_len(&self, queue: &Queue<K>) -> usize {
        queue.keys.len() + self.in_progress.iter().filter(|spec| **spec == queue.spec).count()
    }

    /// Completes a job. `key` is `None` if the job has failed. The key is dropped if its queue was evicted in
    /// the meantime.
    fn finish_job(&mut self, spec: KeySpec, key: Option<K>) {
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

/// Returns how many threads may prepare keys. One core always stays free.
///
/// No worker runs if the load is unknown. None runs under a CPU quota either, which shows as fewer
/// `available` cores than the machine has. Even on an idle core, a worker would use up the quota that the
/// clients' requests need.
fn max_workers(load: Option<Load>, available: usize) -> usize {
    match load {
        Some(load) if load.cores <= available => MAX_WORKERS.min(load.cores - 1),
        _ => 0,
    }
}

/// Generates keys, starting with one for `spec`, until all queues are full or a search fails.
fn run_worker(mut spec: KeySpec) {
    loop {
        let key = prime_search::on_this_thread(spec, wait_until_idle).ok();
        let has_failed = key.is_none();

        let mut pool = pool();
        let Some(pool) = pool.as_mut() else { return };
        pool.finish_job(spec, key);
        if has_failed {
            return;
        }

        let Some(next) = pool.start_job() else { return };
        spec = next;
    }
}

/// Sleeps while a client waits for a key or the machine is overloaded. Returns false if the worker should
/// exit, because the wait has timed out or prime searches were stopped.
fn wait_until_idle() -> bool {
    let start = Instant::now();
    while prime_search::has_waiting_caller() || Load::now().is_none_or(Load::is_overloaded) {
        if are_prime_searches_stopped() || start.elapsed() > BUSY_TIMEOUT {
            return false;
        }
        // The delay equals the time waited so far, which results in exponential backoff up to the maximum.
        thread::sleep(start.elapsed().clamp(MIN_BUSY_DELAY, MAX_BUSY_DELAY));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Does all jobs after some requests, and returns the sizes of their keys.
    fn jobs(pool: &mut Pool<()>, requests: &[u32]) -> Vec<u32> {
        for bits in requests {
            pool.record_request(KeySpec::new(*bits, &[3]));
        }
        let jobs: Vec<_> = std::iter::from_fn(|| pool.start_job()).collect();
        for spec in &jobs {
            pool.finish_job(*spec, Some(()));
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
