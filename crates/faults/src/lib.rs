//! Fault plans, which say which calls fail, when and how, and a model of the capacity of real HSMs.
//!
//! [`Plan::parse`] reads a plan from TOML. An [`Evaluator`] counts calls and decides what happens to each of
//! them. The evaluation does no I/O and reads no clock, so the same plan and the same calls always lead to
//! the same outcomes. The daemon is responsible for applying each [`Outcome`].

#![forbid(unsafe_code)]

mod call;
mod capacity;
mod consistency;
mod counting;
mod evaluator;
mod exceptions;
mod feasibility;
mod guesses;
mod hiding;
mod matching;
mod members;
mod names;
mod outcome;
mod parse;
mod plan;
mod queue;
mod reach;
mod source;

pub use call::InterceptedCall;
pub use capacity::{Capacity, Load};
pub use counting::CallNumbers;
pub use evaluator::{Evaluator, FaultStatus, Progress};
pub use exceptions::{AwsException, FailedCall};
pub use feasibility::ClusterResources;
pub use members::ACTIONS as FAULT_KINDS;
pub use names::{can_fail, is_module_function};
pub use outcome::{DueEvent, Outcome, Verdict};
pub use plan::{
    Action, Conditions, Delay, DropPoint, Event, Fault, Forgotten, MAX_DELAY, MAX_FAULTS, MAX_PLAN, Nodes,
    Place, Plan, Resource,
};
pub use queue::{Queue, QueueDecision};
pub use reach::Neighbors;
pub use source::{InvalidPlan, parse_duration};
