//! What `strongroom explore` decides: which calls fail, what a run shows, and what the reports say.
//!
//! This crate starts no process and reads no file. The command does that, in `crates/strongroom/src/commands/explore/`.

#![forbid(unsafe_code)]

mod catalogue;
mod plan;
pub mod report;
mod result;

pub use catalogue::FailureKind;
pub use plan::Plan;
pub use result::RunResult;
