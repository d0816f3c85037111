//! What `run` says after its command. A test that never reaches the cluster, or whose fault never fires,
//! can pass without having tested anything.

use strongroom_daemon_control::{
    ControlRequest, FaultPlanCommand, FaultPlanStatus, FaultStatus, Status, UnfiredFault, UnfiredFaults, call,
};
use strongroom_daemon_home::Home;

use super::kit_clusters::{ClusterOptions, KitClusters};
use crate::commands::fault;
use crate::commands::softhsm::run_directory::{RunFolder, ignored_options};
use crate::error::CliError;

const UNUSED: &str = "no program has used the cluster. If the build tool has reported cached or up-to-date tests, make it \
                      run them, as `gradle test --rerun` does. Otherwise load the module in $PKCS11_MODULE, or for tests \
                      that load SoftHSM, run `strongroom softhsm on` (docs/start/testing.md)";
const UNUSED_BY_KIT: &str = "no program has used the cluster. The tests have started their own clusters, for which they \
                             don't need `strongroom run`";
const OLD_SDK: &str = "no call has reached the AWS APIs either. An old SDK ignores $AWS_ENDPOINT_URL_KMS and calls the \
                       real AWS: upgrade it, or pass it that endpoint";
const FOREIGN_PIN: &str = "the command has used SoftHSM tokens, but PKCS11_PIN had the PIN of the cluster. If the tests \
                           read that variable, put `env -u PKCS11_PIN` before the command";

/// What `run` has found at its end.
pub(super) struct Summary {
    /// The lines to print.
    pub(super) lines: Vec<String>,
    /// The number of faults that never fired.
    pub(super) unfired: usize,
}

/// What a summary is about.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    /// Whether a program should have used the cluster.
    pub(super) expects_use: bool,
    /// Whether the command has failed.
    pub(super) has_failed: bool,
    /// Whether the plans that have ended or are suspended count, too.
    pub(super) has_earlier_plans: bool,
}

impl Summary {
    /// Asks the daemon, and ends those of SoftHSM tokens if there was a plan.
    pub(super) fn of(
        home: &Home,
        cluster: &str,
        tokens: &RunFolder,
        options: &ClusterOptions,
        scope: Scope,
    ) -> Result<Self, CliError> {
        // This has a short timeout, so a daemon that a test has suspended doesn't delay the end.
        let status: Status = call(home, ControlRequest::Status)?;
        let has_tokens = !tokens.reports().is_empty();
        let kit_clusters = KitClusters::read(tokens);
        let UnfiredFaults { listed, omitted, problems } = unfired_faults(home, &status, tokens, scope)?;
        let unfired = listed.len() + omitted as usize;

        let mut lines = Vec::new();
        if scope.expects_use && !call::<bool>(home, ControlRequest::IsUsed)? {
            let advice: &[&str] = if has_tokens {
                // A fault that has fired is the likelier cause of a failure.
                if scope.has_failed && !has_fired_in_token(tokens) { &[FOREIGN_PIN] } else { &[] }
            } else if !kit_clusters.is_empty() {
                &[UNUSED_BY_KIT]
            } else if status.aws.is_some() {
                &[UNUSED, OLD_SDK]
            } else {
                &[UNUSED]
            };
            lines.extend(advice.iter().map(|line| line.to_string()));
        }

        lines.extend(kit_clusters.warning(options));
        if has_tokens && let Some(own) = status.clusters.iter().find(|own| own.name == cluster) {
            lines.extend(ignored_options(own.profile, own.nodes.len()).map(str::to_owned));
        }

        lines.extend(listed.iter().map(|fault| describe(fault, cluster)));
        if omitted > 0 {
            lines.push(format!("{omitted} more never fired"));
        }
        if unfired > 0 {
            lines.extend(problems);
        }

        // Remote clients choose some of these texts.
        let lines = lines.iter().map(|line| line.replace(char::is_control, " ")).collect();
        Ok(Self { lines, unfired })
    }
}

/// Keeps the requests that have loaded a seed from counting as a program's use of the cluster.
pub(super) fn forget_use(home: &Home) -> Result<(), CliError> {
    Ok(call::<bool>(home, ControlRequest::IsUsed).map(drop)?)
}

/// Returns the problems of a cluster's plan. If the daemon doesn't answer, the command will notice.
pub(super) fn problems(home: &Home, cluster: &str) -> Vec<String> {
    fault::send(home, cluster, FaultPlanCommand::Status).map(|plan| plan.problems).unwrap_or_default()
}

/// Returns the faults that have fired neither in the daemon's clusters nor in a token.
fn unfired_faults(
    home: &Home,
    status: &Status,
    tokens: &RunFolder,
    scope: Scope,
) -> Result<UnfiredFaults, CliError> {
    let mut unfired = UnfiredFaults::default();
    if scope.has_earlier_plans {
        unfired = call(home, ControlRequest::UnfiredFaults)?;
    }

    let mut has_plan = !unfired.listed.is_empty();
    for name in status.clusters.iter().map(|cluster| &cluster.name) {
        let plan = fault::send(home, name, FaultPlanCommand::Status)?;
        has_plan |= !plan.faults.is_empty();
        unfired.add(name, plan);
    }

    if has_plan {
        for plan in plans_of(tokens) {
            merge_counts(&mut unfired.listed, &plan);
            unfired.add_problems(&plan);
        }
    }
    unfired.listed.retain(|fault| fault.status.happened == 0);
    Ok(unfired)
}

fn describe(UnfiredFault { cluster, source, status }: &UnfiredFault, own_cluster: &str) -> String {
    let source = if source == "-" { "a plan" } else { source };
    let cluster = if cluster == own_cluster { String::new() } else { format!(" for cluster {cluster}") };
    let FaultStatus { line, text, matched, .. } = status;
    format!("the fault in line {line} of {source}{cluster} never fired (matching calls: {matched}): {text}")
}

/// Ends the daemons of the tokens, which then report on their plans.
fn plans_of(tokens: &RunFolder) -> impl Iterator<Item = FaultPlanStatus> {
    for report in tokens.reports().into_iter().filter(|report| report.plan.is_none()) {
        // It may have ended meanwhile, or been killed.
        let _ = crate::daemon::stop(&Home::new(report.home));
    }
    tokens.reports().into_iter().filter_map(|report| report.plan)
}

/// Returns whether a token's daemon has reported a fault that fired. It does so when [`plans_of`] ends it.
fn has_fired_in_token(tokens: &RunFolder) -> bool {
    let plans = tokens.reports().into_iter().filter_map(|report| report.plan);
    plans.flat_map(|plan| plan.faults).any(|fault| fault.happened > 0)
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
