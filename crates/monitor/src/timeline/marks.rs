//! What happened to a cluster besides its calls.

use std::collections::VecDeque;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use strongroom_model::NodeId;

use crate::{Epoch, Moment};

/// The most marks that are kept. Nothing else limits how often a plan stops and starts nodes.
const MAX_MARKS: usize = 2000;
/// The most marks in an answer.
const MAX_SHOWN: usize = 200;
/// Something that happens again within this time gets no mark of its own.
const REPEATED_WITHIN: Duration = Duration::from_secs(10);

/// Something that happened to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Its kind.
    pub kind: MarkKind,
    /// A sentence that says what happened.
    pub text: String,
    /// A sentence that says why.
    pub cause: Option<String>,
    /// The node to which it happened.
    pub node: Option<NodeId>,
}

/// The kinds of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// The cluster started, or got a node.
    Start,
    /// A node stopped, was disconnected, or was removed.
    Stop,
    /// Another fault began or happened.
    Fault,
    /// A fault ended.
    Recovery,
    /// A fault plan was loaded or cleared.
    Plan,
    /// A commit waited.
    Commit,
    /// A client went to another node.
    Failover,
    /// A backup was made.
    Backup,
    /// The system's clock jumped.
    Clock,
}

impl Mark {
    /// Returns a mark without a cause and a node.
    pub fn new(kind: MarkKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), cause: None, node: None }
    }

    /// Adds the cause.
    #[must_use]
    pub fn because(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }
}

#[derive(Debug)]
struct Entry {
    mark: Mark,
    first: Moment,
    last: Moment,
    count: u64,
}

/// The marks of a cluster.
#[derive(Debug, Default)]
pub(super) struct Marks(VecDeque<Entry>);

impl Marks {
    pub(super) fn add(&mut self, mark: Mark, moment: Moment) {
        if self.0.len() == MAX_MARKS {
            // One that is still being repeated may have begun long ago.
            let oldest = (0..MAX_MARKS).min_by_key(|place| self.0[*place].last).unwrap_or(0);
            self.0.remove(oldest);
        }
        self.0.push_back(Entry { mark, first: moment, last: moment, count: 1 });
    }

    pub(super) fn repeat(&mut self, mark: Mark, moment: Moment) {
        let is_same = |entry: &&mut Entry| moment.since(entry.last) <= REPEATED_WITHIN && entry.mark == mark;
        match self.0.iter_mut().rev().find(is_same) {
            Some(entry) => {
                entry.last = entry.last.max(moment);
                entry.count += 1;
            }
            None => self.add(mark, moment),
        }
    }

    /// Describes the newest marks from a moment on, the oldest first.
    pub(super) fn since(&self, start: Moment, epoch: Epoch) -> Value {
        let mut entries: Vec<_> = self.0.iter().filter(|entry| entry.last >= start).collect();
        entries.sort_by_key(|entry| entry.last);
        entries.drain(..entries.len().saturating_sub(MAX_SHOWN));
        entries.sort_by_key(|entry| entry.first);
        let describe = |Entry { mark, first, last, count }: &Entry| {
            json!({
                "time": epoch.time(*first),
                "until": epoch.time(*last),
                "count": count,
                "kind": mark.kind,
                "text": mark.text,
                "cause": mark.cause,
                "node": mark.node.map(|node| node.0),
            })
        };
        entries.into_iter().map(describe).collect()
    }
}
