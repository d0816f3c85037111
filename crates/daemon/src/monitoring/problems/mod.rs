//! Finds the health problems that the console, the metrics and `strongroom status` report. A [`Problem`] has
//! a severity, a one-line text, and usually a cause with advice. Each submodule checks one subject.

mod apis;
mod audit_logs;
mod backups;
mod calls;
mod causes;
mod certificates;
mod client_config;
mod clients;
mod clock;
mod cluster;
mod disk;
mod etcd;
mod labels;
mod nodes;
mod session_objects;

use std::time::Duration;

use strongroom_aws::ServiceProblem;
use strongroom_daemon_control::{About, ClusterProblems, Problem, Severity};
use strongroom_monitor::Moment;
use strongroom_text::CommandTarget;

use super::disk::Space;
use crate::manager::ClusterManager;
use crate::recovery::Consistency;

/// Failing calls count as severe only if the last failure is more recent than this. Otherwise they are a
/// warning.
const RECENT_FAILURE_WINDOW: Duration = Duration::from_secs(60);
/// The maximum number of reported problems of one kind, such as failed calls or locked users.
const MAX_OF_KIND: usize = 5;

/// Returns the daemon's own problems, followed by those of each cluster. Both the clusters and each list of
/// problems are sorted with the most severe first.
pub(super) fn problems(manager: &ClusterManager, consistency: &Consistency) -> Vec<ClusterProblems> {
    let api_problems: Vec<_> = manager.hosted_services().iter().flat_map(|api| api.problems()).collect();
    let services = manager.services();
    let unavailable = manager.unavailable_clusters();

    let mut entries = Vec::new();
    for service in services {
        let name = service.cluster().name().to_owned();
        entries.push(ClusterProblems { name, troubles: cluster::problems(manager, &service, &api_problems) });
    }
    for cluster in unavailable {
        let text = "The daemon can't serve the cluster".to_owned();
        let problem =
            Problem { cause: Some(cluster.problem), ..Problem::new(Severity::Bad, text, About::Cluster) };
        entries.push(ClusterProblems { name: cluster.name, troubles: vec![problem] });
    }

    for cluster in &mut entries {
        cluster.complete_commands(&CommandTarget::of_cluster(&cluster.name));
    }
    entries.sort_by_cached_key(|cluster| (std::cmp::Reverse(cluster.severity()), cluster.name.clone()));

    let problems = daemon_problems(manager, consistency, &api_problems);
    entries.insert(0, ClusterProblems { name: ClusterProblems::DAEMON.to_owned(), troubles: problems });
    entries
}

/// Returns the problems that belong to no served cluster, the most severe first.
fn daemon_problems(
    manager: &ClusterManager,
    consistency: &Consistency,
    api_problems: &[ServiceProblem],
) -> Vec<Problem> {
    // A full disk comes first, because it causes many of the other problems.
    let home = manager.home().path();
    let mut problems = Vec::from_iter(Space::query(home).and_then(|space| disk::problem(space, home)));
    problems.extend(consistency.problems(manager));
    problems.extend(backups::unfinished_restore(manager));
    problems.extend(apis::unavailable(manager));
    problems.extend(backups::corrupt_archives(manager));
    problems.extend(backups::unavailable_archives(manager));
    problems.extend(backups::missing_parts(manager));
    problems.extend(client_config::problems(manager));
    problems.extend(labels::problems(manager));
    problems.extend(clock::problem(manager));
    problems.extend(etcd::problems(manager));
    problems.extend(backups::failing_schedule(manager));
    problems.extend(certificates::daemon_problems(manager));
    problems.extend(audit_logs::problems(manager));
    problems.extend(apis::lost_trail_records(manager));
    problems.extend(apis::failing_calls(manager));

    let without_cluster = api_problems.iter().filter(|problem| manager.served(&problem.cluster).is_none());
    problems.extend(
        without_cluster.take(MAX_OF_KIND).map(|problem| apis::from_service(manager, problem, About::Daemon)),
    );

    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    problems
}

/// Adds the time at which a problem started.
fn with_start_time(manager: &ClusterManager, problem: Problem, moment: Option<Moment>) -> Problem {
    Problem {
        since_ms: moment.map(|moment| manager.shared_state().clock.epoch().time(moment) as u64),
        ..problem
    }
}

/// Returns the current time in seconds since 1970, by the same clock as the console's timelines.
fn unix_seconds(manager: &ClusterManager) -> u64 {
    manager.shared_state().clock.epoch().time(Moment::now()) as u64 / 1000
}

/// Formats a count with its noun, such as "1 call" or "2 calls".
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Replaces the backticks in a text that a client may have chosen. In a problem's text, backticks mark
/// commands to run, so a client could otherwise make `strongroom status` suggest any command.
fn neutralize_commands(text: &str) -> String {
    text.replace('`', "\"")
}
