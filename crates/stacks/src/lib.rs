//! Saves the stacks of an application's calls and crashes, so that `strongroom explore` can name source
//! lines.
//!
//! This crate is part of the libraries that applications load. It does nothing unless [`VARIABLE`] names a
//! directory, and it only works on Linux.
//!
//! Each stack is a file in that directory, with one line for each frame, the innermost first. A line has one
//! of two forms, with tabs between the fields:
//!
//! - `native`, the address within the binary in hexadecimal, and the binary's path
//! - `python` or `java`, the line number, the function, and the source file
//!
//! A crash's file starts with an extra line that has the signal's number. `explore` resolves native addresses
//! to symbols afterward, so that the application doesn't have to load any code for that.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
pub use linux::{save, set_up, take_breakpoint, trap};

/// The environment variable that names the directory for the stack files.
pub const VARIABLE: &str = "STRONGROOM_STACKS";
/// The prefix of the file with the stack of a crash. The process ID follows the prefix.
pub const CRASH_PREFIX: &str = "crash-";
/// The prefix of the empty file that a process creates if its exit code isn't 0. The process ID follows the
/// prefix.
pub const FAILED_PREFIX: &str = "failed-";
/// The prefix of the empty file with which `explore` requests a breakpoint at a fault. The fault's line
/// number in the fault plan follows the prefix.
pub const BREAKPOINT_PREFIX: &str = "breakpoint-";

/// Does nothing, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn set_up(_directory: std::path::PathBuf) {}

/// Returns `None`, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn save() -> Option<String> {
    None
}

/// Returns false, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn take_breakpoint(_fault_line: u64) -> bool {
    false
}

/// Does nothing, because `explore` runs only on Linux.
#[cfg(not(target_os = "linux"))]
pub const fn trap() {}
