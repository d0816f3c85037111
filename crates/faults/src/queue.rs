//! A virtual queue that limits how much work can start in a given time. The queue simulates the capacity of
//! an HSM, and implements the `rate` faults of plans.

use std::time::Duration;

use parking_lot::Mutex;

/// An offset that the queue adds to all times. A new queue must be able to grant a burst as if it had been
/// idle before time zero, but a `Duration` can't be negative.
const TIME_OFFSET: Duration = Duration::from_secs(3600);

/// A queue whose jobs run one after another. The queue stores no jobs, only the time at which it becomes
/// idle.
#[derive(Debug, Default)]
pub struct Queue {
    /// The time at which all accepted jobs will have finished, plus [`TIME_OFFSET`].
    idle_at: Mutex<Duration>,
}

/// The queue's decision about a new job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueDecision {
    /// The job is accepted and may start after this wait, which is zero if the queue is idle.
    Accepted(Duration),
    /// The job is rejected, because it would have to wait too long.
    Rejected,
}

impl Queue {
    /// Adds a job that takes the time `cost`, unless the job would have to wait longer than `max_wait`.
    ///
    /// `now` is the time since a fixed instant of the caller's choice. If the queue has been idle, the job is
    /// treated as having started up to `burst` earlier, so that several jobs can be accepted at once. `burst`
    /// must not exceed one hour.
    pub fn try_enqueue(
        &self,
        now: Duration,
        cost: Duration,
        max_wait: Duration,
        burst: Duration,
    ) -> QueueDecision {
        let now = now + TIME_OFFSET;
        let mut idle_at = self.idle_at.lock();

        let start = (*idle_at).max(now.saturating_sub(burst));
        let wait = start.saturating_sub(now);
        if wait > max_wait {
            return QueueDecision::Rejected;
        }

        *idle_at = start + cost;
        QueueDecision::Accepted(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn work_waits_for_earlier_work_until_too_much_waits() {
        let queue = Queue::default();
        let enter = |now| queue.try_enqueue(ms(now), ms(10), ms(25), ms(0));
        assert_eq!(
            (enter(0), enter(0), enter(1)),
            (
                QueueDecision::Accepted(ms(0)),
                QueueDecision::Accepted(ms(10)),
                QueueDecision::Accepted(ms(19))
            )
        );
        assert_eq!((enter(1), enter(5)), (QueueDecision::Rejected, QueueDecision::Accepted(ms(25))));
        assert_eq!(enter(1000), QueueDecision::Accepted(ms(0)));
    }

    #[test]
    fn a_rate_allows_as_many_as_it_says_in_the_first_second() {
        let queue = Queue::default();
        let accepted = |now| {
            (0..100)
                .filter(|_| queue.try_enqueue(ms(now), ms(100), ms(0), ms(900)) != QueueDecision::Rejected)
                .count()
        };
        assert_eq!((accepted(0), accepted(50), accepted(250), accepted(10_000)), (10, 0, 2, 10));
    }
}
