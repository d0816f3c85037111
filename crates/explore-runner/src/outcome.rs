//! What an exploration returns.

use serde::Serialize;
use strongroom_explore::report::{BaselineReport, Finding, Report};
use strongroom_explore::{Observation, Plan, Verdict};

/// What an exploration returns.
#[derive(Debug)]
pub enum Outcome {
    /// The plans have run, as far as the budget allowed.
    Explored(Box<Report>),
    /// Only the baseline has run.
    Listed(Listing),
    /// The fault of one finding has happened again.
    Replayed(Box<Replay>),
    /// It has done so in a debugger or a shell.
    Debugged,
}

/// The plans that an exploration would run. Its members are those that `--list` prints.
#[derive(Debug, Serialize)]
pub struct Listing {
    /// The command without faults.
    pub baseline: BaselineReport,
    /// The required plans.
    pub plans: Vec<Plan>,
    /// How long they take if there is no finding.
    pub expected_seconds: f64,
    /// See [`Report::notes`].
    pub notes: Vec<String>,
}

/// A run with the plan of an earlier finding.
#[derive(Debug)]
pub struct Replay {
    /// The finding.
    pub finding: Finding,
    /// Its plan.
    pub plan: Plan,
    /// The run.
    pub run: Observation,
    /// What the run shows.
    pub verdict: Verdict,
}
