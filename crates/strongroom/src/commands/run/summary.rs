//! The warnings that `strongroom run` prints after the user's command has exited.
//!
//! A test can pass without having tested anything: it may never reach the cluster, or an injected fault may
//! never *fire* (hit a call). The summary points out both cases.
//!
//! In SoftHSM mode, the command can also use SoftHSM tokens. Each has its own daemon, which leaves a report
//! in the [`RunDirectory`].

use strongroom_daemon_control::{
    ControlRequest, FaultPlanCommand, FaultPlanStatus, FaultStatus, Status, UnfiredFault, UnfiredFaults, call,
};
use strongroom_daemon_home::Home;

use super::kit_clusters::{ClusterOptions, KitClusters};
use crate::commands::fault;
use crate::commands::softhsm::run_directory::{RunDirectory, ignored_options_warning};
use crate::daemon;
use crate::error::CliError;

const UNUSED_WARNING: &str = "no program has used the cluster. If the build tool reported cached or \
                              up-to-date tests, force it to run them, for example with `gradle test \
                              --rerun`. Otherwise, make the tests load the module in $PKCS11_MODULE, or run \
                              `strongroom softhsm on` if they load SoftHSM \
                              (docs/guides/troubleshooting.md#a-fault-doesnt-fire)";
const OWN_CLUSTERS_WARNING: &str = "no program has used the cluster. The tests started their own clusters, \
                                    so they don't need `strongroom run`";
const OLD_SDK_WARNING: &str = "no call has reached the AWS APIs either. An old SDK ignores \
    $AWS_ENDPOINT_URL_KMS and calls the real AWS: upgrade it, or pass it that endpoint";
const WRONG_PIN_WARNING: &str = "the command used SoftHSM tokens, but PKCS11_PIN contained the temporary \
                                 cluster's PIN. If the tests read that variable, put `env -u PKCS11_PIN` \
                                 before the command";

/// The warnings at the end of a run.
pub(super) struct Summary {
    /// The lines to print, without control characters.
    pub(super) lines: Vec<String>,
    /// The number of faults that never fired.
    pub(super) unfired_count: usize,
}

/// Selects what a [`Summary`] checks.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    /// Whether to warn if no program has used the cluster.
    pub(super) expects_use: bool,
    /// Whether the user's command has failed.
    pub(super) has_failed: bool,
    /// Whether to also report the unfired faults of plans that were cleared, replaced or suspended.
    pub(super) includes_inactive_plans: bool,
}

impl Summary {
    /// Queries the daemon and builds the summary. If the run had a fault plan, this also stops the daemons of
    /// its SoftHSM tokens, to get their fault counts.
    pub(super) fn collect(
        home: &Home,
        cluster: &str,
        run_directory: &RunDirectory,
        options: &ClusterOptions,
        scope: Scope,
    ) -> Result<Self, CliError> {
        // Request the status first, because that request has a short timeout. If a test has suspended the
        // daemon, `run` then fails here instead of waiting a long time for another request.
        let status: Status = call(home, ControlRequest::Status)?;
        let has_softhsm_tokens = !run_directory.reports().is_empty();
        let kit_clusters = KitClusters::read(run_directory);
        let UnfiredFaults { listed, omitted, problems } =
            collect_unfired_faults(home, &status, run_directory, scope)?;
        let unfired_count = listed.len() + omitted as usize;

        let mut lines = Vec::new();
        if scope.expects_use && !call::<bool>(home, ControlRequest::IsUsed)? {
            if !has_softhsm_tokens {
                lines.extend(unused_warnings(&status, &kit_clusters).iter().map(ToString::to_string));
            } else if scope.has_failed && !has_fired_in_token(run_directory) {
                // The command has failed while using only SoftHSM tokens, perhaps because it sent them the
                // cluster's PIN. If an injected fault has fired, that fault is the likelier cause, and this
                // warning is omitted.
                lines.push(WRONG_PIN_WARNING.to_owned());
            }
        }

        lines.extend(kit_clusters.missing_options_warning(options));
        if has_softhsm_tokens && let Some(own) = status.clusters.iter().find(|own| own.name == cluster) {
            lines.extend(ignored_options_warning(own.profile, own.nodes.len()));
        }

        lines.extend(listed.iter().map(|fault| describe_unfired(fault, cluster)));
        if omitted > 0 {
            lines.push(format!("{omitted} more never fired"));
        }
        if unfired_count > 0 {
            if let Some(last_fault) = lines.last_mut() {
                last_fault.push_str(" (docs/guides/troubleshooting.md#a-fault-doesnt-fire)");
            }
            lines.extend(problems);
        }

        // The lines quote fault plans, which can come from remote clients. Replace control characters, so
        // that such a client can't control the user's terminal.
        let lines = lines.iter().map(|line| line.replace(char::is_control, " ")).collect();
        Ok(Self { lines, unfired_count })
    }
}

/// Resets the daemon's record of whether a client has used it, so that the run's own setup doesn't count.
pub(super) fn reset_usage(home: &Home) -> Result<(), CliError> {
    // `IsUsed` reports whether a client has used the daemon since the previous `IsUsed` request. So sending
    // the request resets that record, and the response isn't needed.
    call::<bool>(home, ControlRequest::IsUsed)?;
    Ok(())
}

/// Returns the known reasons why faults in a cluster's plan can't fire. If the daemon doesn't respond, the
/// result is empty, because the user's command will report that with its own error.
pub(super) fn plan_problems(home: &Home, cluster: &str) -> Vec<String> {
    let plan = fault::send_plan_command(home, cluster, FaultPlanCommand::Status);
    plan.map(|plan| plan.problems).unwrap_or_default()
}

/// Returns the likely reasons why a command has used neither the run's cluster nor a SoftHSM token.
fn unused_warnings(status: &Status, kit_clusters: &KitClusters) -> &'static [&'static str] {
    if !kit_clusters.is_empty() {
        &[OWN_CLUSTERS_WARNING]
    } else if status.aws.is_some() {
        &[UNUSED_WARNING, OLD_SDK_WARNING]
    } else {
        &[UNUSED_WARNING]
    }
}

/// Returns the faults that have fired neither in the daemon's clusters nor in a SoftHSM token. If there is a
/// fault plan, this stops the tokens' daemons to get their counts.
fn collect_unfired_faults(
    home: &Home,
    status: &Status,
    run_directory: &RunDirectory,
    scope: Scope,
) -> Result<UnfiredFaults, CliError> {
    let mut unfired = UnfiredFaults::default();
    if scope.includes_inactive_plans {
        unfired = call(home, ControlRequest::UnfiredFaults)?;
    }

    let mut has_plan = !unfired.listed.is_empty();
    for name in status.clusters.iter().map(|cluster| &cluster.name) {
        let plan = fault::send_plan_command(home, name, FaultPlanCommand::Status)?;
        has_plan |= !plan.faults.is_empty();
        unfired.add(name, plan);
    }

    if has_plan {
        stop_token_daemons(run_directory);
        for plan in token_plans(run_directory) {
            merge_counts(&mut unfired.listed, &plan);
            unfired.add_problems(&plan);
        }
    }

    unfired.listed.retain(|fault| fault.status.happened == 0);
    Ok(unfired)
}

fn describe_unfired(UnfiredFault { cluster, source, status }: &UnfiredFault, own_cluster: &str) -> String {
    // The source `-` stands for standard input, which has no file name to show.
    let source = if source == "-" { "a plan" } else { source };
    let cluster = if cluster == own_cluster { String::new() } else { format!(" for cluster {cluster}") };
    let FaultStatus { line, text, matched, .. } = status;
    format!("the fault in line {line} of {source}{cluster} never fired (matching calls: {matched}): {text}")
}

/// Stops the daemons of the run's SoftHSM tokens. As each daemon exits, it adds the status of its fault plan
/// to its report, so a daemon whose report has a status is skipped.
fn stop_token_daemons(run_directory: &RunDirectory) {
    for report in run_directory.reports().into_iter().filter(|report| report.plan.is_none()) {
        // An error is ignored, because the daemon may have exited or been killed in the meantime.
        let _ = daemon::stop(&Home::new(report.home));
    }
}

/// Returns the final status of the fault plan in each SoftHSM token whose daemon has exited.
fn token_plans(run_directory: &RunDirectory) -> impl Iterator<Item = FaultPlanStatus> {
    run_directory.reports().into_iter().filter_map(|report| report.plan)
}

/// Returns whether a fault has fired in a SoftHSM token. This is known only after [`stop_token_daemons`].
fn has_fired_in_token(run_directory: &RunDirectory) -> bool {
    token_plans(run_directory).flat_map(|plan| plan.faults).any(|fault| fault.happened > 0)
}

/// Merges the call counts from a SoftHSM token's plan into the matching faults in `unfired`.
///
/// This takes the maximum instead of the sum, because each token counts calls separately. For a fault that
/// waits for the nth matching call, a sum could exceed n although the fault never fired.
fn merge_counts(unfired: &mut [UnfiredFault], token_plan: &FaultPlanStatus) {
    let Some(token_source) = &token_plan.source else { return };

    // Long sources and fault texts are truncated in `unfired`, so both are compared as prefixes.
    for fault in unfired.iter_mut().filter(|fault| token_source.starts_with(&fault.source)) {
        let status = &mut fault.status;
        let same_fault = token_plan
            .faults
            .iter()
            .find(|candidate| candidate.line == status.line && candidate.text.starts_with(&status.text));

        if let Some(same_fault) = same_fault {
            status.matched = status.matched.max(same_fault.matched);
            status.happened = status.happened.max(same_fault.happened);
        }
    }
}
