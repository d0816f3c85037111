//! Runs a command many times, each time with one failing call. This crate does the I/O of
//! `strongroom explore`.
//!
//! The caller invokes [`run`] with [`Options`] and with a [`Host`], which creates the clusters.
//! `crates/explore` creates the fault plans, evaluates the runs and formats the reports.
//!
//! - `exploration/` has the overall steps, from the runs without faults to the report. Start reading there.
//! - `trial/` performs a single run.
//! - `job.rs` is a worker that performs one run at a time, and `supervisor/` is the worker's helper process.
//! - `workspace/` gives each run its own copy of the files.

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
use error::file_error;
pub use exploration::previous::PreviousExploration;
pub use host::{Environment, Host, TokenDaemon};
pub use options::Options;
pub use outcome::{Listing, Outcome, Replay};
pub use output_directory::stack_lines;

/// The environment variable that names the file to which Strongroom's libraries record their calls.
const TRACE_VARIABLE: &str = "STRONGROOM_TRACE";
