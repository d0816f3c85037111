//! Runs a command again and again, each time with one call failing.
//!
//! `exploration.rs` has the steps. `crates/explore` makes the plans, judges the runs and formats the reports.
//! The caller passes [`Options`], and a [`Host`] that creates clusters.

#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]

mod cancellation;
mod context;
mod control;
mod debugger;
mod error;
mod exploration;
mod host;
mod job;
mod options;
mod outcome;
mod output_directory;
pub mod own_clusters;
mod progress;
mod softhsm;
mod stacks;
pub mod supervisor;
mod trial;
mod workspace;

use context::Context;
pub use context::run;
pub use debugger::Debugger;
pub use error::RunnerError;
use error::file_failure;
pub use exploration::previous::Earlier;
pub use host::{Environment, Host, TokenDaemon};
pub use options::Options;
pub use outcome::{Listing, Outcome, Replay};
pub use output_directory::stack_lines;

/// The environment variable that names a program's recording.
const TRACE_VARIABLE: &str = "STRONGROOM_TRACE";
