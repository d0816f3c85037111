//! The marks in a cluster's timeline, which record events other than calls, such as a node stopping.

use std::collections::VecDeque;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use strongroom_model::NodeId;

use crate::clock::{Epoch, Moment};

/// The maximum number of marks that a timeline keeps. The limit is needed because a fault plan can stop and
/// start nodes any number of times.
const MAX_MARKS: usize = 2000;
/// The maximum number of marks in one response to the console's page.
const MAX_MARKS_PER_RESPONSE: usize = 200;
/// The maximum time between two identical events for them to be merged into one mark.
const MERGE_WINDOW: Duration = Duration::from_secs(10);

/// An event in the life of a cluster, which the console shows beside the plots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The category of the event.
    pub kind: MarkKind,
    /// A message that says what happened.
    pub text: String,
    /// A message that says why the event happened, if that is known.
    pub cause: Option<String>,
    /// The node that the event affected, if it affected a single node.
    pub node: Option<NodeId>,
}

/// The category of a [`Mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// The cluster started, or a node was added.
    Start,
    /// A node stopped, was disconnected, or was removed.
    Stop,
    /// A fault started or fired. Faults that stop or disconnect a node are [`Self::Stop`] instead.
    Fault,
    /// A fault ended.
    Recovery,
    /// A fault plan was loaded or cleared.
    Plan,
    /// Writing a change to the cluster's store was slow.
    Commit,
    /// A client failed over to another node.
    Failover,
    /// A backup was created.
    Backup,
    /// The system clock jumped.
    Clock,
}

impl Mark {
    /// Creates a mark that has no cause and concerns no particular node.
    pub fn new(kind: MarkKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), cause: None, node: None }
    }

    /// Returns the mark with `cause` as the explanation of why the event happened.
    #[must_use]
    pub fn because(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }
}

/// A mark, with the times of its first and last occurrence and the number of its occurrences.
#[derive(Debug)]
struct Entry {
    mark: Mark,
    first: Moment,
    last: Moment,
    count: u64,
}

/// The marks of one cluster, in the order in which they were added.
#[derive(Debug, Default)]
pub(super) struct Marks(VecDeque<Entry>);

impl Marks {
    /// Adds a mark. If the list is full, evicts the mark whose last occurrence is the oldest.
    pub(super) fn add(&mut self, mark: Mark, moment: Moment) {
        if self.0.len() == MAX_MARKS {
            // Search all entries instead of evicting the first one, whose event may still be repeating.
            let stalest = (0..MAX_MARKS).min_by_key(|index| self.0[*index].last).unwrap_or(0);
            self.0.remove(stalest);
        }
        self.0.push_back(Entry { mark, first: moment, last: moment, count: 1 });
    }

    /// Counts another occurrence of a recent identical mark, or adds the mark if there is none.
    pub(super) fn add_or_merge(&mut self, mark: Mark, moment: Moment) {
        let mut newest_first = self.0.iter_mut().rev();
        match newest_first.find(|entry| moment.since(entry.last) <= MERGE_WINDOW && entry.mark == mark) {
            Some(entry) => {
                entry.last = entry.last.max(moment);
                entry.count += 1;
            }
            None => self.add(mark, moment),
        }
    }

    /// Returns a JSON array of the newest marks that have occurred since `start`, oldest first.
    pub(super) fn to_json(&self, start: Moment, epoch: Epoch) -> Value {
        let mut entries: Vec<_> = self.0.iter().filter(|entry| entry.last >= start).collect();
        // Keep the marks that occurred most recently, and then list those by their first occurrence.
        entries.sort_by_key(|entry| entry.last);
        entries.drain(..entries.len().saturating_sub(MAX_MARKS_PER_RESPONSE));

        entries.sort_by_key(|entry| entry.first);
        entries.into_iter().map(|entry| entry.to_json(epoch)).collect()
    }
}

impl Entry {
    fn to_json(&self, epoch: Epoch) -> Value {
        let Self { mark, first, last, count } = self;
        json!({
            "time": epoch.time(*first),
            "until": epoch.time(*last),
            "count": count,
            "kind": mark.kind,
            "text": mark.text,
            "cause": mark.cause,
            "node": mark.node.map(|node| node.0),
        })
    }
}
