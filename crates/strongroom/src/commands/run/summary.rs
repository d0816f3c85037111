//! What `run` says after its command. A test that never reaches the cluster, or whose fault never fires,
//! can pass without having tested anything.

use strongroom_daemon_control::{
    ControlRequest, FaultPlanCommand, FaultPlanStatus, FaultStatus, Status, UnfiredFault, UnfiredFaults, call,
};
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
    if let Some(own) = status.clusters.iter().find(|own| own.name == cluster).filter(|_| has_tokens) {
        lines.extend(ignored_options(own.profile, own.nodes.len()).map(str::to_owned));
    }
    // Without a command, a test kit holds the cluster, and reports the plans that it has ended.
    let mut unfired: UnfiredFaults =
        if expects_use { call(home, ControlRequest::UnfiredFaults)? } else { UnfiredFaults::default() };
    let mut problems = Vec::new();
    let mut has_plan = !unfired.listed.is_empty();
    for name in status.clusters.iter().map(|cluster| &cluster.name) {
        let plan = fault::send(home, name, FaultPlanCommand::Status)?;
        has_plan |= !plan.faults.is_empty();
        unfired.add(name, &plan.source.unwrap_or_default(), plan.faults);
        problems.extend(plan.problems);
    }
    if has_plan {
        for plan in plans_of(tokens) {
            merge_counts(&mut unfired.listed, &plan);
            problems.extend(plan.problems);
        }
    }
    let faults = unfired.listed.iter().filter(|fault| fault.status.happened == 0);
    lines.extend(faults.map(|fault| describe(fault, cluster)));
    lines.extend((unfired.omitted > 0).then(|| format!("{} more never fired", unfired.omitted)));
    Ok([lines, problems].concat())
}

fn describe(UnfiredFault { cluster, source, status }: &UnfiredFault, own_cluster: &str) -> String {
    let source = if source == "-" { "a plan" } else { source };
    let cluster = if cluster == own_cluster { String::new() } else { format!(" for cluster {cluster}") };
    let FaultStatus { line, text, matched, .. } = status;
    // Remote clients choose some of these texts.
    format!("the fault in line {line} of {source}{cluster} never fired (matching calls: {matched}): {text}")
        .replace(char::is_control, " ")
}

/// Ends the daemons of the tokens, which then report on their plans.
fn plans_of(tokens: &RunFolder) -> impl Iterator<Item = FaultPlanStatus> {
    for report in tokens.reports().into_iter().filter(|report| report.plan.is_none()) {
        // It may have ended meanwhile, or been killed.
        let _ = crate::daemon::end(&Home::new(report.home));
    }
    tokens.reports().into_iter().filter_map(|report| report.plan)
}

/// Takes the counts of a token with the same plan if they are higher. Each token counts for itself, so a sum
/// could exceed the `nth` of a fault that never fired.
fn merge_counts(unfired: &mut [UnfiredFault], token: &FaultPlanStatus) {
    let Some(token_source) = &token.source else { return };
    // The list has only the beginnings of long texts.
    for UnfiredFault { status, .. } in
        unfired.iter_mut().filter(|fault| token_source.starts_with(&fault.source))
    {
        let is_same =
            |fault: &&FaultStatus| fault.line == status.line && fault.text.starts_with(&status.text);
        if let Some(fault) = token.faults.iter().find(is_same) {
            status.matched = status.matched.max(fault.matched);
            status.happened = status.happened.max(fault.happened);
        }
    }
}
