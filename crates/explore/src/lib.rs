//! What `strongroom explore` decides: which calls fail, what a run shows, and what the reports say.
//!
//! A [`Planner`] makes plans from a [`Recording`]. A [`Baseline`] learns from runs without faults, and [`judge`] compares a run with
//! it. [`findings`] groups the runs. This crate starts no process and reads no file.
//! `crates/explore-runner` does that.

#![forbid(unsafe_code)]

mod baseline;
mod caller_rules;
mod catalog;
mod evaluator;
mod findings;
mod functions;
mod hints;
mod known;
mod observation;
mod plan;
mod planner;
mod recording;
pub mod report;
mod result;
mod selection;
mod stack;
mod test_results;

pub use baseline::Baseline;
pub use caller_rules::{BrokenRule, Rule, RuleChecker};
pub use catalog::{Effect, FailureKind, FailureSpec, Load, Span, Tried};
pub use evaluator::{Cause, Expect, Mistake, Verdict, has_missed_caller, judge};
pub use findings::{Judged, digest, findings};
pub use hints::{Suspicion, hints};
pub use known::{Known, KnownError};
pub use observation::{
    Crash, Ended, Exit, FailedRequest, FileState, Limit, Object, Observation, REQUEST_HEADING, Recovery,
    SecondRun, ServerRun, State,
};
pub use plan::Plan;
pub use planner::{History, Planned, Planner, Plans, Test};
pub use recording::{MAX_RECORDING, ObjectCounter, ObjectPeak, RecordedCall, Recording, plan_source};
pub use report::coverage::coverage;
pub use report::detail::printed;
pub use result::RunResult;
pub use selection::{Selection, function_pattern};
pub use stack::{Frame, Stack};
pub use test_results::failed_tests;
