//! Everything that `crates/explore-runner` observes in one run of the user's command: exit status, output,
//! calls, token objects and files.
//!
//! With `--server`, the program under test is a server, and the command sends it one *request*. A run then
//! executes the command many times.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::{Recording, Stack};

/// The signals that indicate a bug in the program (signal(7)). Other signals don't count as crashes, because
/// they come from another process or from the program's own timeout.
const FATAL_SIGNALS: [(i32, &str); 7] = [
    (4, "SIGILL"),
    (5, "SIGTRAP"),
    (6, "SIGABRT"),
    (7, "SIGBUS"),
    (8, "SIGFPE"),
    (11, "SIGSEGV"),
    (31, "SIGSYS"),
];
/// If a signal kills a command, its shell exits with this offset plus the signal's number.
const SIGNAL_EXIT_OFFSET: i32 = 128;

/// The line that separates a server's output from the output of the last request command.
pub const REQUEST_HEADING: &str = "[the last request]\n";

/// One run of the command, together with the `--check` and the second run that followed it.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The command's exit status and output. With `--server`, the exit status is that of the last request.
    pub ended: ProgramResult,
    /// The PKCS#11 and AWS calls that the command made.
    pub recording: Recording,
    /// The line of the injected fault in the loaded fault plan, where it follows the faults of `--faults`.
    /// Recorded calls refer to a fault by its line.
    pub fault_line: usize,
    /// Whether the daemon reports that the fault fired. The recording can't always show this, because a call
    /// that never returns isn't recorded.
    pub fault_fired: bool,
    /// The token objects and files after the command.
    pub state: State,
    /// The number of failed tests, with `--results`.
    pub failed_tests: Option<usize>,
    /// The result of `--check`, the user's command that verifies the outcome. After a failed command, the
    /// check only runs if it passed before the command.
    pub check: Option<ProgramResult>,
    /// The next run of the command, which has no fault. `None` if the command wasn't run again.
    pub second: Option<SecondRun>,
    /// The crashes of processes that made calls.
    pub crashes: Vec<Crash>,
    /// How the server handled its requests, with `--server`.
    pub server: Option<ServerRun>,
}

/// The crash of a process.
#[derive(Clone, Debug)]
pub struct Crash {
    /// The number of the fatal signal.
    pub signal: i32,
    /// The native stack of the thread that received the signal.
    pub stack: Stack,
    /// The thread's Python frames. Empty unless the Python interpreter crashed.
    pub python_stack: Stack,
}

/// How a server handled the requests of one run.
#[derive(Clone, Debug, Default)]
pub struct ServerRun {
    /// The seconds until the first request succeeded, which shows that the server is *ready*.
    pub ready_after: Option<f64>,
    /// The server's exit status, if it exited before the runner stopped it.
    pub exit: Option<Exit>,
    /// The total number of requests.
    pub request_count: usize,
    /// The number of requests that failed after the first success.
    pub failure_count: usize,
    /// For each successful request, the byte range of the recording that was written during the request. A
    /// batch of concurrent requests has one entry.
    pub served: Vec<Range<u64>>,
    /// The duration of the slowest successful request, in seconds.
    pub request_seconds: f64,
    /// Whether the requests after the first success left the token objects unchanged.
    pub keeps_objects: bool,
    /// Whether a socket was bound to the server's port at the end of the run. The runner checks this only in
    /// runs without a fault, and for a server that isn't ready yet. Otherwise the value is false.
    pub is_listening: bool,
    /// The most recent requests that failed after the fault had ended.
    pub latest_failures: Vec<FailedRequest>,
    /// How the server handled the requests after the fault. `None` if the fault didn't fire.
    pub recovery: Option<Recovery>,
}

/// A failed request to a server.
#[derive(Clone, Debug)]
pub struct FailedRequest {
    /// The duration of the request, in seconds.
    pub seconds: f64,
    /// The byte range of the recording that was written during the request.
    pub calls: Range<u64>,
}

/// How a server handled the requests after a fault had ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recovery {
    /// Whether requests succeeded again.
    pub works: bool,
    /// The seconds until requests succeeded again, or else until the runner gave up.
    pub seconds: f64,
    /// The number of requests after the fault.
    pub request_count: usize,
    /// The number of failed requests after the fault.
    pub failure_count: usize,
}

/// A repetition of the command without a fault, on the token and the files that the first run left behind.
#[derive(Clone, Debug)]
pub struct SecondRun {
    /// The command's exit status and output.
    pub ended: ProgramResult,
    /// The token objects and files after both runs.
    pub state: State,
    /// The result of `--check`.
    pub check: Option<ProgramResult>,
}

/// The exit status and the output of a finished program.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProgramResult {
    /// The exit status.
    pub exit: Exit,
    /// The running time, in seconds.
    pub seconds: f64,
    /// The captured standard output.
    pub stdout: String,
    /// The captured standard error.
    pub stderr: String,
    /// Whether the middle of `stdout` was dropped because the output is too long.
    pub is_truncated: bool,
    /// The names of the processes that were still running when the program exited.
    pub survivors: Vec<String>,
}

/// The exit status of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Exit {
    /// The program exited with this code.
    Code(i32),
    /// The program was killed by this signal.
    Signal(i32),
    /// The runner killed the program because it exceeded this limit.
    Stopped(Limit),
}

/// A limit that the runner enforces on a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    /// The running time.
    Time,
    /// The size of the recording.
    Calls,
    /// The size of standard output and standard error.
    Output,
    /// The size of the files that the program writes.
    Files,
}

/// The token and the working directory after a run.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The token objects of all users, and the resources of the AWS APIs.
    pub objects: Vec<Object>,
    /// The files that the run has written, by their paths in the working directory.
    pub files: BTreeMap<String, FileState>,
    /// The files that had content before the run, and that the run deleted or emptied.
    pub lost_files: BTreeSet<String>,
    /// The token objects and AWS resources before the run.
    pub earlier_objects: Vec<Object>,
}

/// A token object or an AWS resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// The class as a noun for messages, such as `private key`.
    pub class: String,
    /// The label, which can be empty.
    pub label: String,
    /// Whether the object is a resource of an AWS API.
    pub is_aws: bool,
}

/// The size and the content hashes of a file, by which runs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileState {
    /// The length in bytes.
    pub size: u64,
    /// `None` if the content can't be compared: the file is too large to read, or it differs between the runs
    /// without a fault.
    pub(crate) hashes: Option<Hashes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hashes {
    /// The hash of the whole content.
    pub(crate) whole: u64,
    /// The hash of a text file's [`data_words`]. For a binary file, this equals `whole`.
    pub(crate) data: u64,
}

impl FileState {
    /// Summarizes a file. `content` is `None` if the file is too large to read.
    pub fn new(size: u64, content: Option<&[u8]>) -> Self {
        Self { size, hashes: content.map(Hashes::new) }
    }
}

impl Hashes {
    fn new(content: &[u8]) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let whole = hasher.hash_one(content);
        let data = match str::from_utf8(content) {
            Ok(text) if !text.contains('\0') => hasher.hash_one(data_words(text).collect::<Vec<_>>()),
            _ => whole,
        };
        Self { whole, data }
    }
}

impl ProgramResult {
    /// Reports whether the exit code is 0.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Code(0)
    }
}

impl Exit {
    /// Returns the fatal signal as [`Exit::Signal`], if the program or the last command of its shell crashed.
    pub fn crash(self) -> Option<Self> {
        let signal = match self {
            Self::Code(code) => code - SIGNAL_EXIT_OFFSET,
            Self::Signal(signal) => signal,
            Self::Stopped(_) => return None,
        };
        if fatal_signal_name(signal).is_some() { Some(Self::Signal(signal)) } else { None }
    }

    /// Reports whether the runner killed the program at any limit.
    pub const fn is_stopped(self) -> bool {
        matches!(self, Self::Stopped(_))
    }

    /// Reports whether the runner killed the program because its recording, output or files grew too large.
    pub const fn exceeded_size_limit(self) -> bool {
        matches!(self, Self::Stopped(Limit::Calls | Limit::Output | Limit::Files))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(signal) => match fatal_signal_name(*signal) {
                Some(name) => write!(f, "signal {signal} ({name})"),
                None => write!(f, "signal {signal}"),
            },
            Self::Stopped(_) => f.write_str("no end"),
        }
    }
}

/// Returns the words of a text that look like keys, signatures or IDs: long words that contain a digit.
pub(crate) fn data_words(text: &str) -> impl Iterator<Item = &str> {
    static LONG_WORD: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"[0-9A-Za-z+/=:]{16,}").expect("the pattern is valid"));

    LONG_WORD
        .find_iter(text)
        .map(|word| word.as_str())
        .filter(|word| word.contains(|character: char| character.is_ascii_digit()))
}

fn fatal_signal_name(signal: i32) -> Option<&'static str> {
    FATAL_SIGNALS.iter().find(|(number, _)| *number == signal).map(|(_, name)| *name)
}
