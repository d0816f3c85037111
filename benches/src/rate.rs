//! Rates, measured in turns: this machine and its neighbours are noisy, so only ratios of one run mean something.

use std::sync::Barrier;
use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::{Peer, Session};

/// Operations a second of two peers.
#[derive(Clone, Copy, Debug)]
pub struct Rates {
    /// Of the first.
    pub ours: f64,
    /// Of the second.
    pub theirs: f64,
}

impl Rates {
    /// How many times as fast the first is.
    pub fn ratio(self) -> f64 {
        self.ours / self.theirs
    }
}

/// Runs an operation on `threads` threads, each with a session of its own, on one peer and then the other,
/// `rounds` times for `slice` each; returns the medians of the rates.
pub fn compare<'a, W>(
    peers: [&'a Peer; 2],
    threads: usize,
    rounds: usize,
    slice: Duration,
    work: impl Fn(usize, &Session<'a>) -> W + Sync,
) -> Rates
where
    W: FnMut(&Session<'a>),
{
    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        for (index, peer) in peers.into_iter().enumerate() {
            rates[index].push(rate(peer, threads, slice, |session| work(index, session)));
        }
    }
    let [ours, theirs] = rates.map(median);
    Rates { ours, theirs }
}

/// Operations a second of one peer, all threads together.
pub fn rate<'a, W: FnMut(&Session<'a>)>(
    peer: &'a Peer,
    threads: usize,
    slice: Duration,
    work: impl Fn(&Session<'a>) -> W + Sync,
) -> f64 {
    let barrier = Barrier::new(threads);
    let rates: Vec<f64> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|_| {
                scope.spawn(|| {
                    let session = peer.session();
                    let mut work = work(&session);
                    work(&session);
                    barrier.wait();
                    repeat(slice, || work(&session))
                })
            })
            .collect();
        workers.into_iter().map(|worker| worker.join().expect("a worker")).collect()
    });
    rates.iter().sum()
}

/// The time of one operation in microseconds, for each round, the fastest first.
pub struct Rounds(Vec<f64>);

impl Rounds {
    /// Returns the mean without the slowest twentieth, in which a virtual machine may have been paused.
    pub fn mean(&self) -> f64 {
        let kept = &self.0[..self.0.len() * 19 / 20];
        kept.iter().sum::<f64>() / kept.len() as f64
    }

    /// Returns a percentile below the 100th.
    pub fn percentile(&self, percent: usize) -> f64 {
        self.0[self.0.len() * percent / 100]
    }
}

/// Runs two operations on this thread, in many short turns.
///
/// Each round begins on the next core. Other guests of a host can halve the speed of one virtual core for
/// seconds, and a node works on another core than its caller.
pub fn interleave(mut operations: [&mut dyn FnMut(); 2]) -> [Rounds; 2] {
    const ROUNDS: usize = 100;
    const SLICE: Duration = Duration::from_millis(40);
    let allowed = sched_getaffinity(None).expect("the cores of this thread");
    let mut times = [Vec::new(), Vec::new()];
    for core in (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).cycle().take(ROUNDS) {
        let mut only = CpuSet::new();
        only.set(core);
        for (operation, times) in operations.iter_mut().zip(&mut times) {
            for cores in [&only, &allowed] {
                sched_setaffinity(None, cores).expect("cores that are allowed");
            }
            times.push(1e6 / repeat(SLICE, operation));
        }
    }
    times.map(|mut times| {
        times.sort_by(f64::total_cmp);
        Rounds(times)
    })
}

/// Repeats an operation on this thread for `slice`, and returns the operations a second.
pub fn repeat(slice: Duration, mut work: impl FnMut()) -> f64 {
    let start = Instant::now();
    let mut count = 0u32;
    while start.elapsed() < slice {
        work();
        count += 1;
    }
    f64::from(count) / start.elapsed().as_secs_f64()
}

/// Returns the median of at least one value.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
