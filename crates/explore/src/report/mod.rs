//! The report of an exploration, and its renderings as text, HTML and JUnit XML.
//!
//! The types here serialize to `report.json`. Users' scripts read that file, so field names must not change.
//!
//! A *plan* describes one fault, and a *run* executes the command with one plan. The *baseline* is the
//! command's behavior without faults. A finding is *known* if the user has accepted it by listing it in a
//! file.
//!
//! Any string in a report can come from the explored command or from its key labels. Every renderer must
//! therefore escape all strings.

pub(crate) mod coverage;
mod detail;
mod html;
mod junit;
mod phrases;
mod run_status;
mod text;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{FailureKind, Frame, Plan, RunResult, Stack};

pub use html::html;
pub use junit::junit;
pub(crate) use phrases::and_others;
pub use text::{Layout, finding_lines, text};

/// The results of an exploration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// Whether all required plans have run.
    pub complete: bool,
    /// The explored command, quoted for a shell.
    pub command: String,
    /// The value of `--server`.
    pub server: Option<String>,
    /// The output directory.
    pub out: String,
    /// The command that replays a finding, without the finding's name: `strongroom explore --replay`.
    pub replay: String,
    /// The path of the file of known findings. The file may not exist.
    pub known_file: String,
    /// The duration of the exploration, in seconds.
    pub seconds: f64,
    /// How the command behaves without faults.
    pub baseline: BaselineReport,
    /// The numbers of plans, runs and findings.
    pub counts: Counts,
    /// The findings, the worst first. Known and unconfirmed findings come last.
    pub findings: Vec<Finding>,
    /// Messages about behavior that is suspicious, but not a finding.
    pub hints: Vec<String>,
    /// The same hints as in `hints`, with their IDs.
    #[serde(default)]
    pub hint_details: Vec<Hint>,
    /// Messages about what the exploration couldn't compare or try, and how the user can change that.
    pub notes: Vec<String>,
    /// Messages about calls in the baseline that AWS CloudHSM would reject.
    pub advice: Vec<String>,
    /// The functions and mechanisms that the command uses.
    pub coverage: Coverage,
    /// The runs, in the order of their plans.
    pub runs: Vec<Run>,
    /// The required plans that haven't run.
    pub left: Vec<Plan>,
    /// The number of tests that have no plans yet, with `--test`.
    #[serde(default)]
    pub tests_left: usize,
    /// The number of calls that could have been given a fault, but that no run's fault has hit.
    #[serde(default)]
    pub untried_calls: usize,
    /// The number of the baseline's calls that can't be given a fault at all. `notes` explains why.
    #[serde(default)]
    pub unreached_calls: usize,
}

/// Behavior that is suspicious, but may be intended and is therefore not a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hint {
    /// The kind of hint, such as `hint-other-slot`.
    pub id: String,
    /// The message for the user.
    pub text: String,
    /// The user's reason for accepting the hint, if the file of known findings lists it.
    pub known: Option<String>,
    /// Whether the hint makes the exploration fail, with `--fail-on-hints`.
    pub fails: bool,
}

/// How the command behaves without faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BaselineReport {
    /// The command's running time, in seconds.
    pub seconds: f64,
    /// The number of calls that the command makes.
    pub calls: usize,
    /// Whether the command makes the same calls in every run.
    pub same_calls: bool,
    /// The output of each test by its name, with `--test`. Otherwise the only key is the empty string.
    #[serde(skip)]
    pub printed: BTreeMap<String, CapturedOutput>,
}

/// The totals of an exploration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Counts {
    /// The number of all plans.
    pub plans: usize,
    /// The number of plans that have run.
    pub runs: usize,
    /// The number of plans that haven't run.
    pub left: usize,
    /// The number of findings that are confirmed and not known. Any such finding fails the exploration.
    pub findings: usize,
    /// The number of known findings.
    pub known: usize,
    /// The number of runs for each result that occurred.
    pub results: BTreeMap<RunResult, usize>,
}

/// A mistake in the program, with all runs that expose it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// A hash of the mistake and its location, which stays the same across unrelated edits of the program.
    pub id: String,
    /// The finding's short name in this report: `F1`, `F2` and so on.
    pub name: String,
    /// The result of the *example*, the run that best shows the finding.
    pub result: RunResult,
    /// The cause and its evidence: `never reconnects: C_SignInit returns CKR_DEVICE_ERROR for every request`.
    #[serde(default)]
    pub headline: String,
    /// A caveat about when the finding matters, if some PKCS#11 modules would hide it.
    pub condition: Option<String>,
    /// What goes wrong, as a lowercase clause: `exit code 0, but C_GenerateRandom never succeeded`.
    pub reason: String,
    /// Whether the finding was reproduced. It stays unconfirmed if the exploration ends first, or if the
    /// command also fails without a fault.
    pub confirmed: bool,
    /// The user's reason for accepting the finding, if the file of known findings lists it.
    pub known: Option<String>,
    /// The source location of the call whose failure the program mishandles.
    pub caller: Option<Frame>,
    /// The stack of the call whose failure the program mishandles.
    #[serde(default)]
    pub stack: Stack,
    /// The stack of the crash, if there was one.
    #[serde(default)]
    pub crash_stack: Stack,
    /// Two sentences on how to fix the mistake.
    #[serde(default)]
    pub remedy: String,
    /// A link to the section of the manual that has examples of the fix.
    #[serde(default)]
    pub remedy_link: String,
    /// The distinct calls that the finding's runs target, such as `C_Sign #2`.
    pub calls: Vec<String>,
    /// The distinct failures that trigger the finding.
    pub failures: Vec<FailureKind>,
    /// The fault plan of the example run, as TOML with comments.
    pub plan: String,
    /// The paths of the saved plan, output, recording and differences.
    pub files: Vec<String>,
    /// The indexes of the finding's runs in [`Report::runs`]. The list starts with the example.
    pub runs: Vec<usize>,
}

impl Finding {
    /// Reports whether the finding is confirmed and not known, and so makes the exploration fail.
    pub const fn is_new(&self) -> bool {
        self.confirmed && self.known.is_none()
    }
}

/// A run of the command with a fault.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// A hash of the function, the failure and the result.
    pub id: String,
    /// The plan that the run followed.
    #[serde(flatten)]
    pub plan: Plan,
    /// The category of the run.
    pub result: RunResult,
    /// A lowercase clause that explains the result. It can be empty.
    pub reason: String,
    /// The name of the finding that the run belongs to.
    pub finding: Option<String>,
    /// The command's running time, in seconds.
    pub seconds: f64,
    /// The command's exit code. `None` if a signal or a limit killed the command.
    pub exit_code: Option<i32>,
    /// The number of calls that the command made.
    pub calls: usize,
    /// The number of failed tests, with `--results`.
    pub failed_tests: Option<usize>,
    /// The seconds that a server needed to recover after the fault.
    pub recovery_seconds: Option<f64>,
    /// Whether the run was stopped early. That happens if the program is stuck in a way from which it didn't
    /// recover in an earlier run.
    #[serde(default)]
    pub cut_short: bool,
    /// The evidence that the renderers show. It isn't part of `report.json`.
    #[serde(skip)]
    pub detail: Detail,
}

impl Run {
    /// Reports whether the plan's fault failed or changed a call. A plan that only adds load doesn't.
    pub fn has_hit_call(&self) -> bool {
        self.result != RunResult::NotReached && !self.plan.is_load()
    }
}

/// The evidence that a reader needs to understand a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Detail {
    /// The command's output.
    pub printed: CapturedOutput,
    /// Further differences from the baseline, besides the run's reason: `contract.sig is empty`.
    pub differences: Vec<String>,
    /// The output of `--check`, if the check failed.
    pub check: Option<CapturedOutput>,
    /// The output of the command's next run, which has no fault, if that run failed.
    pub second_run: Option<CapturedOutput>,
    /// The calls around the fault and at the end of the run, in order.
    pub calls: Vec<CallSummary>,
    /// The stack of the call whose failure the program mishandled.
    pub stack: Stack,
    /// The stack of the crash, if there was one.
    pub crash_stack: Stack,
}

/// A program's output, shortened to a few kilobytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedOutput {
    /// The start and the end of standard output.
    pub stdout: String,
    /// The start and the end of standard error.
    pub stderr: String,
}

/// A call as a report lists it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallSummary {
    /// The call's line in the run's recording, from 1. A gap between two summaries means omitted calls.
    pub line: usize,
    /// The name of the function.
    pub function: String,
    /// The call's attributes, mechanism and key label, where it has them.
    pub subject: String,
    /// The name of the return code.
    pub result: String,
    /// Whether the fault hit this call.
    pub is_fault: bool,
}

/// The functions and mechanisms that the command uses without a fault.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    /// The functions, in the standard's order.
    pub functions: Vec<Usage>,
    /// The mechanisms, sorted by name.
    pub mechanisms: Vec<Usage>,
    /// The PKCS#11 functions that the command never calls.
    pub unused_functions: Vec<String>,
}

/// How many times a function or a mechanism was used, and how many times it was made to fail.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// The name of the function or mechanism.
    pub name: String,
    /// The number of calls in the baseline.
    pub calls: usize,
    /// The number of runs in which a fault hit one of the calls.
    pub runs: usize,
}
