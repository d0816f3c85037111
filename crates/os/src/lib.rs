//! Everything that differs between operating systems. Functions are named for their purpose, not for a system
//! call.
//!
//! Where Linux has a faster or more exact way, a function tries that first, unless [`is_portable`]. The rest
//! of the function is what the other systems run.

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

/// Whether this is Linux, which some features need. That includes portable mode.
pub const IS_LINUX: bool = cfg!(target_os = "linux");
