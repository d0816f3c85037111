//! Stack traces of calls and crashes, and the rules that separate application frames from library frames.
//!
//! A *call site* is a place in the program that makes a PKCS#11 or AWS call. It's identified by the call's
//! stack, so a helper function with two callers has two call sites.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::collections::distinct;

/// The maximum number of application frames at [`Depth::Inner`].
pub(crate) const MAX_INNER_APPLICATION_FRAMES: usize = 3;
/// The maximum number of frames at [`Depth::Inner`], including library frames.
const MAX_INNER_FRAMES: usize = 10;
/// The maximum length of a C++ parameter list, in bytes. A longer list is printed as `(...)`.
const MAX_PARAMETERS_LEN: usize = 40;

/// The name prefixes of functions that belong to a language runtime or to a PKCS#11 binding.
const RUNTIME_FUNCTIONS: [&str; 12] = [
    "java.",
    "javax.",
    "jdk.",
    "sun.",
    "com.sun.",
    "iaik.",
    "com.amazonaws.cloudhsm.",
    "runtime.",
    "_cgo",
    "std::",
    "core::",
    "cryptoki",
];
/// Path fragments of files that belong to a language runtime, a binding, the AWS SDK or a test framework.
const RUNTIME_FILES: [&str; 16] = [
    "libc.so",
    "ld-linux",
    "libffi",
    "libstdc++",
    "/rustc/",
    "_cgo_",
    "cgo-gcc",
    "/miekg/pkcs11",
    "<frozen ",
    "packages/pkcs11/",
    "/PyKCS11/",
    "/botocore/",
    "/boto3/",
    "/urllib3/",
    "/_pytest/",
    "/pluggy/",
];
/// Path fragments of files that belong to installed third-party libraries.
const LIBRARY_FILES: [&str; 5] = ["-packages/", "/registry/src/", "/pkg/mod/", "/usr/include/", "/vendor/"];

/// One frame of a stack trace.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Frame {
    /// The function's name. `None` if the binary has no symbols.
    pub function: Option<String>,
    /// The source file, or without debug information the binary and an address: `libp11.so+0x5a1f`.
    pub file: String,
    /// The line in the source file.
    pub line: Option<u32>,
}

/// The frames of a thread, the innermost first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stack(pub Vec<Frame>);

/// How much of a stack identifies a call site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// The whole chain of callers, no matter how long it is.
    Whole,
    /// Only the innermost frames. Earlier versions built finding IDs from this depth, and such IDs must keep
    /// working in users' lists of accepted findings.
    Inner,
}

/// The kind of code that a frame belongs to, ordered from the most to the least useful in a report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Application,
    Library,
    Runtime,
}

impl Stack {
    /// Returns the innermost application frame. Falls back to a library frame, and then to a runtime frame.
    pub fn caller(&self) -> Option<&Frame> {
        self.0.iter().min_by_key(|frame| frame.origin())
    }

    /// Returns a string that identifies the call site. Finding IDs are built from this string.
    pub(crate) fn site(&self, depth: Depth) -> String {
        self.site_frames(depth).iter().map(|frame| format!("{frame};")).collect()
    }

    /// Returns the frames that identify the call site.
    pub(crate) fn site_frames(&self, depth: Depth) -> Vec<&Frame> {
        // Runtime frames are dropped, unless the stack has no other frames.
        let is_all_runtime = self.0.iter().all(Frame::is_runtime);
        let frames: Vec<_> = self.0.iter().filter(|frame| is_all_runtime || !frame.is_runtime()).collect();

        let (inner, outer) = frames.split_at(count_inner_frames(&frames));
        let is_called_by_test = inner.iter().any(|frame| frame.is_test());
        if depth == Depth::Inner || is_all_runtime || is_called_by_test {
            return inner.to_vec();
        }

        // The outer frames end before the first test, so that code that many tests reach is still one site.
        // Frames without a line are dropped, because generated classes get a different name in each run.
        let outer = outer.iter().take_while(|frame| !frame.is_test()).filter(|frame| frame.line.is_some());

        // Removing duplicate frames makes a recursion one site, however deep it goes.
        distinct(inner.iter().chain(outer).copied())
    }

    /// Returns the innermost frame that has this [`Frame::stable_name`].
    pub(crate) fn find_function(&self, stable_name: &str) -> Option<&Frame> {
        self.0.iter().find(|frame| frame.stable_name() == stable_name)
    }
}

impl Frame {
    pub(crate) fn is_application(&self) -> bool {
        self.origin() == Origin::Application
    }

    pub(crate) fn is_runtime(&self) -> bool {
        self.origin() == Origin::Runtime
    }

    /// Reports whether the frame belongs to a test, by the naming conventions of pytest, Go, JUnit and Rust.
    fn is_test(&self) -> bool {
        let stem = self.file_name().split('.').next().unwrap_or_default();

        stem.starts_with("test_")
            || ["_test", "Test", "Tests"].iter().any(|suffix| stem.ends_with(suffix))
            || self.function.as_ref().is_some_and(|function| function.contains("::tests::"))
    }

    pub(crate) fn file_name(&self) -> &str {
        self.file.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the function and the file name. The line, the address, the directory and a library's version
    /// are omitted, because they differ between edits, builds and machines.
    pub(crate) fn stable_name(&self) -> String {
        let file = self.file_name();
        let end = ["+0x", ".so."].iter().filter_map(|marker| file.find(marker)).min().unwrap_or(file.len());
        format!("{} ({})", self.function.as_deref().unwrap_or_default(), &file[..end])
    }

    fn origin(&self) -> Origin {
        let function = self.function.as_deref().unwrap_or_default();
        let file = &self.file;
        let is_installed = LIBRARY_FILES.iter().any(|fragment| file.contains(fragment));
        let is_python_standard_library = file.contains("/lib/python3") && !is_installed;

        if RUNTIME_FUNCTIONS.iter().any(|prefix| function.starts_with(prefix))
            || RUNTIME_FILES.iter().any(|fragment| file.contains(fragment))
            || is_python_standard_library
        {
            return Origin::Runtime;
        }

        // Code without debug information is assumed to be a library.
        if is_installed
            || self.line.is_none()
            || function.starts_with("org.bouncycastle.")
            || is_launcher(file)
        {
            return Origin::Library;
        }
        Origin::Application
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        let Some(function) = &self.function else {
            return write!(f, "{}{line}", self.file);
        };

        match function.split_once('(') {
            Some((name, parameters)) if !name.is_empty() && parameters.len() > MAX_PARAMETERS_LEN => {
                write!(f, "{name}(...) ({}{line})", self.file)
            }
            _ => write!(f, "{function} ({}{line})", self.file),
        }
    }
}

/// Returns how many of these frames belong to [`Depth::Inner`].
fn count_inner_frames(frames: &[&Frame]) -> usize {
    let mut application_frames = 0;
    let inner = frames.iter().take(MAX_INNER_FRAMES).take_while(|frame| {
        application_frames += usize::from(frame.is_application());
        application_frames <= MAX_INNER_APPLICATION_FRAMES
    });
    inner.count()
}

/// Reports whether a path looks like the script that pip writes to start an installed program.
fn is_launcher(path: &str) -> bool {
    path.rsplit_once("/bin/").is_some_and(|(_, name)| !name.contains(['.', '/']))
}
