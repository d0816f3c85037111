//! Busy-waiting for the next request of a client that is alone.
//!
//! On a virtual machine, waking a sleeping core takes longer than a request. So a thread that has just
//! answered polls its socket for a moment before it sleeps. It does so only if
//!
//! - no other connection is active: the last [`LONE`] requests of the daemon were this connection's, or the
//!   last [`LONE_AGAIN`] if it was alone before, and the daemon carries out no other request. With several
//!   active clients the cores stay awake anyway, and polling would take time from them;
//! - there is a second core for the client;
//! - no other thread needed the core lately;
//! - earlier polls succeeded. After a poll without a request the thread skips the next answer, then two,
//!   four, up to [`MAX_SKIPPED`]. A successful poll resets this.
//!
//! Now and then the thread yields its core.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_os::spin::{Spinner, was_preempted};

/// How many requests in a row show that a connection is alone, and how many if it was alone before.
const LONE: u32 = 32;
const LONE_AGAIN: u32 = 2;
/// The longest busy-wait.
const BUDGET: Duration = Duration::from_micros(60);
/// The greatest number of answers without a busy-wait after them.
const MAX_SKIPPED: u32 = 256;
/// A gap between two polls that shows that another thread used the core. A thread that yields gets its core
/// back only after the scheduler's time slice, while a sleeping thread is woken at once.
const INTERRUPTED: Duration = Duration::from_micros(40);
/// A longer gap shows that the other thread had a full time slice. Shorter ones are mostly the kernel's own
/// work.
const TIME_SLICE: Duration = Duration::from_micros(500);
/// For each such gap, the threads owe a rest from busy-waiting, which is this multiple of its length.
const REST: u32 = 32;
/// They rest only while they owe more than this. An idle virtual machine has such gaps, too, but few.
const TOLERATED: Duration = Duration::from_millis(64);

/// The state that all connections share to find out whether one is alone.
#[derive(Debug)]
pub(crate) struct Activity {
    spare_core: bool,
    next: AtomicU64,
    /// The end of the rest that the threads owe.
    rests: Mutex<Option<Instant>>,
    counters: ActivityCounters,
}

/// Counters that every request writes, so they have their own cache lines.
#[derive(Debug, Default)]
#[repr(align(128))]
struct ActivityCounters {
    /// The connection that had the last request.
    last: AtomicU64,
    /// The number of requests that are being carried out.
    in_flight: AtomicUsize,
}

impl Default for Activity {
    fn default() -> Self {
        Self::with_cores(strongroom_os::cores::available())
    }
}

impl Activity {
    fn with_cores(cores: usize) -> Self {
        Self {
            spare_core: cores > 1,
            next: AtomicU64::new(1),
            rests: Mutex::default(),
            counters: ActivityCounters::default(),
        }
    }

    /// Returns the waiter of a new connection.
    pub(crate) fn join(&self) -> Waiter<'_> {
        let me = self.next.fetch_add(1, Ordering::Relaxed);
        Waiter { activity: self, me, in_a_row: 0, needed: LONE, skip: 0, penalty: 1 }
    }

    fn is_quiet(&self, now: Instant) -> bool {
        self.rests.lock().is_none_or(|until| now + TOLERATED >= until)
    }

    /// Records that another thread used the core for the length of `gap`.
    fn interrupted(&self, now: Instant, gap: Duration) {
        if gap >= TIME_SLICE {
            let mut rests = self.rests.lock();
            *rests = Some(rests.map_or(now, |until| until.max(now)) + gap * REST);
        }
    }
}

/// The busy-waiting state of one connection.
#[derive(Debug)]
pub(crate) struct Waiter<'a> {
    activity: &'a Activity,
    me: u64,
    /// How many of the last requests were this connection's, up to [`LONE`].
    in_a_row: u32,
    /// How many are needed to busy-wait.
    needed: u32,
    /// How many answers to skip.
    skip: u32,
    /// How many answers to skip after the next poll without a request.
    penalty: u32,
}

/// A request that is being carried out.
#[derive(Debug)]
pub(crate) struct InFlight<'a>(&'a ActivityCounters);

impl<'a> Waiter<'a> {
    /// Records a request. Dropping the result records that it, and those that came with it, are answered.
    pub(crate) fn begin(&mut self) -> InFlight<'a> {
        let counters = &self.activity.counters;
        counters.in_flight.fetch_add(1, Ordering::Relaxed);
        let again = counters.last.load(Ordering::Relaxed) == self.me;
        if !again {
            counters.last.store(self.me, Ordering::Relaxed);
            self.needed = if self.in_a_row < LONE { LONE } else { LONE_AGAIN };
            self.in_a_row = 0;
        }
        self.in_a_row = (self.in_a_row + 1).min(LONE);
        InFlight(counters)
    }

    /// Records another request that came with the last one, which means that several threads use the
    /// connection.
    pub(crate) fn goes_on(&mut self) {
        self.in_a_row = 0;
        self.needed = LONE;
    }

    /// Busy-waits for the next request if that may help. Returns `None` if none came.
    pub(crate) fn poll(
        &mut self,
        mut try_read: impl FnMut() -> io::Result<Option<usize>>,
    ) -> Option<io::Result<usize>> {
        if !self.is_due() {
            return None;
        }
        let begun = Instant::now();
        if !self.activity.is_quiet(begun) {
            return None;
        }
        let mut spinner = Spinner::new(begun);
        loop {
            match try_read() {
                Ok(Some(read)) => {
                    self.penalty = 1;
                    return Some(Ok(read));
                }
                Ok(None) => {}
                Err(error) => return Some(Err(error)),
            }
            let gap = spinner.pause();
            if gap >= INTERRUPTED {
                if was_preempted() {
                    self.activity.interrupted(begun + spinner.elapsed(), gap);
                }
                return None;
            }
            if !self.is_alone() {
                return None;
            }
            if spinner.elapsed() >= BUDGET {
                self.record_failure();
                return None;
            }
        }
    }

    fn record_failure(&mut self) {
        self.skip = self.penalty;
        self.penalty = (self.penalty * 2).min(MAX_SKIPPED);
    }

    fn is_due(&mut self) -> bool {
        if self.in_a_row < self.needed || !self.activity.spare_core || !self.is_alone() {
            return false;
        }
        if self.skip > 0 {
            self.skip -= 1;
            return false;
        }
        true
    }

    fn is_alone(&self) -> bool {
        let counters = &self.activity.counters;
        counters.in_flight.load(Ordering::Relaxed) == 0 && counters.last.load(Ordering::Relaxed) == self.me
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use strongroom_wire::Stream;

    use super::*;
    use crate::channel::Channel;

    #[test]
    fn only_a_lone_connection_with_a_spare_core_waits() {
        let activity = Activity::with_cores(2);
        let (mut one, mut two) = (activity.join(), activity.join());
        let requests = |waiter: &mut Waiter<'_>, count| (0..count).for_each(|_| drop(waiter.begin()));
        requests(&mut one, LONE - 1);
        assert!(!one.is_due(), "so few don't make it lone");
        requests(&mut one, 1);
        assert!(one.is_due());
        requests(&mut two, 1);
        assert!(!one.is_due() && !two.is_due());
        requests(&mut one, 1);
        assert!(!one.is_due());
        requests(&mut one, 1);
        assert!(one.is_due(), "it was lone before");
        requests(&mut two, LONE);
        assert!(two.is_due() && !one.is_due());
        requests(&mut one, LONE - 1);
        requests(&mut two, 1);
        requests(&mut one, LONE - 1);
        assert!(!one.is_due(), "another's came in between too soon");

        let busy = one.begin();
        requests(&mut two, LONE);
        assert!(!two.is_due(), "another request is being carried out");
        drop(busy);
        assert!(two.is_due());

        let several = two.begin();
        two.goes_on();
        drop(several);
        assert!(!two.is_due(), "many callers share the connection");

        let now = Instant::now();
        (0..1000).for_each(|_| activity.interrupted(now, INTERRUPTED));
        activity.interrupted(now, Duration::from_millis(1));
        assert!(activity.is_quiet(now), "short gaps and a single long one happen on an idle machine");
        activity.interrupted(now, Duration::from_millis(2));
        assert!(!activity.is_quiet(now) && activity.is_quiet(now + Duration::from_millis(100)));

        let single = Activity::with_cores(1);
        let mut lone = single.join();
        requests(&mut lone, LONE);
        assert!(!lone.is_due());
    }

    #[test]
    fn busy_wait_backs_off_after_misses_and_resets_on_success() {
        let activity = Activity::with_cores(2);
        let mut waiter = activity.join();
        let (mut near, far) = UnixStream::pair().unwrap();
        let far = Stream::new(far);
        let channel = Channel::plain(&far);
        let mut byte = [0; 9];
        let mut read = || channel.try_read(&mut byte);
        (1..LONE).for_each(|_| drop(waiter.begin()));
        let mut tried = Vec::new();
        for call in 0..40 {
            drop(waiter.begin());
            if waiter.is_due() {
                tried.push(call);
                waiter.record_failure();
            }
        }
        assert_eq!(tried, [0, 2, 5, 10, 19, 36]);
        waiter.penalty = 1;
        waiter.skip = 0;
        assert!(waiter.poll(&mut read).is_none(), "nothing was sent");

        *activity.rests.lock() = None;
        waiter.skip = 0;
        near.write_all(b"x").unwrap();
        assert!(matches!(waiter.poll(&mut read), Some(Ok(1))));
        assert_eq!(waiter.penalty, 1);
        drop(near);
        assert!(matches!(waiter.poll(&mut read), Some(Ok(0))));
    }
}
