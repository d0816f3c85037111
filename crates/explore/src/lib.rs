//! What `strongroom explore` decides: which calls fail, what a run shows, and what the reports say.
//!
//! A [`Planner`] makes plans from a [`Recording`]. A [`Baseline`] learns from runs without faults, and [`judge`] compares a run with
//! it. [`findings`] groups the runs. This crate starts no process and reads no file.
//! `crates/explore-runner` does that.

#![forbid(unsafe_code)]

mod baseline;
mod catalogue;
mod coverage;
mod detail;
mod findings;
mod former_ids;
mod functions;
mod hints;
mod ids;
mod judge;
mod known;
mod observation;
mod plan;
mod planner;
mod recording;
mod remedy;
pub mod report;
mod result;
mod rules;
mod selection;
mod stack;
mod test_results;

pub use baseline::Baseline;
pub use catalogue::{Effect, FailureKind, FailureSpec, Load, Span, Tried};
pub use coverage::coverage;
pub use detail::printed;
pub use findings::{Judged, digest, findings};
pub use hints::{Suspicion, hints};
pub use judge::{Cause, Expect, Mistake, Verdict, has_missed_caller, judge};
pub use known::{Known, KnownError};
pub use observation::{
    Crash, Ended, Exit, FailedRequest, FileState, Limit, Object, Observation, REQUEST_HEADING, Recovery,
    SecondRun, ServerRun, State,
};
pub use plan::Plan;
pub use planner::{History, Planned, Planner, Plans, Test};
pub use recording::{MAX_RECORDING, ObjectCounter, ObjectPeak, RecordedCall, Recording, plan_source};
pub use result::RunResult;
pub use rules::{BrokenRule, Rule, RuleChecker};
pub use selection::{Selection, function_pattern};
pub use stack::{Frame, Stack};
pub use test_results::failed_tests;
