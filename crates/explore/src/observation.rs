//! What can be seen of a run from outside.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::baseline::data;
use crate::{Recording, Stack};

/// The signals by which a program dies of its own mistake (signal(7)). Others come from outside, or from its own time limit.
const FATAL_SIGNALS: [(i32, &str); 7] = [
    (4, "SIGILL"),
    (5, "SIGTRAP"),
    (6, "SIGABRT"),
    (7, "SIGBUS"),
    (8, "SIGFPE"),
    (11, "SIGSEGV"),
    (31, "SIGSYS"),
];
/// A shell adds this to the number of the signal that ended a command.
const BY_SIGNAL: i32 = 128;

/// The line between a server's output and that of its last request.
pub const REQUEST_HEADING: &str = "[the last request]\n";

/// A run of the command, and what followed it.
#[derive(Clone, Debug)]
pub struct Observation {
    /// How the command ended.
    pub ended: Ended,
    /// Its calls.
    pub recording: Recording,
    /// The line of our fault in the plan that was loaded.
    pub fault_line: usize,
    /// Whether the daemon says that the fault happened. The recording lacks a call that never returned.
    pub has_happened: bool,
    /// What the command left.
    pub state: State,
    /// How many tests failed, with `--results`.
    pub failed_tests: Option<usize>,
    /// How `--check` ended. After a failure it only runs if it succeeds before the command, too.
    pub check: Option<Ended>,
    /// The next run, without a fault.
    pub second: Option<SecondRun>,
    /// The processes that made calls and crashed.
    pub crashes: Vec<Crash>,
    /// What the server did, with `--server`. Then `ended` has the exit of the last request that decided.
    pub server: Option<ServerRun>,
}

/// The crash of a process.
#[derive(Clone, Debug)]
pub struct Crash {
    /// The signal's number.
    pub signal: i32,
    /// The stack of the thread that got it.
    pub stack: Stack,
    /// Its Python frames, if the interpreter has crashed.
    pub script: Stack,
}

/// What a server did in a run.
#[derive(Clone, Debug, Default)]
pub struct ServerRun {
    /// The seconds until the first request succeeded.
    pub ready_after: Option<f64>,
    /// How it ended, if it did so by itself.
    pub exit: Option<Exit>,
    /// The number of all requests.
    pub requests: usize,
    /// The number of requests that failed after the first success.
    pub failed: usize,
    /// For each request that succeeded, the bytes of the recording that were written meanwhile. Requests that
    /// ran together count as one.
    pub served: Vec<Range<u64>>,
    /// The seconds of the longest request that succeeded.
    pub request_seconds: f64,
    /// Whether the requests after the first success left the objects as they were.
    pub keeps_objects: bool,
    /// Whether a socket was bound to its port at the end. It's only known in a baseline, and before the
    /// server is ready.
    pub is_listening: bool,
    /// The latest requests that failed after the end of the fault.
    pub latest_failures: Vec<FailedRequest>,
    /// What happened after the fault.
    pub recovery: Option<Recovery>,
}

/// A request that failed.
#[derive(Clone, Debug)]
pub struct FailedRequest {
    /// How long it took.
    pub seconds: f64,
    /// The bytes of the recording that were written meanwhile.
    pub calls: Range<u64>,
}

/// The requests after the end of a fault.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recovery {
    /// Whether they succeeded again.
    pub works: bool,
    /// The time until they did, or for which they were sent.
    pub seconds: f64,
    /// Their number.
    pub requests: usize,
    /// The number of those that failed.
    pub failed: usize,
}

/// The run after a run, with its token and its files.
#[derive(Clone, Debug)]
pub struct SecondRun {
    /// How the command ended.
    pub ended: Ended,
    /// What both runs left.
    pub state: State,
    /// How `--check` ended.
    pub check: Option<Ended>,
}

/// The end of a program.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ended {
    /// How it ended.
    pub exit: Exit,
    /// How long it ran.
    pub seconds: f64,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
    /// Whether the middle of its standard output is missing, because it's too long.
    pub is_cut: bool,
    /// The names of the processes that it left running.
    pub survivors: Vec<String>,
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exit {
    /// It returned this exit code.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
    /// It was killed at a limit.
    Stopped(Limit),
}

/// A limit of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    /// Its time.
    Time,
    /// The size of its recording.
    Calls,
    /// The size of its output.
    Output,
    /// The size of its files.
    Files,
}

/// The token and the working directory after a run.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The token objects of all users, and the resources of the AWS APIs.
    pub objects: Vec<Object>,
    /// The files that the run has written, by their paths in the working directory.
    pub files: BTreeMap<String, FileState>,
    /// The files that had content before the run, and are gone or empty.
    pub lost_files: BTreeSet<String>,
    /// The objects before the run.
    pub earlier_objects: Vec<Object>,
}

/// A token object or an AWS resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// Its class, as a noun: `private key`.
    pub class: String,
    /// Its label.
    pub label: String,
    /// Whether it belongs to an AWS API.
    pub is_aws: bool,
}

/// A file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileState {
    /// Its length in bytes.
    pub size: u64,
    /// The hashes of its content; `None` if it's too long to read after each run.
    pub(crate) hashes: Option<Hashes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hashes {
    pub(crate) whole: u64,
    /// That of the data in a text, or of all of another file.
    pub(crate) data: u64,
}

impl FileState {
    /// Describes a file, with its content unless that's too long.
    pub fn new(size: u64, content: Option<&[u8]>) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let hashes = content.map(|content| {
            let whole = hasher.hash_one(content);
            let text = str::from_utf8(content).ok().filter(|text| !text.contains('\0'));
            Hashes { whole, data: text.map_or(whole, |text| hasher.hash_one(data(text).collect::<Vec<_>>())) }
        });
        Self { size, hashes }
    }
}

impl Ended {
    /// Reports whether the exit code is 0.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Code(0)
    }
}

impl Exit {
    /// Returns the signal, if the program or the last command of its shell has crashed.
    pub fn crash(self) -> Option<Self> {
        let signal = match self {
            Self::Code(code) => code - BY_SIGNAL,
            Self::Signal(signal) => signal,
            Self::Stopped(_) => return None,
        };
        FATAL_SIGNALS.iter().any(|(fatal, _)| *fatal == signal).then_some(Self::Signal(signal))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => match FATAL_SIGNALS.iter().find(|(fatal, _)| fatal == signal) {
                Some((_, name)) => write!(f, "signal {signal} ({name})"),
                None => write!(f, "signal {signal}"),
            },
            Self::Stopped(_) => f.write_str("no end"),
        }
    }
}
