//! Decides what is wrong with the daemon itself.

use std::time::Instant;

use strongroom_aws::FailingCalls;
use strongroom_aws::trail::Trail;
use strongroom_daemon_audit::LogProblem;
use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_monitor::Moment;

use super::certificates;
use super::disk::Space;
use super::troubles::{MAX_OF_KIND, STILL_FAILS, begun, counted, plain};
use crate::manager::ClusterManager;

/// Returns the troubles that belong to no cluster.
pub(super) fn of(manager: &ClusterManager) -> Vec<Trouble> {
    // A full disk comes first, because it causes many of the others.
    let home = manager.home().path();
    let mut troubles = Vec::from_iter(Space::of(home).and_then(|space| space.trouble(home)));
    troubles.extend(manager.troubles());
    troubles.extend(of_etcd(manager));
    troubles.extend(of_backups(manager));
    troubles.extend(of_certificates(manager));
    troubles.extend(of_audit_logs(manager));
    troubles.extend(of_trail(manager));
    for api in manager.hosted_services() {
        for calls in api.calls().iter().flat_map(|calls| calls.failing(Instant::now())).take(MAX_OF_KIND) {
            troubles.push(begun(manager, of_calls(api.api().name, &calls), Some(Moment::of(calls.since))));
        }
    }
    troubles
}

fn of_etcd(manager: &ClusterManager) -> Option<Trouble> {
    let mut nodes = manager.services().into_iter().flat_map(|service| service.conditions().into_values());
    let since = nodes.find(|node| node.lacks_etcd)?.since;
    let trouble = Trouble::new(Severity::Bad, "The daemon can't reach etcd".to_owned(), About::Daemon);
    Some(begun(manager, trouble.because("Check etcd's members, and the network to them"), since))
}

fn of_backups(manager: &ClusterManager) -> Option<Trouble> {
    let (since, problem) = manager.backup_problem()?;
    let trouble = Trouble::new(Severity::Warning, "Backups fail".to_owned(), About::Daemon);
    Some(begun(manager, trouble.because(problem), Some(since)))
}

fn of_certificates(manager: &ClusterManager) -> Vec<Trouble> {
    let now = manager.common().clock.epoch().time(Moment::now()) as u64 / 1000;
    let ends = certificates::of_daemon(manager);
    let mut all = ends.iter().filter_map(|end| certificates::trouble(end, None, now));
    let mut troubles: Vec<_> = all.by_ref().take(MAX_OF_KIND).collect();
    if let more @ 1.. = all.count() as u64 {
        let text = format!("Renewal is due for {}", counted(more, "more certificate"));
        troubles.push(Trouble::new(Severity::Warning, text, About::Daemon).because("The metrics list all"));
    }
    troubles
}

fn of_audit_logs(manager: &ClusterManager) -> impl Iterator<Item = Trouble> {
    let mut problems = manager.logs().problems();
    problems.sort_by_key(|problem| !problem.is_unwritable);
    problems.into_iter().take(MAX_OF_KIND).map(|LogProblem { cluster, node, is_unwritable, what, advice }| {
        let (severity, state) = if is_unwritable {
            (Severity::Bad, "can't be written")
        } else {
            (Severity::Warning, "is damaged")
        };
        let text = format!("The audit log of node {} of cluster {cluster} {state}", node.0);
        Trouble::new(severity, text, About::Daemon)
            .because(format!("{what}. {}", advice.trim_end_matches('.')))
    })
}

fn of_trail(manager: &ClusterManager) -> Option<Trouble> {
    let trail = Trail::at(&manager.home().trail());
    let loss = trail.recent_loss()?;
    let text = format!("The trail of AWS calls has lost {}", counted(trail.lost(), "record"));
    let trouble = Trouble::new(Severity::Warning, text, About::Daemon).because(loss.cause);
    Some(begun(manager, trouble, Some(Moment::of(loss.since))))
}

fn of_calls(api: &str, calls: &FailingCalls) -> Trouble {
    let FailingCalls { operation, exception, peer, count, last, .. } = calls;
    let severity =
        if calls.is_internal() && last.elapsed() < STILL_FAILS { Severity::Bad } else { Severity::Warning };
    let text = format!("{} of {api}:{operation} failed with {}", counted(*count, "call"), exception.name);
    let message = plain(exception.message.trim_end_matches('.'));
    Trouble::new(severity, text, About::AwsCalls).because(format!("The last came from {peer}: {message}"))
}
