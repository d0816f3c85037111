//! Everything that differs between operating systems. Functions are named for their purpose, not for a system
//! call.
//!
//! Many functions start with a Linux-specific branch that is faster or more exact, followed by the code for
//! macOS and Windows. Those two systems always run in *portable mode* ([`is_portable`]). Tests can select
//! that mode on Linux, which then skips its own branch, so that they cover the code for the other systems.

#![deny(unsafe_code)]

pub mod application;
pub mod cores;
pub mod descriptor;
pub mod files;
pub mod fork;
pub mod library;
mod mode;
#[cfg_attr(not(target_os = "linux"), path = "on_demand/without_linux.rs")]
pub mod on_demand;
pub mod places;
pub mod process;
pub mod shared_memory;
pub mod socket;
pub mod spin;
pub mod terminal;
pub mod thread;
pub mod unload;
pub mod waker;
#[cfg(windows)]
mod windows;

pub use mode::{PORTABLE_VARIABLE, is_portable};

/// Whether the target is Linux, which some features require. This is also true in portable mode.
pub const IS_LINUX: bool = cfg!(target_os = "linux");
