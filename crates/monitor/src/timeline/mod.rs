//! The last hour of a cluster: its calls, their totals for each second, and marks.
//!
//! Each call takes one lock for a moment. Readers copy pointers to the past seconds under it, and do their work without it.

mod calls;
mod marks;
mod outages;
mod series;
#[cfg(test)]
mod tests;
mod totals;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use strongroom_model::{NodeId, ReturnCode};

use self::calls::Lines;
pub use self::calls::{CallFilter, ListedCall};
use self::marks::Marks;
pub use self::marks::{Mark, MarkKind};
use self::outages::Outages;
use self::series::Range;
pub use self::totals::Totals;
use crate::{Epoch, Moment};

/// How long calls are kept, in seconds.
pub(crate) const KEPT: u64 = 3600;
/// The most lines of calls that are kept, and of errors. They are apart, so that other calls never push an error out.
const MAX_OTHERS: usize = 50_000;
const MAX_ERRORS: usize = 20_000;
/// The most codes that the totals of a second tell apart. A client can report any number as a code.
const MAX_CODES: usize = 16;
/// The seconds over which present rates are measured.
const RECENT: u64 = 10;
/// Errors are a trouble for so long.
const TROUBLES_FOR: Duration = Duration::from_secs(300);

/// The last hour of a cluster.
#[derive(Debug, Default)]
pub struct Timeline {
    calls: Mutex<Calls>,
    marks: Mutex<Marks>,
    outages: Mutex<Outages>,
}

#[derive(Debug, Default)]
struct Calls {
    /// The seconds that had calls, the oldest first.
    past: VecDeque<Arc<Second>>,
    /// The totals of each node in the latest of those seconds.
    recent: VecDeque<(u64, BTreeMap<Option<NodeId>, Totals>)>,
    /// The present second.
    second: u64,
    present: BTreeMap<Option<NodeId>, Totals>,
    errors: Lines,
    others: Lines,
    /// The calls that have failed for applications. `errors` has the requests that have failed at nodes,
    /// which differ: clients retry some requests, and send others for no call.
    failed: Lines,
}

#[derive(Debug)]
struct Second {
    number: u64,
    all: Totals,
}

/// The totals of the last seconds.
#[derive(Debug, Default)]
pub struct Recent {
    /// How many seconds they have; at least 1.
    pub seconds: u64,
    /// Those of the cluster.
    pub all: Totals,
    /// Those of each node that had calls.
    pub nodes: BTreeMap<NodeId, Totals>,
}

/// The errors with one code and one cause.
#[derive(Debug)]
pub struct Errors {
    /// The last of them.
    pub latest: ListedCall,
    /// When that was.
    pub last: Moment,
    /// When they began, after five minutes without one.
    pub since: Moment,
    /// How many there were in the last five minutes.
    pub count: u64,
}

impl Timeline {
    /// Adds a call that has ended now. `took` is `None` if nobody measured it.
    pub fn add(&self, call: ListedCall, now: Moment, took: Option<Duration>) {
        let error = call.is_error().then_some(call.result);
        let mut calls = self.calls_at(now);
        // The totals are those of the cluster's nodes. The AWS APIs count their own calls.
        if call.aws_result.is_none() {
            let totals = calls.present.entry(call.node).or_default();
            let has_room = |code: &ReturnCode| code.name().is_some() || totals.errors.len() < MAX_CODES;
            let counted = error.map(|code| if has_room(&code) { code } else { ReturnCode::GENERAL_ERROR });
            totals.count(counted, took);
        }
        if call.needs_attention() { &mut calls.errors } else { &mut calls.others }.add(call, now, took);
    }

    /// Adds a call to the list of failed calls. It counts for no totals.
    pub fn add_failed(&self, call: ListedCall, moment: Moment) {
        self.calls_at(moment).failed.add(call, moment, None);
    }

    /// Adds a mark.
    pub fn mark(&self, mark: Mark, moment: Moment) {
        self.marks.lock().add(mark, moment);
    }

    /// Adds a mark for something that can happen many times a second. Repetitions extend the mark.
    pub fn mark_again(&self, mark: Mark, moment: Moment) {
        self.marks.lock().repeat(mark, moment);
    }

    /// Notes whether a node of this machine answers. While none does, the number of errors is unknown.
    pub fn note_answering(&self, is_answering: bool, now: Moment) {
        let mut outages = self.outages.lock();
        if is_answering {
            outages.end(now);
        } else {
            outages.begin(now);
        }
    }

    /// Lists calls.
    pub fn list(&self, filter: &CallFilter, epoch: Epoch, now: Moment) -> Value {
        let calls = self.calls_at(now);
        let all = [calls.errors.clone(), calls.others.clone()];
        drop(calls);
        calls::list(&all, filter, epoch, now)
    }

    /// Describes the plots and the marks of the last seconds.
    pub fn plots(&self, seconds: u64, measured_since: Option<Moment>, epoch: Epoch, now: Moment) -> Value {
        let range = Range::last(seconds, now);
        let past: Vec<_> = self.calls_at(now).past.iter().cloned().collect();
        let mut described = series::describe(&past, range, measured_since, epoch);
        described["uncounted"] = series::uncounted(&self.outages.lock(), range).into();
        described["now"] = epoch.time(now).into();
        described["marks"] = self.marks.lock().since(Moment::of_second(range.start), epoch);
        described
    }

    /// Returns the totals of the last ten seconds, or of those since calls are measured or a node answers
    /// again. Returns `None` while no node answers.
    pub fn recent(&self, measured_since: Moment, now: Moment) -> Option<Recent> {
        let counted_since = self.outages.lock().counted_since()?.max(measured_since);
        let first = now.second().saturating_sub(RECENT).max(counted_since.second());

        let seconds = self.calls_at(now).recent.clone();
        let mut recent = Recent { seconds: now.second().saturating_sub(first).max(1), ..Recent::default() };
        for (node, totals) in seconds.iter().filter(|(number, _)| *number >= first).flat_map(|(_, of)| of) {
            recent.all.add(totals);
            if let Some(node) = node {
                recent.nodes.entry(*node).or_default().add(totals);
            }
        }
        Some(recent)
    }

    /// Returns the failed PKCS#11 calls of the last five minutes by their codes and causes, the most frequent
    /// first. `cause_of` gets each call with its time.
    pub fn errors<C: Copy + Ord>(
        &self,
        now: Moment,
        cause_of: impl Fn(&ListedCall, Moment) -> C,
    ) -> Vec<(C, Errors)> {
        let lines = self.calls_at(now).failed.clone();
        let mut groups: BTreeMap<(u64, C), Errors> = BTreeMap::new();
        for line in lines.newest_first().filter(|line| line.call.aws_result.is_none() && line.call.is_error())
        {
            let moment = line.moment;
            let key = (line.call.result.0, cause_of(&line.call, moment));
            if now.since(moment) <= TROUBLES_FOR {
                let first = || Errors { latest: line.call.clone(), last: moment, since: moment, count: 0 };
                groups.entry(key).or_insert_with(first).count += line.count;
            }
            if let Some(errors) = groups.get_mut(&key)
                && errors.since.since(moment) <= TROUBLES_FOR
            {
                errors.since = moment;
            }
        }

        let mut errors: Vec<_> = groups.into_iter().map(|((_, cause), errors)| (cause, errors)).collect();
        errors.sort_by_key(|(_, errors)| std::cmp::Reverse(errors.count));
        errors
    }

    /// Returns the last failed calls, the newest first, each with its age and the number of equal calls in
    /// its second.
    pub fn last_errors(&self, limit: usize, now: Moment) -> Vec<(ListedCall, Duration, u64)> {
        let lines = self.calls_at(now).failed.clone();
        lines
            .newest_first()
            .take(limit)
            .map(|line| (line.call.clone(), now.since(line.moment), line.count))
            .collect()
    }

    /// Returns when a user last gave a wrong password, if that was in the last hour.
    pub fn last_wrong_password(&self, user: &str, now: Moment) -> Option<Moment> {
        let lines = self.calls_at(now).errors.clone();
        let is_wrong = |call: &ListedCall| {
            call.result == ReturnCode::PIN_INCORRECT && call.user.as_deref() == Some(user)
        };
        lines.newest_first().find(|line| is_wrong(&line.call)).map(|line| line.moment)
    }

    /// Locks the calls, and ends their present second if it's over.
    fn calls_at(&self, now: Moment) -> MutexGuard<'_, Calls> {
        let mut calls = self.calls.lock();
        if now.second() > calls.second {
            calls.begin(now.second());
        }
        calls
    }
}

impl Calls {
    #[cold]
    fn begin(&mut self, second: u64) {
        let (number, nodes) =
            (std::mem::replace(&mut self.second, second), std::mem::take(&mut self.present));
        if !nodes.is_empty() {
            let mut all = Totals::default();
            nodes.values().for_each(|totals| all.add(totals));
            self.past.push_back(Arc::new(Second { number, all }));
            self.recent.push_back((number, nodes));
        }
        let first = second.saturating_sub(KEPT);
        self.past.drain(..self.past.partition_point(|second| second.number < first));
        self.recent.retain(|(number, _)| number + RECENT >= second);
        self.errors.end_second(Moment::of_second(first), MAX_ERRORS);
        self.failed.end_second(Moment::of_second(first), MAX_ERRORS);
        self.others.end_second(Moment::of_second(first), MAX_OTHERS);
    }
}
