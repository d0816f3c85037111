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
pub(super) fn troubles(manager: &ClusterManager, consistency: &Consistency) -> Vec<ClusterTroubles> {
    let of_apis: Vec<_> = manager.hosted_services().iter().flat_map(|api| api.troubles()).collect();
    let served = manager.services().into_iter().map(|service| ClusterTroubles {
        name: service.cluster().name().to_owned(),
        troubles: cluster::troubles(manager, &service, &of_apis),
    });
    let unserved = manager.unserved().into_iter().map(|cluster| {
        let text = "The daemon can't serve the cluster".to_owned();
        let trouble = Trouble::new(Severity::Bad, text, About::Cluster);
        ClusterTroubles {
            name: cluster.name,
            troubles: vec![Trouble { cause: Some(cluster.problem), ..trouble }],
        }
    });
    let mut all: Vec<_> = served.chain(unserved).collect();
    for cluster in &mut all {
        cluster.complete_commands(&CommandTarget::of_cluster(&cluster.name));
    }
    all.sort_by_cached_key(|cluster| (std::cmp::Reverse(cluster.severity()), cluster.name.clone()));

    let troubles = of_daemon(manager, consistency, &of_apis);
    all.insert(0, ClusterTroubles { name: ClusterTroubles::DAEMON.to_owned(), troubles });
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
    let mut troubles = Vec::from_iter(Space::of(home).and_then(|space| disk::trouble(space, home)));
    troubles.extend(consistency.troubles(manager));
    troubles.extend(backups::unfinished_restore(manager));
    troubles.extend(apis::unserved(manager));
    troubles.extend(backups::damaged_images(manager));
    troubles.extend(backups::unavailable_images(manager));
    troubles.extend(backups::missing_parts(manager));
    troubles.extend(client_config::troubles(manager));
    troubles.extend(labels::troubles(manager));
    troubles.extend(clock::trouble(manager));
    troubles.extend(etcd::troubles(manager));
    troubles.extend(backups::failing_schedule(manager));
    troubles.extend(certificates::of_daemon(manager));
    troubles.extend(audit_logs::troubles(manager));
    troubles.extend(apis::lost_trail_records(manager));
    troubles.extend(apis::failing_calls(manager));
    let without_cluster = of_apis.iter().filter(|trouble| manager.served(&trouble.cluster).is_none());
    troubles.extend(
        without_cluster.take(MAX_OF_KIND).map(|trouble| apis::reported(manager, trouble, About::Daemon)),
    );

    troubles.sort_by_key(|trouble| std::cmp::Reverse(trouble.severity));
    troubles
}

/// Returns a trouble with the time at which it began.
fn begun(manager: &ClusterManager, trouble: Trouble, moment: Option<Moment>) -> Trouble {
    Trouble { since_ms: moment.map(|moment| manager.common().clock.epoch().time(moment) as u64), ..trouble }
}

/// Returns a number with its noun.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns a text that a client may have chosen, so that no part of it poses as a command to run.
fn plain(text: &str) -> String {
    text.replace('`', "\"")
}
