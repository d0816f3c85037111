//! Keeps the latest calls that modules report, for `strongroom trace record`.
//!
//! Nobody has to end a recording: it ends when nobody has asked for calls for some seconds.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_daemon_home::{Home, HomeError};
use strongroom_os::shared_memory::SharedWords;
use strongroom_wire::{
    ACCEPTS_REFUSALS, CallLine, CallRecord, FLAGS_WORD, FUNCTION_WORDS, HAS_PLAN, IS_RECORDED,
    LISTS_FUNCTIONS, NEXT_PLAN, REMOVALS_WORD, WATCH_FILE, function_bit,
};

use crate::faults::plan::RunningPlan;

/// The most bytes of calls that are kept.
const MAX_BYTES: usize = 32 * 1024 * 1024;
/// A longer line isn't kept, since no module writes one.
const MAX_LINE: usize = 64 * 1024;
/// How long the recording goes on after somebody has asked for calls.
const IDLE: Duration = Duration::from_secs(5);

/// The latest calls of all clusters.
#[derive(Debug, Default)]
pub struct Recorder {
    page: OnceLock<SharedWords>,
    calls: Mutex<Calls>,
    /// Held while the page gets new plans, so that older plans can't overwrite newer ones.
    publishing: Mutex<()>,
}

#[derive(Debug, Default)]
struct Calls {
    lines: VecDeque<Line>,
    bytes: usize,
    /// The number of the next call.
    next: u64,
    /// When somebody last asked for calls.
    asked: Option<Instant>,
}

#[derive(Debug)]
struct Line {
    cluster: String,
    text: String,
}

/// Calls of a recording, as lines of JSON.
#[derive(Debug)]
pub struct Recorded {
    pub lines: Vec<String>,
    /// The number to ask for next.
    pub next: u64,
    /// How many calls were dropped since the number that was asked for, because there were too many.
    pub lost: u64,
}

impl Recorder {
    /// Creates the page in which modules see what the daemon wants to know.
    pub fn publish(&self, home: &Home) -> Result<(), HomeError> {
        let path = home.sockets().join(WATCH_FILE);
        let page = SharedWords::create(&path).map_err(|error| HomeError::io("create", &path, error))?;
        page.get(FLAGS_WORD).store(ACCEPTS_REFUSALS, Ordering::Relaxed);
        let _ = self.page.set(page);
        Ok(())
    }

    /// Tells modules that there is a new plan.
    pub fn count_plan(&self) {
        self.page().get(FLAGS_WORD).fetch_add(NEXT_PLAN, Ordering::Relaxed);
    }

    /// Tells modules which calls to announce. `plans` returns the plans of all clusters.
    pub fn publish_plans(&self, plans: impl FnOnce() -> Vec<Arc<RunningPlan>>) {
        let _publishing = self.publishing.lock();
        let plans = plans();
        let functions: Option<Vec<_>> =
            plans.iter().map(|plan| plan.judge.plan().watched_functions()).collect();

        if let Some(functions) = &functions {
            let mut words = [0; FUNCTION_WORDS.end];
            for (index, mask) in functions.iter().flatten().copied().map(function_bit) {
                words[index] |= mask;
            }
            for index in FUNCTION_WORDS {
                self.page().get(index).store(words[index], Ordering::Relaxed);
            }
        }

        self.set(LISTS_FUNCTIONS, functions.is_some());
        self.set(HAS_PLAN, !plans.is_empty());
    }

    /// Tells modules that a token has been removed.
    pub fn count_removal(&self) {
        self.page().get(REMOVALS_WORD).fetch_add(1, Ordering::Relaxed);
    }

    fn has(&self, flag: u32) -> bool {
        self.page.get().is_some_and(|page| page.get(FLAGS_WORD).load(Ordering::Relaxed) & flag != 0)
    }

    fn set(&self, flag: u32, on: bool) {
        let page = self.page();
        if on {
            page.get(FLAGS_WORD).fetch_or(flag, Ordering::Relaxed);
        } else {
            page.get(FLAGS_WORD).fetch_and(!flag, Ordering::Relaxed);
        }
    }

    fn page(&self) -> &SharedWords {
        self.page.get().expect("the daemon publishes the page at its start")
    }

    /// Reports whether calls are recorded.
    pub fn is_on(&self) -> bool {
        self.has(IS_RECORDED)
    }

    /// Reports whether calls are recorded, or any cluster has a plan.
    pub fn is_watching(&self) -> bool {
        self.has(IS_RECORDED | HAS_PLAN)
    }

    /// Adds a call.
    pub(crate) fn add(&self, cluster: &str, record: &CallRecord) {
        if let Ok(text) = serde_json::to_string(&CallLine(record, None)) {
            self.add_line(cluster, text);
        }
    }

    /// Adds a call as a line of JSON.
    pub fn add_line(&self, cluster: &str, text: String) {
        if text.len() > MAX_LINE || !self.is_on() {
            return;
        }
        let mut calls = self.calls.lock();
        calls.bytes += text.len();
        calls.next += 1;
        calls.lines.push_back(Line { cluster: cluster.to_owned(), text });
        while calls.bytes > MAX_BYTES
            && let Some(oldest) = calls.lines.pop_front()
        {
            calls.bytes -= oldest.text.len();
        }
    }

    /// Begins to record, or goes on, and returns at most `most` calls of a cluster from a number on. `None`
    /// begins with the next call.
    pub fn follow(&self, cluster: &str, from: Option<u64>, most: usize) -> Recorded {
        let mut calls = self.calls.lock();
        calls.asked = Some(Instant::now());
        self.set(IS_RECORDED, true);
        let first = calls.next - calls.lines.len() as u64;
        let from = from.unwrap_or(calls.next).min(calls.next);
        let start = from.max(first);
        let mut next = start;
        let mut lines = Vec::new();
        for line in calls.lines.range((start - first) as usize..) {
            if lines.len() == most {
                break;
            }
            next += 1;
            if line.cluster == cluster {
                lines.push(line.text.clone());
            }
        }
        Recorded { lines, next, lost: start - from }
    }

    /// Ends the recording if nobody wants it any more.
    pub fn end_if_idle(&self) {
        let mut calls = self.calls.lock();
        if calls.asked.is_some_and(|asked| asked.elapsed() > IDLE) {
            self.set(IS_RECORDED, false);
            let next = calls.next;
            *calls = Calls { next, ..Calls::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::ReturnCode;
    use strongroom_wire::CallFacts;

    use super::*;

    #[test]
    fn followers_get_each_call_of_their_cluster_once() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let recorder = Recorder::default();
        recorder.publish(&home).unwrap();
        let record = CallRecord {
            time: 1_000_001,
            duration: 5,
            process: 1,
            thread: 2,
            function: "C_Sign".to_owned(),
            arguments: Vec::new(),
            result: ReturnCode::OK,
            node: None,
            cloudhsm: None,
            program: None,
            mechanism: None,
            facts: CallFacts::default(),
        };
        recorder.add("a", &record);
        let begun = recorder.follow("a", None, 10);
        assert_eq!((begun.lines.len(), begun.next), (0, 0));
        for cluster in ["a", "b", "a"] {
            recorder.add(cluster, &record);
        }
        let first = recorder.follow("a", Some(begun.next), 1);
        assert_eq!((first.lines.len(), first.next, first.lost), (1, 1, 0));
        assert!(
            first.lines[0].starts_with("{\"time\":\"1970-01-01T00:00:01.000001Z\","),
            "{}",
            first.lines[0]
        );
        let second = recorder.follow("a", Some(first.next), 10);
        assert_eq!((second.lines.len(), second.next), (1, 3));
    }
}
