//! Saves the stacks of an application's calls and crashes, for `strongroom explore`.
//!
//! Nothing here runs unless [`VARIABLE`] names a folder on Linux. Each stack is a file there, with a line for
//! each frame, the innermost first. Tabs separate the fields:
//!
//! - `native`, the address within the binary in hexadecimal, and the binary's path;
//! - `python` or `java`, the line, the function, and the source file.
//!
//! The file of a crash has a line with the signal's number before the frames. `explore` looks the symbols up,
//! so applications load no code for that.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
pub use linux::{save, set_up, take_breakpoint, trap};

/// The environment variable that names the folder.
pub const VARIABLE: &str = "STRONGROOM_STACKS";
/// How the name of a crash's file begins. The ID of the process follows.
pub const CRASH_PREFIX: &str = "crash-";
/// How the name of the empty file begins that a process leaves if its exit code isn't 0. Its ID follows.
pub const FAILED_PREFIX: &str = "failed-";
/// How the name of the empty file begins that asks for a breakpoint. The line of a fault follows.
pub const BREAKPOINT_PREFIX: &str = "breakpoint-";

/// Does nothing, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn set_up(_folder: std::path::PathBuf) {}

/// Returns `None`, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn save() -> Option<String> {
    None
}

/// Returns false, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn take_breakpoint(_fault: u64) -> bool {
    false
}

/// Does nothing, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn trap() {}
