//! What `run` says after its command. A test that never reaches the cluster, or whose fault never happens,
//! can pass without having tested anything.

use strongroom_daemon_control::{ControlRequest, FaultPlanCommand, FaultPlanStatus, Status, call};
use strongroom_daemon_home::Home;

use crate::commands::fault;
use crate::commands::softhsm::run_folder::{RunFolder, ignored_options};
use crate::error::CliError;

const UNUSED: &str = "no program has used the cluster. Load the module in $PKCS11_MODULE, or for tests that load SoftHSM, \
                      run `strongroom softhsm on` (docs/guides/softhsm.md)";

/// Returns the lines to print. `expects_use` is false without a command.
pub(super) fn lines(
    home: &Home,
    cluster: &str,
    tokens: &RunFolder,
    expects_use: bool,
) -> Result<Vec<String>, CliError> {
    // This has a short timeout, so a daemon that a test has suspended doesn't delay the end.
    let status: Status = call(home, ControlRequest::Status)?;
    let mut lines = Vec::new();
    let has_tokens = !tokens.reports().is_empty();
    if expects_use && !has_tokens && !call::<bool>(home, ControlRequest::IsUsed)? {
        lines.push(UNUSED.to_owned());
    }
    let Some(own) = status.clusters.iter().find(|own| own.name == cluster) else { return Ok(lines) };
    lines.extend(ignored_options(own.profile, own.nodes.len()).filter(|_| has_tokens).map(str::to_owned));
    let mut plan = fault::send(home, cluster, FaultPlanCommand::Status)?;
    if plan.source.is_some() {
        for of_token in plans_of(tokens) {
            add(&mut plan, of_token);
        }
    }
    let source = plan.source.as_deref().filter(|source| *source != "-").unwrap_or("the plan");
    lines.extend(plan.faults.iter().filter(|fault| fault.happened == 0).map(|fault| {
        format!(
            "the fault in line {} of {source} never happened (matching calls: {}): {}",
            fault.line, fault.matched, fault.text
        )
    }));
    Ok([lines, plan.problems].concat())
}

/// Ends the daemons of the tokens, which then report on their plans.
fn plans_of(tokens: &RunFolder) -> impl Iterator<Item = FaultPlanStatus> {
    for report in tokens.reports().into_iter().filter(|report| report.plan.is_none()) {
        // It may have ended meanwhile, or been killed.
        let _ = crate::daemon::end(&Home::new(report.home));
    }
    tokens.reports().into_iter().filter_map(|report| report.plan)
}

/// Adds the counts of a token that has the same plan.
fn add(sum: &mut FaultPlanStatus, token: FaultPlanStatus) {
    if token.source != sum.source {
        return;
    }
    for (sum, fault) in sum.faults.iter_mut().zip(token.faults) {
        sum.matched = sum.matched.saturating_add(fault.matched);
        sum.happened = sum.happened.saturating_add(fault.happened);
    }
    sum.problems.extend(token.problems);
}
