//! The calls of a run.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use crate::{Plan, functions};

/// The `source` of the plan in the run's own cluster.
const SOURCE: &str = "explore";
const DAY: f64 = 86_400.0;

/// The calls of a run, in the order in which they ended.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    pub(crate) calls: Vec<Call>,
    /// The tests that a kit has named, each with the place of its first call.
    pub(crate) tests: Vec<(usize, String)>,
}

/// A line of a recording. `docs/harness.md` describes the members.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Call {
    time: String,
    duration_us: u64,
    pub(crate) process: u64,
    thread: u64,
    pub(crate) program: Option<String>,
    pub(crate) function: String,
    #[serde(default)]
    pub(crate) arguments: Arguments,
    pub(crate) result: String,
    pub(crate) node: Option<u16>,
    pub(crate) nth: Option<u64>,
    pub(crate) process_number: Option<u64>,
    pub(crate) session_number: Option<u64>,
    pub(crate) mechanism: Option<String>,
    pub(crate) key: Option<String>,
    fault: Option<usize>,
    plan: Option<String>,
    /// The cluster, as [`Plan::cluster`] numbers it. `None` if no plan of ours can fail the call.
    #[serde(skip)]
    pub(crate) cluster: Option<u32>,
    /// The line of the recording, from 1.
    #[serde(skip)]
    pub(crate) line: usize,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Arguments {
    pub(crate) session: Option<u64>,
    template: Option<Template>,
}

/// What matters of a template.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "BTreeMap<String, Value>")]
struct Template {
    class: Option<u64>,
    /// The names of its attributes.
    names: Vec<String>,
}

impl From<BTreeMap<String, Value>> for Template {
    fn from(attributes: BTreeMap<String, Value>) -> Self {
        Self {
            class: attributes.get("CKA_CLASS").and_then(Value::as_u64),
            names: attributes.into_keys().collect(),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TestLine {
    test: String,
}

/// Returns the `source` under which a cluster gets its plan. Each recorded call has it, which tells the clusters apart.
pub fn plan_source(cluster: u32) -> String {
    format!("{SOURCE}-{cluster}")
}

impl Recording {
    /// Reads the recording of a run. It skips lines that aren't whole, which a killed process leaves.
    pub fn of_run(text: &[u8]) -> Self {
        Self::parse(text, |call| call.plan.as_ref()?.strip_prefix(SOURCE)?.strip_prefix('-')?.parse().ok())
    }

    /// Reads a recording whose calls all went to one cluster.
    pub fn of_one_cluster(text: &[u8]) -> Self {
        Self::parse(text, |_| Some(0))
    }

    fn parse(text: &[u8], cluster: impl Fn(&Call) -> Option<u32>) -> Self {
        let mut recording = Self::default();
        for (at, line) in text.split(|byte| *byte == b'\n').enumerate() {
            if let Ok(call) = serde_json::from_slice::<Call>(line) {
                let cluster = call.nth.and_then(|_| cluster(&call));
                recording.calls.push(Call { cluster, line: at + 1, ..call });
            } else if let Ok(TestLine { test }) = serde_json::from_slice(line) {
                recording.tests.push((recording.calls.len(), test));
            }
        }
        recording
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Reports whether there is no call.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the calls that a plan can fail.
    pub(crate) fn counted(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().filter(|call| call.cluster.is_some())
    }

    /// Returns the number of calls that went to a cluster with another plan than ours, or with none.
    pub fn foreign_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.nth.is_some() && call.cluster.is_none()).count()
    }

    /// Returns the function and the return code of the last call that failed.
    pub fn last_failure(&self) -> Option<(&str, &str)> {
        self.calls.iter().rfind(|call| call.has_failed()).map(|call| (&*call.function, &*call.result))
    }

    /// Reports whether a plan can fail any call.
    pub fn has_targets(&self) -> bool {
        self.counted().next().is_some()
    }

    /// Returns what each call does, without what differs by itself, such as handles.
    pub(crate) fn outline(&self) -> Vec<Outline<'_>> {
        self.calls.iter().map(Call::outline).collect()
    }

    /// Returns the outline of each session, by the numbers with which a plan names it.
    pub(crate) fn sessions(&self) -> BTreeMap<[Option<u64>; 3], Vec<Outline<'_>>> {
        let mut sessions = BTreeMap::<_, Vec<_>>::new();
        for call in self.counted().filter(|call| call.session_number.is_some()) {
            let session = [call.cluster.map(u64::from), call.process_number, call.session_number];
            sessions.entry(session).or_default().push(call.outline());
        }
        sessions
    }

    /// Reports whether a process makes calls with several threads.
    pub(crate) fn has_threads(&self) -> bool {
        let threads: BTreeSet<_> = self.counted().map(|call| (call.process, call.thread)).collect();
        let processes: BTreeSet<_> = threads.iter().map(|(process, _)| process).collect();
        threads.len() > processes.len()
    }

    /// Counts the calls by their functions.
    pub(crate) fn tally(&self, counts: impl Fn(&Call) -> bool) -> BTreeMap<String, usize> {
        let mut tally = BTreeMap::new();
        for call in self.calls.iter().filter(|call| call.nth.is_some() && counts(call)) {
            *tally.entry(call.function.clone()).or_default() += 1;
        }
        tally
    }

    /// Returns the number of sessions that the processes hadn't closed when they ended, or finalized the module for the last time.
    pub(crate) fn open_sessions(&self) -> usize {
        // For each process: the sessions that it has opened, and the handles of those that it has given up.
        let mut processes = BTreeMap::<u64, (usize, BTreeSet<u64>)>::new();
        for call in &self.calls {
            let (opened, closed) = processes.entry(call.process).or_default();
            match (call.function.as_str(), call.result.as_str()) {
                ("C_OpenSession", "CKR_OK") => *opened += 1,
                ("C_Initialize", "CKR_OK") | ("C_CloseAllSessions", _) | (_, "CKR_DEVICE_REMOVED") => {
                    (*opened, *closed) = Default::default();
                }
                // A program that tries to close a session, or learns that it's gone, has done its part.
                ("C_CloseSession", _) | (_, "CKR_SESSION_HANDLE_INVALID" | "CKR_SESSION_CLOSED") => {
                    closed.extend(call.arguments.session);
                }
                _ => {}
            }
        }
        processes.values().map(|(opened, closed)| opened.saturating_sub(closed.len())).sum()
    }
}

/// The function, mechanism and result of a call.
pub(crate) type Outline<'a> = (&'a str, Option<&'a str>, &'a str);

impl Call {
    fn outline(&self) -> Outline<'_> {
        (&self.function, self.mechanism.as_deref(), &self.result)
    }

    /// Reports whether a plan's fault happened to the call. `line` is the fault's line in the text that was loaded.
    pub(crate) fn is_fault_of(&self, plan: &Plan, line: usize) -> bool {
        self.fault == Some(line) && self.cluster == Some(plan.cluster)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.result == "CKR_OK"
    }

    /// Reports whether the call failed.
    pub(crate) fn has_failed(&self) -> bool {
        is_failure(&self.result)
    }

    /// Returns the class of the objects that the call looks for or creates.
    pub(crate) fn class(&self) -> Option<u64> {
        // The template of this function has its results.
        self.arguments.template.as_ref().filter(|_| self.function != "C_GetAttributeValue")?.class
    }

    /// Returns the names of the attributes that the call reads.
    pub(crate) fn read_attributes(&self) -> &[String] {
        let template = self.arguments.template.as_ref().filter(|_| self.function == "C_GetAttributeValue");
        template.map_or(&[], |template| &template.names)
    }

    /// Returns what tells the call from others of its function: its attributes, its mechanism and its key.
    pub(crate) fn subject(&self) -> String {
        let attribute = Some(self.read_attributes().join(" ")).filter(|names| !names.is_empty());
        let key = self.key.as_ref().map(|key| format!("\"{key}\""));
        let uncounted =
            (self.nth.is_none() && self.function != "C_Finalize").then(|| "(not counted)".to_owned());
        [attribute, self.mechanism.clone(), key, uncounted]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Reports whether the call does cryptography with a key that exists.
    pub(crate) fn uses_key(&self) -> bool {
        self.key.is_some() && functions::uses_as_key(&self.function)
    }

    /// Returns the second of the day at which the call began.
    fn begin(&self) -> f64 {
        let clock = self.time.split_once('T').map_or("", |(_, clock)| clock.trim_end_matches('Z'));
        clock.split(':').fold(0.0, |sum, part| sum * 60.0 + part.parse().unwrap_or(0.0))
    }

    /// Returns the seconds from this call's end to the beginning of another. They are negative if the other began earlier.
    pub(crate) fn seconds_until(&self, other: &Self) -> f64 {
        let seconds = other.begin() - self.begin() - self.duration_us as f64 / 1e6;
        // Midnight can lie between them.
        (seconds + DAY / 2.0).rem_euclid(DAY) - DAY / 2.0
    }
}

/// Reports whether a return code tells of a failure. Programs expect some codes as answers.
pub(crate) fn is_failure(code: &str) -> bool {
    const ANSWERS: [&str; 6] = [
        "CKR_OK",
        "CKR_BUFFER_TOO_SMALL",
        "CKR_USER_ALREADY_LOGGED_IN",
        "CKR_CRYPTOKI_ALREADY_INITIALIZED",
        "CKR_ATTRIBUTE_TYPE_INVALID",
        "CKR_ATTRIBUTE_SENSITIVE",
    ];
    !ANSWERS.contains(&code)
}
