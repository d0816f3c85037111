//! Busy-waits for an answer before it sleeps.
//!
//! A core that falls asleep while a node signs takes longer to wake up than the signature takes, above all on
//! a virtual machine. So a single caller polls its socket for up to `spin_us` before it sleeps. That pays
//! only while
//!
//! - this client has no other request in flight: with two, the cores stay awake anyway, and polling would
//!   take them from the node;
//! - there is a second core, and no other thread wants this one. The caller yields now and then. If
//!   another thread takes the core, the caller sleeps, and if that happens to many calls, the next callers
//!   sleep at once, too. Gaps without a context switch, as a virtual machine's host causes, don't count;
//! - the answer comes in time. The client learns that for each kind of request: after a timeout it sleeps at
//!   once for the next request of that kind, then for the next two, four, up to [`MAX_SKIPPED`]. One success
//!   resets that. So it doesn't spin for RSA.
//!
//! The node's side (`crates/daemon-listener/src/busy_wait.rs`) has code of its own, since it decides by other
//! facts: it sees the requests of all clients, and doesn't know whether another request will come.
//! `benches/echo.rs` measures this side.

use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use strongroom_os::spin::{self, Spinner};
use strongroom_wire::{Properties, Request, WakePolicy};

use crate::connection::channel::Channel;

/// The number of kinds of request that are told apart. More than these share an entry.
const KINDS: usize = 64;
/// The most requests of a kind that sleep at once before the client spins again.
const MAX_SKIPPED: u32 = 256;
/// A longer gap between two polls can mean that another thread wanted the core. A thread that yields may
/// then get the core back only after a full time slice, but a thread that sleeps is woken at once.
const GAP: Duration = Duration::from_micros(3);
/// A longer gap means that another program used a full time slice.
const TIME_SLICE: Duration = Duration::from_micros(500);
/// A short gap adds this to a score, and each request that spins subtracts 1. So the score grows if more than
/// a quarter of the requests have a gap.
const GAP_SCORE: u32 = 4;
/// At this score, the gaps count as caused by other threads.
const MAX_SCORE: u32 = 16;
/// How many requests of a kind sleep at once after that. A success doesn't reset this: with more clients than
/// cores, some of them succeed at the cost of the others.
const SKIPPED_AFTER_GAPS: u32 = 64;
/// How many do so if a full time slice follows other gaps. It lasts as long as hundreds of requests.
const SKIPPED_AFTER_SLICES: u32 = 4096;
/// Batching begins at this many requests in flight for each core. `batching.rs` says why.
const BATCHED_PER_CORE: usize = 2;

/// The settings for waiting for answers, and what the client has learned about spinning.
#[derive(Debug)]
pub(crate) struct Wait {
    budget: Duration,
    /// How long a node may take to answer.
    limit: Option<Duration>,
    /// [`GAP`].
    gap: Duration,
    /// [`TIME_SLICE`].
    time_slice: Duration,
    /// [`spin::was_preempted`].
    was_preempted: fn() -> bool,
    in_flight: OwnCacheLine<AtomicUsize>,
    /// The number of cores; 0 until asked for.
    cores: AtomicUsize,
    kinds: [Kind; KINDS],
}

/// The history of spinning for one kind of request. Threads may overwrite each other's changes; only speed
/// depends on them.
#[derive(Debug)]
struct Kind {
    /// How many more requests sleep at once.
    skip: AtomicU32,
    /// How many will do so after the next timeout.
    penalty: AtomicU32,
    /// The score of recent gaps, up to [`MAX_SCORE`].
    gaps: AtomicU32,
}

/// A value that every request writes. It has cache lines of its own, so that writing it doesn't slow down
/// readers of its neighbours.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct OwnCacheLine<T>(pub(crate) T);

/// A request in flight.
#[derive(Debug)]
pub(crate) struct InFlight<'a> {
    wait: &'a Wait,
    /// How many others there were when it began.
    others: usize,
}

impl Wait {
    /// Creates a `Wait` that spins for at most `micros` microseconds and waits for at most `limit` in all.
    pub(crate) fn new(micros: u64, limit: Option<Duration>) -> Self {
        Self {
            budget: Duration::from_micros(micros),
            limit,
            gap: GAP,
            time_slice: TIME_SLICE,
            was_preempted: spin::was_preempted,
            in_flight: OwnCacheLine(AtomicUsize::new(0)),
            cores: AtomicUsize::new(0),
            kinds: [const { Kind::new() }; KINDS],
        }
    }

    /// Counts a request as in flight until the result is dropped.
    pub(crate) fn begin(&self) -> InFlight<'_> {
        let others = self.in_flight.0.fetch_add(1, Ordering::Relaxed);
        InFlight { wait: self, others }
    }

    /// Returns the number of cores. With two, a node can work while the caller spins.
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
    /// Returns the reader of a request's answer.
    pub(crate) fn answer<'a>(&'a self, channel: &'a mut Channel, request: &Request) -> SpinningReader<'a> {
        let wait = self.wait;
        let properties = request.properties();
        let kind = &wait.kinds[kind_of(&properties)];
        let spins = self.others == 0 && !wait.budget.is_zero() && kind.is_due() && wait.cores() > 1;
        let limit = wait.limit.map(|limit| limit.saturating_mul(properties.work.time_limit_factor()));
        SpinningReader { channel, wait, limit, spin: spins.then_some(kind) }
    }

    /// Returns how caller and node sleep if they share memory. [`WakePolicy`] says why.
    pub(crate) fn wake_policy(&self) -> WakePolicy {
        match self.others {
            0 => WakePolicy::Anywhere,
            others if others < self.wait.cores() => WakePolicy::NearWaker,
            _ => WakePolicy::Anywhere,
        }
    }

    /// Reports whether so many requests are in flight that sending some of them together saves time.
    pub(crate) fn should_batch(&self) -> bool {
        self.others >= self.wait.cores() * BATCHED_PER_CORE
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.wait.in_flight.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Kind {
    const fn new() -> Self {
        Self { skip: AtomicU32::new(0), penalty: AtomicU32::new(1), gaps: AtomicU32::new(0) }
    }

    fn is_due(&self) -> bool {
        if count_down(&self.skip) {
            return false;
        }
        count_down(&self.gaps);
        true
    }

    /// Records that an answer came in time.
    fn note_success(&self) {
        if self.penalty.load(Ordering::Relaxed) != 1 {
            self.penalty.store(1, Ordering::Relaxed);
        }
    }

    /// Records that another thread took the core.
    fn note_gap(&self, full_time_slice: bool) {
        let before = self.gaps.load(Ordering::Relaxed);
        let score = if full_time_slice { MAX_SCORE } else { (before + GAP_SCORE).min(MAX_SCORE) };
        self.gaps.store(score, Ordering::Relaxed);
        if full_time_slice && before > GAP_SCORE {
            self.skip.store(SKIPPED_AFTER_SLICES, Ordering::Relaxed);
        } else if score == MAX_SCORE {
            self.skip.store(SKIPPED_AFTER_GAPS, Ordering::Relaxed);
        }
    }

    /// Records that no answer came in time.
    fn note_timeout(&self) {
        let penalty = self.penalty.load(Ordering::Relaxed);
        self.skip.store(penalty, Ordering::Relaxed);
        self.penalty.store((penalty * 2).min(MAX_SKIPPED), Ordering::Relaxed);
    }
}

/// Reads an answer. Spins until its first bytes come, if that pays.
pub(crate) struct SpinningReader<'a> {
    channel: &'a mut Channel,
    wait: &'a Wait,
    limit: Option<Duration>,
    spin: Option<&'a Kind>,
}

impl Read for SpinningReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(kind) = self.spin.take() {
            let mut spinner = Spinner::new(Instant::now());
            loop {
                if let Some(read) = self.channel.try_read(buffer)? {
                    kind.note_success();
                    return Ok(read);
                }
                if self.wait.in_flight.0.load(Ordering::Relaxed) > 1 {
                    break;
                }
                let gap = spinner.pause();
                if gap > self.wait.gap {
                    if (self.wait.was_preempted)() {
                        kind.note_gap(gap > self.wait.time_slice);
                        break;
                    }
                    spinner.resume();
                }
                if spinner.elapsed() > self.wait.budget {
                    kind.note_timeout();
                    break;
                }
            }
        }
        self.channel.read_within(self.limit, buffer)
    }
}

/// Decrements a count unless it's 0. Returns whether it was above 0. Threads may overwrite each other's
/// changes.
pub(crate) fn count_down(count: &AtomicU32) -> bool {
    let left = count.load(Ordering::Relaxed);
    if left > 0 {
        count.store(left - 1, Ordering::Relaxed);
    }
    left > 0
}

/// Returns the entry for requests that take about the same time, below [`KINDS`].
fn kind_of(properties: &Properties<'_>) -> usize {
    let mechanism = properties.mechanism.map_or(0, |mechanism| mechanism.0);
    // Fibonacci hashing, so that neighbouring mechanisms don't share an entry.
    let hash = (mechanism ^ (properties.work as u64) << 56).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (hash >> (u64::BITS - KINDS.ilog2())) as usize
}

#[cfg(test)]
mod tests;
