//! The history of a cluster's last hour: its calls, their totals for each second, and *marks* for other
//! events, such as a node stopping.
//!
//! Seconds are numbered from the origin of [`Moment`]. A second is *completed* once a later one has started.
//!
//! Recording a call holds one lock briefly. A reader holds that lock only while it copies shared pointers to
//! the data of completed seconds, and does the rest of its work without the lock.

mod calls;
mod marks;
mod outages;
mod series;
#[cfg(test)]
mod tests;
mod totals;

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use strongroom_model::{NodeId, ReturnCode};

use self::calls::CallList;
pub use self::calls::{CallFilter, ListedCall};
use self::marks::Marks;
pub use self::marks::{Mark, MarkKind};
use self::outages::Outages;
use self::series::PlotRange;
use self::totals::SecondTotals;
pub use self::totals::Totals;
use crate::clock::{Epoch, Moment};

/// How long the timeline keeps calls and their totals, in seconds.
pub(crate) const RETENTION_SECONDS: u64 = 3600;
/// The maximum number of rows in each of [`CallHistory::errors`] and [`CallHistory::app_failures`].
const MAX_ERROR_ROWS: usize = 20_000;
/// The maximum number of rows in [`CallHistory::others`].
const MAX_OTHER_ROWS: usize = 50_000;
/// The number of seconds over which the current call rates are averaged.
const RATE_WINDOW_SECONDS: u64 = 10;
/// How long `strongroom status` and the console report a failed call as a current problem.
const PROBLEM_WINDOW: Duration = Duration::from_secs(300);

/// The calls and events of one cluster during the last hour.
#[derive(Debug, Default)]
pub struct Timeline {
    calls: Mutex<CallHistory>,
    marks: Mutex<Marks>,
    outages: Mutex<Outages>,
}

/// The totals of one second for each node. The key `None` stands for the calls that reached no node.
type TotalsByNode = BTreeMap<Option<NodeId>, Totals>;

#[derive(Debug, Default)]
struct CallHistory {
    /// The cluster-wide totals of each completed second that had calls, oldest first.
    past_totals: VecDeque<Arc<SecondTotals>>,
    /// The per-node totals of the completed seconds within [`RATE_WINDOW_SECONDS`], with each second's
    /// number.
    recent_totals: VecDeque<(u64, TotalsByNode)>,
    /// The number of the second that is in progress.
    current_second: u64,
    current_totals: TotalsByNode,
    /// The requests that failed at a node or had a warning. They have their own list, so that a flood of
    /// successful calls never evicts an error.
    errors: CallList,
    /// The calls that aren't in `errors`.
    others: CallList,
    /// The calls that failed from the application's point of view. This list differs from `errors`, because a
    /// client retries some failed requests, and sends some requests that belong to no call.
    app_failures: CallList,
}

/// The totals of the last few seconds, from which the console computes current rates.
#[derive(Debug, Default)]
pub struct RecentTotals {
    /// The number of seconds that the totals cover, which is at least 1.
    pub seconds: u64,
    /// The totals of the whole cluster.
    pub all: Totals,
    /// The totals of each node that had calls.
    pub nodes: BTreeMap<NodeId, Totals>,
}

/// A group of failed calls that have the same return code and the same cause.
#[derive(Debug)]
pub struct ErrorGroup {
    /// The most recent call in the group.
    pub latest: ListedCall,
    /// The time of the most recent call.
    pub last: Moment,
    /// When the failures started. A gap of more than five minutes separates them from earlier failures.
    pub since: Moment,
    /// The number of calls in the last five minutes.
    pub count: u64,
}

impl Timeline {
    /// Records a call that has just completed. `duration` is `None` if the call wasn't timed.
    pub fn add(&self, call: ListedCall, now: Moment, duration: Option<Duration>) {
        let error = if call.is_error() { Some(call.result) } else { None };
        let mut calls = self.lock_calls(now);

        // The totals cover only the cluster's nodes. The AWS APIs count their calls separately.
        if call.aws_result.is_none() {
            calls.current_totals.entry(call.node).or_default().record_call(error, duration);
        }

        let list = if call.needs_attention() { &mut calls.errors } else { &mut calls.others };
        list.add(call, now, duration);
    }

    /// Records a call that returned an error to its application, for `strongroom trace errors` and for the
    /// problems that `strongroom status` reports. Unlike [`Self::add`], this doesn't affect any totals.
    pub fn add_failed(&self, call: ListedCall, moment: Moment) {
        self.lock_calls(moment).app_failures.add(call, moment, None);
    }

    /// Adds a mark for an event that happened at `moment`.
    pub fn mark(&self, mark: Mark, moment: Moment) {
        self.marks.lock().add(mark, moment);
    }

    /// Adds a mark, or merges it into a recent identical mark if there is one. Use this instead of
    /// [`Self::mark`] for an event that can happen many times per second, including its first occurrence.
    pub fn mark_or_merge(&self, mark: Mark, moment: Moment) {
        self.marks.lock().add_or_merge(mark, moment);
    }

    /// Records whether any of the cluster's nodes on this machine responds to requests. While no node
    /// responds, the number of failed calls is unknown.
    pub fn record_availability(&self, is_available: bool, now: Moment) {
        let mut outages = self.outages.lock();
        if is_available {
            outages.end(now);
        } else {
            outages.start(now);
        }
    }

    /// Returns the JSON for the console's list of calls, with the newest calls that match `filter`.
    pub fn list(&self, filter: &CallFilter, epoch: Epoch, now: Moment) -> Value {
        let calls = self.lock_calls(now);
        let lists = [calls.errors.clone(), calls.others.clone()];
        drop(calls);

        calls::to_json(&lists, filter, epoch, now)
    }

    /// Returns the JSON for the console's plots and marks, covering the given number of seconds up to `now`.
    ///
    /// `measured_since` is when the daemon started to count successful calls, or `None` if it isn't doing so.
    pub fn plots(&self, seconds: u64, measured_since: Option<Moment>, epoch: Epoch, now: Moment) -> Value {
        let range = PlotRange::ending_at(now, seconds);
        let past_totals: Vec<_> = self.lock_calls(now).past_totals.iter().cloned().collect();

        let mut plots = series::to_json(&past_totals, range, measured_since, epoch);
        plots["uncounted"] = series::points_with_outage(&self.outages.lock(), range).into();
        plots["now"] = epoch.time(now).into();
        plots["marks"] = self.marks.lock().to_json(range.start(), epoch);
        plots
    }

    /// Returns the totals of the last ten seconds, or `None` while no node responds.
    ///
    /// The period is shorter if an outage ended less than ten seconds ago, or if the daemon started to count
    /// calls (`measured_since`) within that time.
    pub fn recent(&self, measured_since: Moment, now: Moment) -> Option<RecentTotals> {
        let counted_since = self.outages.lock().available_since()?.max(measured_since);
        let first_second = now.second().saturating_sub(RATE_WINDOW_SECONDS).max(counted_since.second());
        let seconds = now.second().saturating_sub(first_second).max(1);

        let recent_totals = self.lock_calls(now).recent_totals.clone();
        let mut recent = RecentTotals { seconds, ..RecentTotals::default() };
        for (_, by_node) in recent_totals.iter().filter(|(second, _)| *second >= first_second) {
            for (node, totals) in by_node {
                recent.all.merge(totals);
                if let Some(node) = node {
                    recent.nodes.entry(*node).or_default().merge(totals);
                }
            }
        }
        Some(recent)
    }

    /// Groups the failed PKCS#11 calls of the last five minutes by return code and cause, largest group
    /// first.
    ///
    /// `cause_of` determines the cause of a call from the call and its time.
    pub fn errors<C: Copy + Ord>(
        &self,
        now: Moment,
        cause_of: impl Fn(&ListedCall, Moment) -> C,
    ) -> Vec<(C, ErrorGroup)> {
        let app_failures = self.lock_calls(now).app_failures.clone();
        let pkcs11_errors =
            app_failures.newest_first().filter(|row| row.call.aws_result.is_none() && row.call.is_error());

        let mut groups: BTreeMap<(u64, C), ErrorGroup> = BTreeMap::new();
        for row in pkcs11_errors {
            let moment = row.moment;
            let key = (row.call.result.0, cause_of(&row.call, moment));
            if now.since(moment) <= PROBLEM_WINDOW {
                let group = groups.entry(key).or_insert_with(|| ErrorGroup {
                    latest: row.call.clone(),
                    last: moment,
                    since: moment,
                    count: 0,
                });
                group.count += row.count;
            }

            // A call that is older than `PROBLEM_WINDOW` isn't counted. It still becomes the group's first
            // call (`since`) if it happened at most `PROBLEM_WINDOW` before the group's first call so far.
            if let Some(group) = groups.get_mut(&key)
                && group.since.since(moment) <= PROBLEM_WINDOW
            {
                group.since = moment;
            }
        }

        let mut groups: Vec<_> = groups.into_iter().map(|((_, cause), group)| (cause, group)).collect();
        groups.sort_by_key(|(_, group)| Reverse(group.count));
        groups
    }

    /// Returns up to `limit` of the latest failed calls, newest first. Each call comes with its age, and with
    /// the number of identical calls in the same second.
    pub fn last_errors(&self, limit: usize, now: Moment) -> Vec<(ListedCall, Duration, u64)> {
        let app_failures = self.lock_calls(now).app_failures.clone();
        app_failures
            .newest_first()
            .take(limit)
            .map(|row| (row.call.clone(), now.since(row.moment), row.count))
            .collect()
    }

    /// Returns when a login of `user` last failed because of a wrong password, if that was within the last
    /// hour.
    pub fn last_wrong_password(&self, user: &str, now: Moment) -> Option<Moment> {
        let errors = self.lock_calls(now).errors.clone();
        errors
            .newest_first()
            .find(|row| {
                row.call.result == ReturnCode::PIN_INCORRECT && row.call.user.as_deref() == Some(user)
            })
            .map(|row| row.moment)
    }

    /// Locks the call history. If `now` is in a later second than the history's current second, first
    /// advances the history to that second.
    fn lock_calls(&self, now: Moment) -> MutexGuard<'_, CallHistory> {
        let mut calls = self.calls.lock();
        if now.second() > calls.current_second {
            calls.advance_to(now.second());
        }
        calls
    }
}

impl CallHistory {
    /// Completes the current second, makes `second` the current second, and evicts the data that has expired.
    #[cold]
    fn advance_to(&mut self, second: u64) {
        let completed_second = std::mem::replace(&mut self.current_second, second);
        let by_node = std::mem::take(&mut self.current_totals);
        if !by_node.is_empty() {
            let mut totals = Totals::default();
            for node_totals in by_node.values() {
                totals.merge(node_totals);
            }
            self.past_totals.push_back(Arc::new(SecondTotals { second: completed_second, totals }));
            self.recent_totals.push_back((completed_second, by_node));
        }

        // `past_totals` is sorted by second, because each second is appended when it's complete.
        let oldest_second = second.saturating_sub(RETENTION_SECONDS);
        let expired = self.past_totals.partition_point(|past| past.second < oldest_second);
        self.past_totals.drain(..expired);
        self.recent_totals.retain(|(past_second, _)| past_second + RATE_WINDOW_SECONDS >= second);

        let oldest = Moment::from_second(oldest_second);
        self.errors.complete_second(oldest, MAX_ERROR_ROWS);
        self.app_failures.complete_second(oldest, MAX_ERROR_ROWS);
        self.others.complete_second(oldest, MAX_OTHER_ROWS);
    }
}
