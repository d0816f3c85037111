//! Reads and validates the fault plan that `strongroom fault load` or the option `--faults` names. A fault
//! plan is a text file that lists simulated failures, and the calls that they hit.

use std::io::{self, Read};
use std::path::Path;

use strongroom_daemon_control::FaultPlanCommand;
use strongroom_daemon_home::Home;
use strongroom_faults::{ClusterResources, Evaluator, InvalidPlan, MAX_PLAN, Plan};
use strongroom_model::NodeId;

use super::send_plan_command;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// A fault plan that has been read and parsed successfully.
pub(crate) struct FaultPlanFile {
    /// The path of the file as the user has written it, or `-` for standard input.
    pub(crate) source: String,
    /// The unparsed content of the file, which is what the daemon receives.
    pub(super) content: Vec<u8>,
    plan: Plan,
}

impl FaultPlanFile {
    /// Reads and parses a plan. The path `-` stands for standard input.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let content = if path == Path::new("-") { read_stdin()? } else { files::read_small(path)?.to_vec() };

        let source = path.display().to_string();
        let plan = Plan::parse(&content).map_err(|problem| invalid_plan_error(&source, &problem))?;
        Ok(Self { source, content, plan })
    }

    /// Checks that all faults of the plan are possible in a cluster that is about to be created.
    pub(crate) fn check_for_new_cluster(&self, cluster: &str, node_count: u16) -> Result<(), CliError> {
        let nodes = (0..node_count).map(NodeId).collect();
        let resources =
            ClusterResources { cluster: cluster.to_owned(), nodes, has_backup: false, uses_disk: true };
        self.plan.check(&resources).map_err(|problem| invalid_plan_error(&self.source, &problem))
    }

    /// Returns the content of the file as UTF-8, whatever its encoding is.
    pub(crate) fn text(&self) -> String {
        strongroom_text::decode(&self.content).expect("the plan was parsed").to_string()
    }

    /// Loads the plan into a cluster. Returns a warning for each problem that the daemon finds in the plan.
    pub(crate) fn load(&self, home: &Home, cluster: &str) -> Result<Vec<String>, CliError> {
        let command = FaultPlanCommand::Load { source: self.source.clone(), text: self.content.clone() };
        let status = send_plan_command(home, cluster, command)?;
        Ok(self.warnings(&status.problems))
    }

    /// Returns a warning for each fault that can't fire because an earlier fault in the plan matches the same
    /// calls. This check works without a daemon.
    pub(crate) fn shadowed_fault_warnings(&self) -> Vec<String> {
        self.warnings(&Evaluator::new(self.plan.clone()).problems())
    }

    fn warnings(&self, problems: &[String]) -> Vec<String> {
        let plan = plan_name(&self.source);
        problems.iter().map(|problem| format!("In {plan}, {problem}")).collect()
    }
}

fn read_stdin() -> Result<Vec<u8>, CliError> {
    // One byte more than the limit is read, so that the parser rejects a plan that is too long.
    let mut content = Vec::new();
    io::stdin()
        .take(MAX_PLAN as u64 + 1)
        .read_to_end(&mut content)
        .map_err(|error| CliError::new(ErrorCode::Input, format!("standard input can't be read: {error}")))?;
    Ok(content)
}

fn invalid_plan_error(source: &str, problem: &InvalidPlan) -> CliError {
    CliError::new(ErrorCode::FaultPlan, format!("{}: {problem}", plan_name(source)))
}

/// Returns the name of a plan for messages. A plan from standard input gets a generic name, because the test
/// kits pass their plans that way, and `-` would mean nothing to their users.
fn plan_name(source: &str) -> String {
    if source == "-" { "the fault plan".to_owned() } else { format!("the fault plan {source}") }
}
