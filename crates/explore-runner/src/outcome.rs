//! The values that a successful exploration returns to its caller.

use serde::Serialize;
use strongroom_explore::report::{BaselineReport, Finding, Report};
use strongroom_explore::{Observation, Plan, Verdict};

/// The result of [`run`](crate::run). The options determine the variant.
#[derive(Debug)]
pub enum Outcome {
    /// The fault plans have run, as far as the time budget allowed.
    Explored(Box<Report>),
    /// The plans were only listed (`--list`).
    Listed(Listing),
    /// The fault of one finding was injected again (`--replay`).
    Replayed(Box<Replay>),
    /// The fault of one finding fired in a debugger or a shell (`--under` or `--shell`).
    Debugged,
}

/// The plans that an exploration would run. `--list` prints this value as JSON, with these field names.
#[derive(Debug, Serialize)]
pub struct Listing {
    /// How the command behaves without faults.
    pub baseline: BaselineReport,
    /// The required plans, in the order in which they would run.
    pub plans: Vec<Plan>,
    /// The estimated time for all plans, assuming that there are no findings.
    pub expected_seconds: f64,
    /// Messages about what the exploration couldn't compare or try, as in [`Report::notes`].
    pub notes: Vec<String>,
}

/// A run that repeated the plan of an earlier finding.
#[derive(Debug)]
pub struct Replay {
    /// The finding from the previous exploration.
    pub finding: Finding,
    /// The plan of the run that the previous report showed for the finding.
    pub plan: Plan,
    /// What happened in the new run.
    pub run: Observation,
    /// The evaluation of the new run.
    pub verdict: Verdict,
}
