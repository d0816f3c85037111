//! Busy-waits for the next request when the daemon has only one active client.
//!
//! On a virtual machine, waking a sleeping core takes longer than executing a request. A thread that has just
//! sent a reply therefore polls its connection briefly before it blocks. The thread polls only if all of the
//! following conditions hold:
//!
//! - No other connection is active: the daemon is executing no other request, and this connection has a long
//!   enough *streak*, which is a run of requests without a request from another connection in between. With
//!   several active clients, the cores stay awake anyway, and polling would take CPU time from those clients.
//! - The machine has a second core, on which the client can run.
//! - No other thread has recently needed the core of a polling thread. Such preemptions add up to a
//!   daemon-wide *cooldown*, during which no thread polls.
//! - Recent polls were successful. After a poll that times out, the thread skips the next poll. Each further
//!   timeout doubles the number of skipped polls, up to [`MAX_SKIPPED_POLLS`]. A successful poll resets that
//!   number.
//!
//! While a thread polls, it periodically yields its core.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_os::spin::{Spinner, was_preempted};

/// The length of the streak after which a connection counts as the only active one.
const MIN_STREAK: u32 = 32;
/// The shorter streak that is enough to resume polling after an interruption. It applies if the connection
/// had reached [`MIN_STREAK`] before another connection's request interrupted it.
const MIN_RESUMED_STREAK: u32 = 2;
/// The maximum duration of one busy-wait.
const POLL_TIMEOUT: Duration = Duration::from_micros(60);
/// The maximum number of polls that a connection skips after a poll has timed out.
const MAX_SKIPPED_POLLS: u32 = 256;
/// If two read attempts are at least this far apart, a thread assumes that another thread has used its core,
/// and stops polling. Blocking is faster on a contended core: a thread that yields gets its core back only
/// after the scheduler's time slice, whereas a blocked thread is woken immediately.
const PREEMPTION_GAP: Duration = Duration::from_micros(40);
/// If two read attempts are at least this far apart, another thread has had a full time slice. Shorter gaps
/// are mostly caused by the kernel's own work, so they don't extend the cooldown.
const TIME_SLICE: Duration = Duration::from_micros(500);
/// Each gap of at least [`TIME_SLICE`] extends the daemon's cooldown by this multiple of the gap's length.
const COOLDOWN_FACTOR: u32 = 32;
/// Polling is suspended only while the remaining cooldown is longer than this duration. An idle virtual
/// machine also has a few long gaps, and those shouldn't suspend polling.
const TOLERATED_COOLDOWN: Duration = Duration::from_millis(64);

/// The daemon-wide state from which a connection learns whether it's the only active one.
#[derive(Debug)]
pub(crate) struct Activity {
    has_spare_core: bool,
    next_connection_id: AtomicU64,
    /// The end of the cooldown, which grows whenever another thread takes the core of a polling thread.
    cooldown_end: Mutex<Option<Instant>>,
    counters: ActivityCounters,
}

/// The counters that every request updates. The alignment gives them their own cache lines.
#[derive(Debug, Default)]
#[repr(align(128))]
struct ActivityCounters {
    /// The ID of the connection that received the most recent request.
    last_connection_id: AtomicU64,
    /// The number of connections that are executing a request.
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
            has_spare_core: cores > 1,
            next_connection_id: AtomicU64::new(1),
            cooldown_end: Mutex::default(),
            counters: ActivityCounters::default(),
        }
    }

    /// Creates the busy-waiting state for a new connection.
    pub(crate) fn waiter(&self) -> Waiter<'_> {
        let connection_id = self.next_connection_id.fetch_add(1, Ordering::Relaxed);
        Waiter {
            activity: self,
            connection_id,
            streak: 0,
            required_streak: MIN_STREAK,
            polls_to_skip: 0,
            penalty: 1,
        }
    }

    /// Returns whether the remaining cooldown is short enough for threads to poll.
    fn allows_polling(&self, now: Instant) -> bool {
        self.cooldown_end.lock().is_none_or(|end| now + TOLERATED_COOLDOWN >= end)
    }

    /// Records that another thread used the core of a polling thread for the duration `gap`.
    fn record_preemption(&self, now: Instant, gap: Duration) {
        if gap >= TIME_SLICE {
            let mut cooldown_end = self.cooldown_end.lock();
            let start = cooldown_end.map_or(now, |end| end.max(now));
            *cooldown_end = Some(start + gap * COOLDOWN_FACTOR);
        }
    }
}

/// The busy-waiting state of one connection.
#[derive(Debug)]
pub(crate) struct Waiter<'a> {
    activity: &'a Activity,
    connection_id: u64,
    /// The length of the connection's current streak, capped at [`MIN_STREAK`].
    streak: u32,
    /// The length that `streak` must reach before the connection polls.
    required_streak: u32,
    /// How many more polls the connection skips because an earlier poll timed out.
    polls_to_skip: u32,
    /// How many polls the connection will skip after the next poll that times out.
    penalty: u32,
}

/// A guard that counts a connection as executing requests until the guard is dropped.
#[derive(Debug)]
pub(crate) struct InFlight<'a>(&'a ActivityCounters);

impl<'a> Waiter<'a> {
    /// Records that a request has arrived. The caller drops the guard once the node has executed this request
    /// and the rest of its batch (the requests that arrived together with it).
    pub(crate) fn start_request(&mut self) -> InFlight<'a> {
        let counters = &self.activity.counters;
        counters.in_flight.fetch_add(1, Ordering::Relaxed);

        // If the previous request came from another connection, this request starts a new streak.
        if counters.last_connection_id.load(Ordering::Relaxed) != self.connection_id {
            counters.last_connection_id.store(self.connection_id, Ordering::Relaxed);
            self.required_streak = if self.streak < MIN_STREAK { MIN_STREAK } else { MIN_RESUMED_STREAK };
            self.streak = 0;
        }

        self.streak = (self.streak + 1).min(MIN_STREAK);
        InFlight(counters)
    }

    /// Records that a request arrived in the same batch as the previous request. A batch means that several
    /// threads of the client share the connection, so the streak starts over.
    pub(crate) fn record_batched_request(&mut self) {
        self.streak = 0;
        self.required_streak = MIN_STREAK;
    }

    /// Busy-waits for the next request by calling `try_read` repeatedly, if polling is likely to pay off.
    ///
    /// Returns the result of the read, or `None` if the caller has to do a blocking read instead.
    pub(crate) fn poll(
        &mut self,
        mut try_read: impl FnMut() -> io::Result<Option<usize>>,
    ) -> Option<io::Result<usize>> {
        if !self.decide_whether_to_poll() {
            return None;
        }

        let started = Instant::now();
        if !self.activity.allows_polling(started) {
            return None;
        }

        let mut spinner = Spinner::new(started);
        loop {
            match try_read() {
                Ok(Some(len)) => {
                    self.penalty = 1;
                    return Some(Ok(len));
                }
                Ok(None) => {}
                Err(error) => return Some(Err(error)),
            }

            let gap = spinner.pause();
            if gap >= PREEMPTION_GAP {
                // Record the gap only if another thread took the core, because recorded gaps can suspend
                // polling. An interrupt or the hypervisor can also cause a gap.
                if was_preempted() {
                    self.activity.record_preemption(started + spinner.elapsed(), gap);
                }
                return None;
            }

            if !self.is_alone() {
                return None;
            }
            if spinner.elapsed() >= POLL_TIMEOUT {
                self.record_timeout();
                return None;
            }
        }
    }

    fn record_timeout(&mut self) {
        self.polls_to_skip = self.penalty;
        self.penalty = (self.penalty * 2).min(MAX_SKIPPED_POLLS);
    }

    /// Decides whether the connection polls for its next request. Decrements `polls_to_skip` if that counter
    /// is the reason not to poll.
    fn decide_whether_to_poll(&mut self) -> bool {
        if self.streak < self.required_streak || !self.activity.has_spare_core || !self.is_alone() {
            return false;
        }

        if self.polls_to_skip > 0 {
            self.polls_to_skip -= 1;
            return false;
        }
        true
    }

    /// Returns whether the daemon is executing no request, and its last request came from this connection.
    fn is_alone(&self) -> bool {
        let counters = &self.activity.counters;
        counters.in_flight.load(Ordering::Relaxed) == 0
            && counters.last_connection_id.load(Ordering::Relaxed) == self.connection_id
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
        let (mut one, mut two) = (activity.waiter(), activity.waiter());
        let requests = |waiter: &mut Waiter<'_>, count| {
            for _ in 0..count {
                drop(waiter.start_request());
            }
        };
        requests(&mut one, MIN_STREAK - 1);
        assert!(!one.decide_whether_to_poll(), "so few don't make it lone");
        requests(&mut one, 1);
        assert!(one.decide_whether_to_poll());
        requests(&mut two, 1);
        assert!(!one.decide_whether_to_poll() && !two.decide_whether_to_poll());
        requests(&mut one, 1);
        assert!(!one.decide_whether_to_poll());
        requests(&mut one, 1);
        assert!(one.decide_whether_to_poll(), "it was lone before");
        requests(&mut two, MIN_STREAK);
        assert!(two.decide_whether_to_poll() && !one.decide_whether_to_poll());
        requests(&mut one, MIN_STREAK - 1);
        requests(&mut two, 1);
        requests(&mut one, MIN_STREAK - 1);
        assert!(!one.decide_whether_to_poll(), "another's came in between too soon");

        let busy = one.start_request();
        requests(&mut two, MIN_STREAK);
        assert!(!two.decide_whether_to_poll(), "another request is being carried out");
        drop(busy);
        assert!(two.decide_whether_to_poll());

        let several = two.start_request();
        two.record_batched_request();
        drop(several);
        assert!(!two.decide_whether_to_poll(), "many callers share the connection");

        let now = Instant::now();
        for _ in 0..1000 {
            activity.record_preemption(now, PREEMPTION_GAP);
        }
        activity.record_preemption(now, Duration::from_millis(1));
        assert!(activity.allows_polling(now), "short gaps and a single long one happen on an idle machine");
        activity.record_preemption(now, Duration::from_millis(2));
        assert!(!activity.allows_polling(now) && activity.allows_polling(now + Duration::from_millis(100)));

        let single = Activity::with_cores(1);
        let mut lone = single.waiter();
        requests(&mut lone, MIN_STREAK);
        assert!(!lone.decide_whether_to_poll());
    }

    #[test]
    fn busy_wait_backs_off_after_misses_and_resets_on_success() {
        let activity = Activity::with_cores(2);
        let mut waiter = activity.waiter();
        let (mut near, far) = UnixStream::pair().unwrap();
        let far = Stream::new(far);
        let channel = Channel::plain(&far);
        let mut byte = [0; 9];
        let mut read = || channel.try_read(&mut byte);
        for _ in 1..MIN_STREAK {
            drop(waiter.start_request());
        }
        let mut tried = Vec::new();
        for call in 0..40 {
            drop(waiter.start_request());
            if waiter.decide_whether_to_poll() {
                tried.push(call);
                waiter.record_timeout();
            }
        }
        assert_eq!(tried, [0, 2, 5, 10, 19, 36]);
        waiter.penalty = 1;
        waiter.polls_to_skip = 0;
        assert!(waiter.poll(&mut read).is_none(), "nothing was sent");

        *activity.cooldown_end.lock() = None;
        waiter.polls_to_skip = 0;
        near.write_all(b"x").unwrap();
        assert!(matches!(waiter.poll(&mut read), Some(Ok(1))));
        assert_eq!(waiter.penalty, 1);
        drop(near);
        assert!(matches!(waiter.poll(&mut read), Some(Ok(0))));
    }
}
