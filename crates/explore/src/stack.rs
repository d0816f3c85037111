//! Where in a program a call or a crash happened.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::findings::distinct;

/// The most frames of the application at [`Depth::Inner`].
pub(crate) const INNER_APPLICATION_FRAMES: usize = 3;
/// The most frames at [`Depth::Inner`], with those of libraries.
const INNER_FRAMES: usize = 10;
/// The longest parameter list of a C++ function that is printed, in bytes.
const MAX_PARAMETERS: usize = 40;

/// How the names of functions begin that belong to a runtime or a binding.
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
/// Parts of the paths of files that do.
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
/// Parts of the paths of installed libraries and their launchers.
const LIBRARY_FILES: [&str; 5] = ["-packages/", "/registry/src/", "/pkg/mod/", "/usr/include/", "/vendor/"];

/// A function that runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Frame {
    /// Its name; `None` without symbols.
    pub function: Option<String>,
    /// Its source file. Without debug information it's the binary and an address: `libp11.so+0x5a1f`.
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
    /// All callers, however many wrappers lie between them and the call.
    Whole,
    /// The innermost frames only. Users' files have IDs that earlier versions made from these.
    Inner,
}

/// Whose code a frame is. A report prefers the first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Application,
    Library,
    Runtime,
}

impl Stack {
    /// Returns the innermost frame of the application, or else of a library.
    pub fn caller(&self) -> Option<&Frame> {
        self.0.iter().min_by_key(|frame| frame.owner())
    }

    /// Returns a text that is the same for calls from one place.
    pub(crate) fn site(&self, depth: Depth) -> String {
        self.site_frames(depth).iter().map(|frame| format!("{frame};")).collect()
    }

    /// Returns the frames that identify a call site.
    pub(crate) fn site_frames(&self, depth: Depth) -> Vec<&Frame> {
        let is_all_runtime = self.0.iter().all(Frame::is_runtime);
        let frames: Vec<_> = self.0.iter().filter(|frame| is_all_runtime || !frame.is_runtime()).collect();

        let mut own = 0;
        let inner = frames.iter().take(INNER_FRAMES).take_while(|frame| {
            own += usize::from(frame.is_application());
            own <= INNER_APPLICATION_FRAMES
        });
        let (inner, outer) = frames.split_at(inner.count());
        if depth == Depth::Inner || is_all_runtime || inner.iter().any(|frame| frame.is_test()) {
            return inner.to_vec();
        }

        // Many tests reach the same code, and don't make it several sites. Frames without a line include
        // generated classes, whose names differ from run to run.
        let outer = outer.iter().take_while(|frame| !frame.is_test()).filter(|frame| frame.line.is_some());
        // A recursion is one site, however deep it goes.
        distinct(inner.iter().chain(outer).copied())
    }
}

impl Frame {
    pub(crate) fn is_application(&self) -> bool {
        self.owner() == Owner::Application
    }

    pub(crate) fn is_runtime(&self) -> bool {
        self.owner() == Owner::Runtime
    }

    /// Reports whether it's a test, by the naming conventions of pytest, Go, JUnit and Rust.
    fn is_test(&self) -> bool {
        let stem = self.file_name().split('.').next().unwrap_or_default();

        stem.starts_with("test_")
            || ["_test", "Test", "Tests"].iter().any(|end| stem.ends_with(end))
            || self.function.as_ref().is_some_and(|function| function.contains("::tests::"))
    }

    pub(crate) fn file_name(&self) -> &str {
        self.file.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the function and the file, without the line, address, directory and version of a library.
    /// Those change with edits, builds and machines.
    pub(crate) fn stable_name(&self) -> String {
        let file = self.file_name();
        let end = ["+0x", ".so."].iter().filter_map(|mark| file.find(mark)).min().unwrap_or(file.len());
        format!("{} ({})", self.function.as_deref().unwrap_or_default(), &file[..end])
    }

    fn owner(&self) -> Owner {
        let function = self.function.as_deref().unwrap_or_default();
        let file = &self.file;
        let is_installed = LIBRARY_FILES.iter().any(|part| file.contains(part));
        if RUNTIME_FUNCTIONS.iter().any(|start| function.starts_with(start))
            || RUNTIME_FILES.iter().any(|part| file.contains(part))
            || (file.contains("/lib/python3") && !is_installed)
        {
            Owner::Runtime
        } else if is_installed
            || self.line.is_none()
            || function.starts_with("org.bouncycastle.")
            // The script that pip writes to start an installed program.
            || file.rsplit_once("/bin/").is_some_and(|(_, name)| !name.contains(['.', '/']))
        {
            Owner::Library
        } else {
            Owner::Application
        }
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        match &self.function {
            Some(function) => match function.split_once('(').filter(|(name, _)| !name.is_empty()) {
                Some((name, parameters)) if parameters.len() > MAX_PARAMETERS => {
                    write!(f, "{name}(...) ({}{line})", self.file)
                }
                _ => write!(f, "{function} ({}{line})", self.file),
            },
            None => write!(f, "{}{line}", self.file),
        }
    }
}
