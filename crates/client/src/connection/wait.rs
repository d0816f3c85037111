//! Decides how a caller waits for a reply: by spinning first, or by sleeping immediately.
//!
//! If a core goes idle while the node signs, waking the core takes longer than the signature itself,
//! especially on a virtual machine. A caller therefore *spins*: it polls its connection for up to `spin_us`
//! microseconds before it sleeps. Spinning pays off only under three conditions:
//!
//! - The client has no other request in flight. With two requests, the cores stay awake anyway, and spinning
//!   would take CPU time from the node.
//! - There is a second core, and no other thread needs this one. The caller yields periodically, and measures
//!   the *gap* between two polls. If a long gap shows that another thread took the core, the caller stops
//!   spinning. If that happens to many calls, later calls skip spinning too. Gaps without a context switch,
//!   such as those that a hypervisor causes, don't count.
//! - The reply arrives within `spin_us`. The client learns this for each kind of request. After a spin that
//!   times out, the next request of that kind skips spinning. Each further timeout doubles the number of
//!   skipped requests, up to [`MAX_SKIPPED`], and one success resets it. In effect, the client doesn't spin
//!   for slow operations such as RSA.
//!
//! The node's busy-waiting (`crates/daemon-listener/src/busy_wait.rs`) is separate code, because it has
//! different inputs: the node sees the requests of all clients, and doesn't know whether another request will
//! come. `benches/echo.rs` measures the client's side.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use strongroom_os::spin::{self, Spinner};
use strongroom_wire::{Properties, Request, WakePolicy};

use super::channel::Channel;
use crate::sync::CachePadded;

/// The number of entries in the hash table of spin histories. Kinds of request that collide share an entry.
const HISTORY_COUNT: usize = 64;
/// The maximum number of requests of one kind that skip spinning after a timeout.
const MAX_SKIPPED: u32 = 256;
/// A gap longer than this suggests that another thread needed the core. Sleeping is then better than
/// spinning: a thread that yields may wait a full time slice for the core, but a sleeping thread is woken at
/// once.
const GAP_THRESHOLD: Duration = Duration::from_micros(3);
/// A gap longer than this means that another program ran for a full time slice.
const TIME_SLICE: Duration = Duration::from_micros(500);
/// The amount that a short gap adds to the contention score. Each spinning request subtracts 1, so the score
/// grows if more than a quarter of the requests have a gap.
const GAP_SCORE: u32 = 4;
/// The contention score at which the core counts as contended.
const MAX_SCORE: u32 = 16;
/// The number of requests of one kind that skip spinning once the core counts as contended. A successful spin
/// doesn't reset this count, because with more clients than cores, some spins succeed at the others' expense.
const SKIPPED_AFTER_GAPS: u32 = 64;
/// The number of requests of one kind that skip spinning if a full time slice is lost soon after other gaps.
/// It's large, because one time slice lasts as long as hundreds of requests.
const SKIPPED_AFTER_SLICES: u32 = 4096;
/// The number of requests in flight per core at which batching starts. `batching.rs` explains the choice.
const BATCHING_THRESHOLD_PER_CORE: usize = 2;

/// A client's settings for waiting for replies, and its record of when spinning has paid off.
#[derive(Debug)]
pub(crate) struct WaitStrategy {
    /// The maximum time that one request spins.
    spin_budget: Duration,
    /// The maximum time that a node may take to reply.
    timeout: Option<Duration>,
    /// Always [`GAP_THRESHOLD`], except in tests.
    gap_threshold: Duration,
    /// Always [`TIME_SLICE`], except in tests.
    time_slice: Duration,
    /// Always [`spin::was_preempted`], except in tests.
    was_preempted: fn() -> bool,
    /// The number of this client's requests that are in flight.
    in_flight: CachePadded<AtomicUsize>,
    /// The cached number of cores, or 0 before the first use.
    cores: AtomicUsize,
    histories: [SpinHistory; HISTORY_COUNT],
}

/// The recent results of spinning for one kind of request. Concurrent updates may get lost, which affects
/// only performance.
#[derive(Debug)]
struct SpinHistory {
    /// The number of further requests that skip spinning.
    skip: AtomicU32,
    /// The value that `skip` gets after the next timeout. It doubles with each timeout.
    penalty: AtomicU32,
    /// The contention score, up to [`MAX_SCORE`]. It grows when other threads take the core during a spin.
    score: AtomicU32,
}

/// A guard that counts a request as in flight until it's dropped.
#[derive(Debug)]
pub(crate) struct InFlight<'a> {
    strategy: &'a WaitStrategy,
    /// The number of other requests that were in flight when this request started.
    others: usize,
}

/// Reads a reply. If spinning is likely to pay off, the first read polls before it sleeps.
pub(crate) struct SpinningReader<'a> {
    channel: &'a mut Channel,
    strategy: &'a WaitStrategy,
    timeout: Option<Duration>,
    /// The history to update if the next read should spin, and `None` if it should sleep immediately.
    spin: Option<&'a SpinHistory>,
}

impl WaitStrategy {
    /// Creates a strategy that spins for at most `spin_us` microseconds, and then sleeps for at most
    /// `timeout`.
    pub(crate) fn new(spin_us: u64, timeout: Option<Duration>) -> Self {
        Self {
            spin_budget: Duration::from_micros(spin_us),
            timeout,
            gap_threshold: GAP_THRESHOLD,
            time_slice: TIME_SLICE,
            was_preempted: spin::was_preempted,
            in_flight: CachePadded(AtomicUsize::new(0)),
            cores: AtomicUsize::new(0),
            histories: [const { SpinHistory::new() }; HISTORY_COUNT],
        }
    }

    /// Counts a request as in flight until the returned guard is dropped.
    pub(crate) fn start_request(&self) -> InFlight<'_> {
        let others = self.in_flight.0.fetch_add(1, Ordering::Relaxed);
        InFlight { strategy: self, others }
    }

    /// Returns the number of cores that this process may use.
    pub(crate) fn cores(&self) -> usize {
        let mut cores = self.cores.load(Ordering::Relaxed);
        if cores == 0 {
            cores = std::thread::available_parallelism().map_or(1, usize::from);
            self.cores.store(cores, Ordering::Relaxed);
        }
        cores
    }
}

impl InFlight<'_> {
    /// Returns a reader for the reply to `request`, and decides whether that reader spins.
    pub(crate) fn reply_reader<'a>(
        &'a self,
        channel: &'a mut Channel,
        request: &Request,
    ) -> SpinningReader<'a> {
        let strategy = self.strategy;
        let properties = request.properties();
        let timeout =
            strategy.timeout.map(|timeout| timeout.saturating_mul(properties.work.timeout_factor()));

        // Spin (busy-wait for the reply) only if there is a second core, on which the node can work in the
        // meantime.
        let history = &strategy.histories[history_index(&properties)];
        let should_spin = self.others == 0
            && !strategy.spin_budget.is_zero()
            && history.try_start_spin()
            && strategy.cores() > 1;

        let spin = if should_spin { Some(history) } else { None };
        SpinningReader { channel, strategy, timeout, spin }
    }

    /// Selects how the caller and the node sleep if they share memory. [`WakePolicy`] explains the choice.
    pub(crate) fn wake_policy(&self) -> WakePolicy {
        if self.others > 0 && self.others < self.strategy.cores() {
            WakePolicy::NearWaker
        } else {
            WakePolicy::Anywhere
        }
    }

    /// Returns whether enough requests are in flight for batching to save time.
    pub(crate) fn should_batch(&self) -> bool {
        self.others >= self.strategy.cores() * BATCHING_THRESHOLD_PER_CORE
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.strategy.in_flight.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl SpinHistory {
    const fn new() -> Self {
        Self { skip: AtomicU32::new(0), penalty: AtomicU32::new(1), score: AtomicU32::new(0) }
    }

    /// Returns whether the next request may spin. This uses up one skip if any are left, and otherwise lowers
    /// the contention score.
    fn try_start_spin(&self) -> bool {
        if count_down(&self.skip) {
            return false;
        }

        count_down(&self.score);
        true
    }

    /// Records that a reply arrived while the caller was spinning.
    fn record_success(&self) {
        // Avoid a redundant write, which would take the cache line away from other cores.
        if self.penalty.load(Ordering::Relaxed) != 1 {
            self.penalty.store(1, Ordering::Relaxed);
        }
    }

    /// Records that another thread took the core while the caller was spinning.
    fn record_gap(&self, is_full_time_slice: bool) {
        let previous_score = self.score.load(Ordering::Relaxed);
        let score = if is_full_time_slice { MAX_SCORE } else { (previous_score + GAP_SCORE).min(MAX_SCORE) };
        self.score.store(score, Ordering::Relaxed);

        // Stop spinning for many requests if this thread has lost the core for a full time slice, and has
        // also lost it shortly before. Otherwise, a maximal score stops spinning for fewer requests.
        if is_full_time_slice && previous_score > GAP_SCORE {
            self.skip.store(SKIPPED_AFTER_SLICES, Ordering::Relaxed);
        } else if score == MAX_SCORE {
            self.skip.store(SKIPPED_AFTER_GAPS, Ordering::Relaxed);
        }
    }

    /// Records that the spin budget ran out before the reply arrived.
    fn record_timeout(&self) {
        let penalty = self.penalty.load(Ordering::Relaxed);
        self.skip.store(penalty, Ordering::Relaxed);
        self.penalty.store((penalty * 2).min(MAX_SKIPPED), Ordering::Relaxed);
    }
}

impl SpinningReader<'_> {
    /// Polls the channel until data arrives. Returns `None` as soon as spinning stops being worthwhile.
    fn spin_for_data(&mut self, history: &SpinHistory, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let strategy = self.strategy;
        let mut spinner = Spinner::new(Instant::now());

        loop {
            if let Some(read) = self.channel.try_read(buffer)? {
                history.record_success();
                return Ok(Some(read));
            }
            // Stop spinning if this client has started another request. Spinning serves to keep the cores
            // from going to sleep, and concurrent requests do that anyway.
            if strategy.in_flight.0.load(Ordering::Relaxed) > 1 {
                return Ok(None);
            }

            let gap = spinner.pause();
            if gap > strategy.gap_threshold {
                if (strategy.was_preempted)() {
                    let is_full_time_slice = gap > strategy.time_slice;
                    history.record_gap(is_full_time_slice);
                    return Ok(None);
                }
                // No other thread has used the core, so keep spinning. `resume` keeps the time that
                // `was_preempted` took from counting toward the next `gap`.
                spinner.resume();
            }

            if spinner.elapsed() > strategy.spin_budget {
                history.record_timeout();
                return Ok(None);
            }
        }
    }
}

impl Read for SpinningReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(history) = self.spin.take()
            && let Some(read) = self.spin_for_data(history, buffer)?
        {
            return Ok(read);
        }
        self.channel.read_with_timeout(self.timeout, buffer)
    }
}

/// Decrements a counter unless it's 0, and returns whether it was above 0. The update isn't atomic, so
/// concurrent decrements may get lost. That is acceptable for counters that affect only performance.
pub(crate) fn count_down(counter: &AtomicU32) -> bool {
    let remaining = counter.load(Ordering::Relaxed);
    if remaining > 0 {
        counter.store(remaining - 1, Ordering::Relaxed);
    }
    remaining > 0
}

/// Hashes a request's kind of work and mechanism, which together determine its duration, to an index below
/// [`HISTORY_COUNT`].
fn history_index(properties: &Properties<'_>) -> usize {
    // Combine the mechanism and the kind of work into one hash key. The shift keeps their bits apart.
    let mechanism = properties.mechanism.map_or(0, |mechanism| mechanism.0);
    let key = mechanism ^ ((properties.work as u64) << 56);

    // Fibonacci hashing (multiplying by 2^64 divided by the golden ratio, and taking the top bits) spreads
    // consecutive mechanism numbers over different entries.
    let hash = key.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (hash >> (u64::BITS - HISTORY_COUNT.ilog2())) as usize
}

#[cfg(test)]
mod tests;
