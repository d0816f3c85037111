//! Runs a command again and again, each time with one call failing.
//!
//! `exploration.rs` has the steps. `crates/explore` makes the plans, judges the runs and formats the reports.
//! The caller passes [`Options`], and a [`Host`] that creates clusters.

#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]

mod agenda;
mod baselines;
mod context;
mod control;
mod debugger;
mod diagnosis;
mod earlier;
mod error;
mod exploration;
mod host;
mod job;
mod links;
mod options;
mod out;
mod outcome;
pub mod own_clusters;
mod progress;
mod reporting;
mod results;
mod resume;
mod schedule;
mod stacks;
mod stop;
mod subject;
pub mod supervisor;
mod template;
mod tokens;
mod tree;
mod trial;
mod waits;
mod workdir;

use context::Context;
pub use context::run;
pub use debugger::Debugger;
pub use earlier::Earlier;
pub use error::RunnerError;
use error::file_failure;
pub use host::{Environment, Host, TokenDaemon};
pub use options::Options;
pub use out::stack_lines;
pub use outcome::{Listing, Outcome, Replay};

/// The environment variable that names a program's recording.
const TRACE_VARIABLE: &str = "STRONGROOM_TRACE";
