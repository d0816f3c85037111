//! Where in a program a call or a crash happened.

use std::fmt;

use serde::{Deserialize, Serialize};

/// So many frames of the application identify a call site: a wrapper, its caller, and one more.
const SITE_DEPTH: usize = 3;
/// The most frames that identify a call site, with those of libraries.
const MAX_SITE_FRAMES: usize = 10;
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    pub(crate) fn site(&self) -> String {
        self.site_frames().iter().map(|frame| format!("{frame};")).collect()
    }

    /// Returns the frames that identify a call site.
    pub(crate) fn site_frames(&self) -> Vec<&Frame> {
        let is_all_runtime = self.0.iter().all(|frame| frame.owner() == Owner::Runtime);
        let frames = self.0.iter().filter(|frame| is_all_runtime || frame.owner() != Owner::Runtime);
        let mut own = 0;
        let inner = frames.take(MAX_SITE_FRAMES).take_while(|frame| {
            own += usize::from(frame.owner() == Owner::Application);
            own <= SITE_DEPTH
        });
        inner.collect()
    }
}

impl Frame {
    pub(crate) fn is_application(&self) -> bool {
        self.owner() == Owner::Application
    }

    pub(crate) fn is_runtime(&self) -> bool {
        self.owner() == Owner::Runtime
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
