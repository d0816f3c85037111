//! Fault plans: which calls fail, when, and how. And the capacity of HSMs.
//!
//! [`Plan::parse`] reads a plan. A [`Judge`] counts the calls and returns what happens to each. It does no I/O and has no clock, so
//! that the same plan and the same calls always give the same result. The daemon carries out what it returns.

#![forbid(unsafe_code)]

mod capacity;
mod consistency;
mod counting;
mod evaluator;
mod exceptions;
mod feasibility;
mod guesses;
mod hiding;
mod matching;
mod names;
mod parse;
mod plan;
mod queue;
mod reach;
mod source;

pub use capacity::{Capacity, Load};
pub use counting::Numbers;
pub use evaluator::{DueEvent, FaultStatus, InterceptedCall, Judge, Outcome, Progress, Verdict};
pub use exceptions::{AwsException, FailedCall};
pub use feasibility::Inventory;
pub use names::{can_fail, is_of_module};
pub use parse::ACTIONS as FAULT_KINDS;
pub use plan::{
    Action, Break, Conditions, Delay, Event, Fault, Forgotten, MAX_DELAY, MAX_FAULTS, MAX_PLAN, Nodes, Place,
    Plan, Resource,
};
pub use queue::{Queue, Turn};
pub use reach::Neighbors;
pub use source::{InvalidPlan, duration};
