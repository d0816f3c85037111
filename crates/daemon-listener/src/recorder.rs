//! Buffers the latest calls that PKCS#11 modules report, for `strongroom trace record`.
//!
//! That command polls for new calls. A recording needs no explicit stop: it expires when no command has
//! fetched calls for a few seconds.
//!
//! This module also maintains the *watch page*, a small file that all local PKCS#11 modules map into memory.
//! The page tells them whether the daemon has a fault plan or is recording, and thus needs to know about
//! their calls. `strongroom_wire` defines the page's layout.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::Function;
use strongroom_os::shared_memory::SharedWords;
use strongroom_wire::{
    ACCEPTS_REFUSALS, CallLine, CallRecord, FLAGS_WORD, FUNCTION_WORDS, HAS_PLAN, IS_RECORDED,
    LISTS_FUNCTIONS, NEXT_PLAN, REMOVALS_WORD, WATCH_FILE, function_bit,
};

use crate::faults::plan::RunningPlan;

/// The maximum total size of the buffered calls, in bytes.
const MAX_BUFFER_BYTES: usize = 32 * 1024 * 1024;
/// The maximum length of one call's JSON, in bytes. A longer line is dropped, because no genuine module
/// produces one.
const MAX_LINE_BYTES: usize = 64 * 1024;
/// How long a recording continues after a command last fetched calls.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The recording of the calls of all clusters, together with the daemon's watch page.
#[derive(Debug, Default)]
pub struct Recorder {
    page: OnceLock<SharedWords>,
    buffer: Mutex<CallBuffer>,
    /// Serializes [`Self::publish_plans`], so that an outdated list of plans can't overwrite a newer list.
    publishing: Mutex<()>,
}

#[derive(Debug, Default)]
struct CallBuffer {
    /// The buffered calls, oldest first.
    lines: VecDeque<Line>,
    /// The total length of the text in `lines`, in bytes.
    text_len: usize,
    /// The sequence number that the next call will get.
    next_number: u64,
    /// When a command last fetched calls.
    last_fetch: Option<Instant>,
}

#[derive(Debug)]
struct Line {
    cluster: String,
    text: String,
}

/// A batch of calls from a recording.
#[derive(Debug)]
pub struct CallBatch {
    /// The calls, each as one line of JSON.
    pub lines: Vec<String>,
    /// The sequence number at which the next batch starts.
    pub next: u64,
    /// How many of the requested calls had already been evicted because the buffer was full.
    pub lost: u64,
}

impl Recorder {
    /// Creates the watch page, in the directory of the nodes' sockets. The daemon must call this method once
    /// at startup, because the methods that write to the page panic without it.
    pub fn publish(&self, home: &Home) -> Result<(), HomeError> {
        let path = home.sockets().join(WATCH_FILE);
        let page = SharedWords::create(&path).map_err(|error| HomeError::io("create", &path, error))?;
        // This flag is always set. Older modules report the calls that they reject only if they see it.
        page.get(FLAGS_WORD).store(ACCEPTS_REFUSALS, Ordering::Relaxed);
        let _ = self.page.set(page);
        Ok(())
    }

    /// Increments the plan counter in the watch page, so that modules notice that a new plan was loaded.
    pub fn count_plan(&self) {
        self.page().get(FLAGS_WORD).fetch_add(NEXT_PLAN, Ordering::Relaxed);
    }

    /// Updates the watch page's list of functions. Modules notify the daemon before each call of those
    /// functions.
    ///
    /// `current_plans` returns the plans of all clusters. It runs under a lock, so that the page always ends
    /// up with the latest plans.
    pub fn publish_plans(&self, current_plans: impl FnOnce() -> Vec<Arc<RunningPlan>>) {
        let _publishing = self.publishing.lock();
        let plans = current_plans();

        // The result is `None` if any plan must see the calls of all functions.
        let functions: Option<Vec<_>> =
            plans.iter().map(|plan| plan.evaluator.plan().watched_functions()).collect();
        if let Some(functions) = &functions {
            let mut words = [0; FUNCTION_WORDS.end];
            // Build a bitmap of the functions. `Function::named` skips AWS operations, which no module calls.
            for (index, mask) in
                functions.iter().flatten().copied().filter_map(Function::named).map(function_bit)
            {
                words[index] |= mask;
            }
            for index in FUNCTION_WORDS {
                self.page().get(index).store(words[index], Ordering::Relaxed);
            }
        }

        self.set_flag(LISTS_FUNCTIONS, functions.is_some());
        self.set_flag(HAS_PLAN, !plans.is_empty());
    }

    /// Increments the removal counter in the watch page, so that modules notice that a token was removed.
    pub fn count_removal(&self) {
        self.page().get(REMOVALS_WORD).fetch_add(1, Ordering::Relaxed);
    }

    fn has_any_flag(&self, flags: u32) -> bool {
        self.page.get().is_some_and(|page| page.get(FLAGS_WORD).load(Ordering::Relaxed) & flags != 0)
    }

    fn set_flag(&self, flag: u32, enabled: bool) {
        let flags = self.page().get(FLAGS_WORD);
        if enabled {
            flags.fetch_or(flag, Ordering::Relaxed);
        } else {
            flags.fetch_and(!flag, Ordering::Relaxed);
        }
    }

    fn page(&self) -> &SharedWords {
        self.page.get().expect("the daemon publishes the page at its start")
    }

    /// Returns whether a recording is in progress.
    pub fn is_on(&self) -> bool {
        self.has_any_flag(IS_RECORDED)
    }

    /// Returns whether a recording is in progress, or any cluster has a fault plan.
    pub fn is_watching(&self) -> bool {
        self.has_any_flag(IS_RECORDED | HAS_PLAN)
    }

    /// Appends a call that a module has reported to the recording, if one is in progress.
    pub(crate) fn add(&self, cluster: &str, record: &CallRecord) {
        let saved_stack = None;
        if let Ok(text) = serde_json::to_string(&CallLine(record, saved_stack)) {
            self.add_line(cluster, text);
        }
    }

    /// Appends a call that is already formatted as a line of JSON to the recording, if one is in progress.
    /// Evicts the oldest calls when the buffer is full.
    pub fn add_line(&self, cluster: &str, text: String) {
        if text.len() > MAX_LINE_BYTES || !self.is_on() {
            return;
        }

        let mut buffer = self.buffer.lock();
        buffer.text_len += text.len();
        buffer.next_number += 1;
        buffer.lines.push_back(Line { cluster: cluster.to_owned(), text });

        while buffer.text_len > MAX_BUFFER_BYTES
            && let Some(oldest) = buffer.lines.pop_front()
        {
            buffer.text_len -= oldest.text.len();
        }
    }

    /// Starts the recording or keeps it alive, and returns up to `max_calls` calls of a cluster.
    ///
    /// `from` is the sequence number of the first call to return. `None` skips all buffered calls.
    pub fn follow(&self, cluster: &str, from: Option<u64>, max_calls: usize) -> CallBatch {
        let mut buffer = self.buffer.lock();
        buffer.last_fetch = Some(Instant::now());
        self.set_flag(IS_RECORDED, true);

        let oldest = buffer.next_number - buffer.lines.len() as u64;
        let requested = from.unwrap_or(buffer.next_number).min(buffer.next_number);
        let start = requested.max(oldest);

        let mut next = start;
        let mut lines = Vec::new();
        for line in buffer.lines.range((start - oldest) as usize..) {
            if lines.len() == max_calls {
                break;
            }
            next += 1;
            if line.cluster == cluster {
                lines.push(line.text.clone());
            }
        }

        CallBatch { lines, next, lost: start - requested }
    }

    /// Stops the recording and frees its buffer if no command has fetched calls for five seconds.
    pub fn end_if_idle(&self) {
        let mut buffer = self.buffer.lock();
        if buffer.last_fetch.is_some_and(|fetched| fetched.elapsed() > IDLE_TIMEOUT) {
            self.set_flag(IS_RECORDED, false);
            *buffer = CallBuffer { next_number: buffer.next_number, ..CallBuffer::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::ReturnCode;
    use strongroom_wire::CallContext;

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
            context: CallContext::default(),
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
