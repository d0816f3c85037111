//! The logic of `strongroom explore`: which calls to fail, how to evaluate a run, and how to report the
//! results.
//!
//! An *exploration* runs the user's command many times. Each run injects a fault into a different PKCS#11 or
//! AWS call, to show how the program handles that failure.
//!
//! 1. A [`Planner`] turns the [`Recording`] of a run without faults into fault plans.
//! 2. A [`Baseline`] collects what all runs without faults have in common.
//! 3. [`evaluate`] compares a run that had a fault with the baseline, and returns a [`Verdict`].
//! 4. [`findings()`] groups the runs that expose the same mistake, and [`report`] formats the results.
//!
//! This crate starts no process and reads no file. The *runner*, `crates/explore-runner`, does all I/O.

#![forbid(unsafe_code)]

mod baseline;
mod caller_rules;
mod catalog;
mod collections;
mod digest;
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
pub use catalog::{Effect, FailureKind, FailureSpec, Load, Span, Tried, UnknownFailureError};
pub use digest::digest;
pub use evaluator::{Cause, Expect, Mistake, Verdict, evaluate, has_missed_caller};
pub use findings::{EvaluatedRun, findings};
pub use hints::{RunHint, hints};
pub use known::{EntryError, KnownError, KnownFindings};
pub use observation::{
    Crash, Exit, FailedRequest, FileState, Limit, Object, Observation, ProgramResult, REQUEST_HEADING,
    Recovery, SecondRun, ServerRun, State,
};
pub use plan::{MAIN_CLUSTER, Plan};
pub use planner::{History, Planner, PlannerState, Plans, Test, TooManyCallsError};
pub use recording::{MAX_RECORDING, ObjectCounter, ObjectPeak, RecordedCall, Recording, plan_source};
pub use report::coverage::coverage;
pub use result::RunResult;
pub use selection::{Selection, UnknownFunctionError, function_pattern};
pub use stack::{Frame, Stack};
pub use test_results::count_failed_test_cases;
