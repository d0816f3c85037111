//! Decides what is wrong, for the console, the metrics and `strongroom status`. Each subject has a file.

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

use strongroom_aws::ServiceTrouble;
use strongroom_daemon_control::{About, ClusterTroubles, Severity, Trouble};
use strongroom_monitor::Moment;
use strongroom_text::CommandTarget;

use super::disk::Space;
use crate::manager::ClusterManager;
use crate::recovery::Consistency;

/// Errors of a cluster or an API are only a warning if the last one is older than this.
const STILL_FAILS: Duration = Duration::from_secs(60);
/// The most troubles of one kind, such as those about codes or users.
const MAX_OF_KIND: usize = 5;

/// Returns the troubles of the daemon, and then those of each cluster. The worst come first, among clusters
/// too.
pub(super) fn problems(manager: &ClusterManager, consistency: &Consistency) -> Vec<ClusterTroubles> {
    let of_apis: Vec<_> = manager.hosted_services().iter().flat_map(|api| api.troubles()).collect();
    let served = manager.services().into_iter().map(|service| ClusterTroubles {
        name: service.cluster().name().to_owned(),
        troubles: cluster::problems(manager, &service, &of_apis),
    });
    let unserved = manager.unavailable_clusters().into_iter().map(|cluster| {
        let text = "The daemon can't serve the cluster".to_owned();
        let problem = Trouble::new(Severity::Bad, text, About::Cluster);
        ClusterTroubles {
            name: cluster.name,
            troubles: vec![Trouble { cause: Some(cluster.problem), ..problem }],
        }
    });
    let mut all: Vec<_> = served.chain(unserved).collect();
    for cluster in &mut all {
        cluster.complete_commands(&CommandTarget::of_cluster(&cluster.name));
    }
    all.sort_by_cached_key(|cluster| (std::cmp::Reverse(cluster.severity()), cluster.name.clone()));

    let problems = of_daemon(manager, consistency, &of_apis);
    all.insert(0, ClusterTroubles { name: ClusterTroubles::DAEMON.to_owned(), troubles: problems });
    all
}

/// Returns the troubles that belong to no served cluster, the worst first.
fn of_daemon(
    manager: &ClusterManager,
    consistency: &Consistency,
    of_apis: &[ServiceTrouble],
) -> Vec<Trouble> {
    // A full disk comes first, because it causes many of the others.
    let home = manager.home().path();
    let mut problems = Vec::from_iter(Space::query(home).and_then(|space| disk::problem(space, home)));
    problems.extend(consistency.problems(manager));
    problems.extend(backups::unfinished_restore(manager));
    problems.extend(apis::unserved(manager));
    problems.extend(backups::damaged_images(manager));
    problems.extend(backups::unavailable_images(manager));
    problems.extend(backups::missing_parts(manager));
    problems.extend(client_config::problems(manager));
    problems.extend(labels::problems(manager));
    problems.extend(clock::problem(manager));
    problems.extend(etcd::problems(manager));
    problems.extend(backups::failing_schedule(manager));
    problems.extend(certificates::of_daemon(manager));
    problems.extend(audit_logs::problems(manager));
    problems.extend(apis::lost_trail_records(manager));
    problems.extend(apis::failing_calls(manager));
    let without_cluster = of_apis.iter().filter(|problem| manager.served(&problem.cluster).is_none());
    problems.extend(
        without_cluster.take(MAX_OF_KIND).map(|problem| apis::reported(manager, problem, About::Daemon)),
    );

    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    problems
}

/// Returns a trouble with the time at which it began.
fn begun(manager: &ClusterManager, problem: Trouble, moment: Option<Moment>) -> Trouble {
    Trouble {
        since_ms: moment.map(|moment| manager.shared_state().clock.epoch().time(moment) as u64),
        ..problem
    }
}

/// Returns a number with its noun.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns a text that a client may have chosen, so that no part of it poses as a command to run.
fn plain(text: &str) -> String {
    text.replace('`', "\"")
}
