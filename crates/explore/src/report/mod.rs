//! The report of an exploration. Its members are those of the JSON report, which scripts read.
//!
//! Every text in it can come from the command or its keys, so each form of the report escapes them.

pub(crate) mod coverage;
pub(crate) mod detail;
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
pub use phrases::{count, duration};
pub use text::{Layout, finding_lines, text};

/// What an exploration has found.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// Whether all plans have run.
    pub complete: bool,
    /// The command, quoted for a shell.
    pub command: String,
    /// The line of `--server`.
    pub server: Option<String>,
    /// The folder with the results.
    pub out: String,
    /// The command line that shows a finding again, without the finding's name: `strongroom explore --replay`.
    pub replay: String,
    /// The file with known findings, which needn't exist.
    pub known_file: String,
    /// How long the exploration took.
    pub seconds: f64,
    /// The command without faults.
    pub baseline: BaselineReport,
    /// The numbers of plans, runs and findings.
    pub counts: Counts,
    /// The findings, the worst first. Known and unconfirmed ones come last.
    pub findings: Vec<Finding>,
    /// Sentences about what is suspicious, but no finding.
    pub hints: Vec<String>,
    /// The same hints with their IDs.
    #[serde(default)]
    pub hint_details: Vec<Hint>,
    /// Sentences about what couldn't be compared or tried, and what to change.
    pub notes: Vec<String>,
    /// Sentences about the baseline's calls that AWS CloudHSM would refuse.
    pub advice: Vec<String>,
    /// What the command used.
    pub coverage: Coverage,
    /// The runs, in the order of their plans.
    pub runs: Vec<Run>,
    /// The plans that haven't run.
    pub left: Vec<Plan>,
    /// The number of tests that have no plans yet, with `--test`.
    #[serde(default)]
    pub tests_left: usize,
    /// The number of calls that no run has failed, of those that the options choose.
    #[serde(default)]
    pub untried_calls: usize,
    /// The number of the baseline's calls that no plan can reach. The notes say why.
    #[serde(default)]
    pub unreached_calls: usize,
}

/// Something that is suspicious, but no finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hint {
    /// The name of its kind, such as `hint-other-slot`.
    pub id: String,
    /// What is suspicious, as sentences.
    pub text: String,
    /// The reason in the file of known findings, if it's there.
    pub known: Option<String>,
    /// Whether it makes the exploration fail, with `--fail-on-hints`.
    pub fails: bool,
}

/// The command without faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BaselineReport {
    /// How long it takes.
    pub seconds: f64,
    /// How many calls it makes.
    pub calls: usize,
    /// Whether it makes the same calls each time.
    pub same_calls: bool,
    /// What it prints. The key is the test, with `--test`, and otherwise empty.
    #[serde(skip)]
    pub printed: BTreeMap<String, Printed>,
}

/// The numbers of an exploration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Counts {
    /// All plans.
    pub plans: usize,
    /// The plans that have run.
    pub runs: usize,
    /// The plans that haven't.
    pub left: usize,
    /// The findings that are confirmed and not known. They decide the exit code.
    pub findings: usize,
    /// The known findings.
    pub known: usize,
    /// The number of runs with each result that occurred.
    pub results: BTreeMap<RunResult, usize>,
}

/// Something that goes wrong, with all runs that show it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// A hash of its cause and its place. It stays the same between commits.
    pub id: String,
    /// Its name in this report: `F1`, `F2` and so on.
    pub name: String,
    /// The kind of finding.
    pub result: RunResult,
    /// The cause and its evidence: `never reconnects: C_SignInit returns CKR_DEVICE_ERROR for every request`.
    #[serde(default)]
    pub headline: String,
    /// When the finding matters, if that depends on the HSM's client.
    pub condition: Option<String>,
    /// What goes wrong, as a clause: `exit code 0, but C_GenerateRandom never succeeded`.
    pub reason: String,
    /// Whether it happened again. False only if the time ended before that.
    pub confirmed: bool,
    /// The reason in the file of known findings, if it's there.
    pub known: Option<String>,
    /// The place of the call whose failure the program mishandles.
    pub caller: Option<Frame>,
    /// The stack of that call.
    #[serde(default)]
    pub stack: Stack,
    /// The stack of the crash.
    #[serde(default)]
    pub crash_stack: Stack,
    /// What a sound program does, in two sentences.
    #[serde(default)]
    pub remedy: String,
    /// The section of the manual with examples.
    #[serde(default)]
    pub remedy_link: String,
    /// The calls of its runs, each once: `C_Sign #2`.
    pub calls: Vec<String>,
    /// The failures of its runs, each once.
    pub failures: Vec<FailureKind>,
    /// The fault plan of its first run, as TOML with comments.
    pub plan: String,
    /// The paths of its plan, output, recording and differences.
    pub files: Vec<String>,
    /// The places of its runs in [`Report::runs`]. There is at least one, and the first is the example.
    pub runs: Vec<usize>,
}

/// A run of the command with a fault.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// A hash of the function, the failure and the result.
    pub id: String,
    /// The plan.
    #[serde(flatten)]
    pub plan: Plan,
    /// What the run showed.
    pub result: RunResult,
    /// Why, as a clause. It's empty if there is nothing to say.
    pub reason: String,
    /// The name of the finding that the run belongs to.
    pub finding: Option<String>,
    /// How long the command ran.
    pub seconds: f64,
    /// Its exit code; `None` if a signal or the time limit ended it.
    pub exit_code: Option<i32>,
    /// How many calls it made.
    pub calls: usize,
    /// How many tests failed, with `--results`.
    pub failed_tests: Option<usize>,
    /// How long after the fault a server worked again.
    pub recovery_seconds: Option<f64>,
    /// Whether it was ended early, because it was stuck in the same way as a run that had its full time.
    #[serde(default)]
    pub cut_short: bool,
    /// What only the page shows.
    #[serde(skip)]
    pub detail: Detail,
}

impl Run {
    /// Reports whether a fault has hit the plan's call.
    pub fn has_hit_call(&self) -> bool {
        self.result != RunResult::NotReached && !self.plan.is_load()
    }
}

/// What a person needs to understand a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Detail {
    /// What the command printed.
    pub printed: Printed,
    /// Clauses that say how else the run differs from the baseline: `contract.sig is empty`.
    pub differences: Vec<String>,
    /// What `--check` printed, if it failed.
    pub check: Option<Printed>,
    /// What the next run without a fault printed, if it failed.
    pub second_run: Option<Printed>,
    /// Some calls before and after the fault, in their order.
    pub calls: Vec<ShownCall>,
    /// See [`Finding::stack`].
    pub stack: Stack,
    /// The stack of the crash.
    pub crash_stack: Stack,
}

/// What a program printed, shortened to some kilobytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Printed {
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// A call of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShownCall {
    /// Its place in the run's recording, from 1. Calls between two that are shown can be left out.
    pub line: usize,
    /// Its function.
    pub function: String,
    /// Its attribute, its mechanism and the label of its key, as far as it has them.
    pub subject: String,
    /// Its return code.
    pub result: String,
    /// Whether the fault happened to it.
    pub is_fault: bool,
}

/// The functions and mechanisms that the command uses without a fault.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    /// The functions, in the standard's order.
    pub functions: Vec<Used>,
    /// The mechanisms, by name.
    pub mechanisms: Vec<Used>,
    /// The functions of PKCS#11 that the command never calls.
    pub unused_functions: Vec<String>,
}

/// A function or mechanism.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Used {
    /// Its name.
    pub name: String,
    /// Its calls in the baseline.
    pub calls: usize,
    /// The runs in which a fault happened to one of them. With 0 it was never tried.
    pub runs: usize,
}

impl Finding {
    /// Reports whether the finding makes the exploration fail.
    pub const fn is_new(&self) -> bool {
        self.confirmed && self.known.is_none()
    }
}
