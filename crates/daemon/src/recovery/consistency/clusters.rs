//! Compares the clusters with the records of the CloudHSM API, and with those that the home directory has
//! had.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState, Part, Severity, Trouble};
use strongroom_daemon_home::{AwsApi, Predecessor};
use strongroom_model::is_managed_cluster;

use crate::manager::ClusterManager;
use crate::manager::unserved::{restore_command, source_options};

/// How a cluster and the records of the CloudHSM API differ.
#[derive(Debug, PartialEq, Eq)]
enum Mismatch {
    /// The record has HSMs, and the cluster doesn't exist.
    Missing,
    /// The cluster runs, and there is no record, or one without HSMs.
    Unrecorded,
}

pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let mut troubles = of_api(manager);
    let backups = manager.backups();
    // During a restore, a cluster can exist without files.
    for name in vanished(manager).iter().filter(|_| !manager.is_in_maintenance()) {
        let remedy = format!(
            "{} is missing. {} brings it back. To give it up, run `strongroom backup create`",
            manager.home().cluster(name).display(),
            restore_command(&Part::Cluster(name.to_owned()), backups)
        );
        troubles.push(Trouble::of_daemon(
            Severity::Warning,
            format!("Cluster {name} has disappeared"),
            remedy,
        ));
    }
    for (name, identity) in backups.identities().all() {
        troubles.extend(identity.predecessor.and_then(|lost| of_predecessor(manager, &name, &lost)));
    }
    troubles
}

/// Reports a cluster that was created in the place of a lost one.
fn of_predecessor(
    manager: &ClusterManager,
    name: &str,
    Predecessor { backup, nodes }: &Predecessor,
) -> Option<Trouble> {
    let all = manager.backups().list(None);
    let is_ready = |id: &&str| all.iter().any(|info| info.id == *id && info.state == BackupState::Ready);
    let source = source_options(backup.as_deref().filter(is_ready));
    let restore = format!("`strongroom backup restore {source} --name {name} --nodes {nodes} --replace`");
    let remedy = if manager.status_of(name)?.objects == 0 {
        format!("{restore} brings the former one back")
    } else {
        format!(
            "To get the former one back, run `strongroom cluster delete --cluster {name}`, whose last backup keeps \
             the new keys, and then {restore}"
        )
    };
    let text = format!("Cluster {name} is new, because the former one's files had disappeared");
    Some(Trouble::of_daemon(
        Severity::Warning,
        text,
        format!("{remedy}. To give it up, run `strongroom backup create`"),
    ))
}

/// Returns the clusters whose files are all gone, although nobody has deleted them.
pub(in crate::recovery) fn vanished(manager: &ClusterManager) -> BTreeSet<String> {
    if manager.stores().is_some() {
        return BTreeSet::new();
    }
    let home = manager.home();
    let known = || manager.backups().identities().all().into_keys();
    let has_files = |name: &String| home.cluster(name).exists() || home.commit_marker(name).exists();
    // `clusters.json` can be lost with the cluster, and earlier versions didn't write it.
    let all = manager.backups().list(None);
    let expected = known().chain(expected_clusters(&all).map(str::to_owned));
    let mut vanished: BTreeSet<_> =
        expected.filter(|name| !is_managed_cluster(name) && !has_files(name)).collect();
    // Somebody may have deleted one meanwhile.
    vanished.retain(|name| {
        let all = manager.backups().list(None);
        known().any(|other| other == *name) || expected_clusters(&all).any(|other| other == name)
    });
    vanished
}

fn of_api(manager: &ClusterManager) -> Vec<Trouble> {
    // A cluster that opens or closes between the two looks at it isn't reported.
    let running = || {
        let services = manager.services().into_iter().filter(|service| service.cluster().has_customer_ca());
        services.map(|service| service.cluster().name().to_owned()).collect::<Vec<_>>()
    };
    let before = running();
    let Some(records) = manager.api_clusters() else { return Vec::new() };
    let after = running();
    let runs = before.iter().filter(|name| after.contains(name));
    let exists = |name: &str| {
        before.iter().any(|other| other == name)
            || manager.served(name).is_some()
            || manager.problem_of(&Part::Cluster(name.to_owned())).is_some()
    };
    let backups = manager.backups();
    let describe = |(name, mismatch): (&str, Mismatch)| match mismatch {
        Mismatch::Missing => Trouble::of_daemon(
            Severity::Warning,
            format!("The cluster {name} of the CloudHSM API is missing"),
            format!(
                "Its record has HSMs. {} brings it back",
                restore_command(&Part::Cluster(name.to_owned()), backups)
            ),
        ),
        Mismatch::Unrecorded => {
            let part = Part::Api(AwsApi::CloudHsm);
            let has_cluster = |info: Arc<BackupInfo>| info.clusters().any(|cluster| cluster == name);
            let remedy = if records.is_empty() && backups.newest_with(&part).is_some_and(has_cluster) {
                format!("The API has no records at all. {} brings them back", restore_command(&part, backups))
            } else {
                format!(
                    "Applications can use it, but the API can't manage it. When they no longer need it, `strongroom cluster \
                     delete --cluster {name}` deletes it after a last backup"
                )
            };
            Trouble::of_daemon(
                Severity::Warning,
                format!("The CloudHSM API has no record of the HSMs of {name}"),
                remedy,
            )
        }
    };
    mismatches(&records, runs, exists).into_iter().map(describe).collect()
}

/// `records` say whether each cluster has HSMs. `running` are the clusters that a customer has certified.
fn mismatches<'a>(
    records: &'a BTreeMap<String, bool>,
    running: impl Iterator<Item = &'a String>,
    exists: impl Fn(&str) -> bool,
) -> Vec<(&'a str, Mismatch)> {
    let missing = records.iter().filter(|(name, has_hsms)| **has_hsms && !exists(name));
    let unrecorded = running.filter(|name| is_managed_cluster(name) && records.get(*name) != Some(&true));
    (missing.map(|(name, _)| (name.as_str(), Mismatch::Missing)))
        .chain(unrecorded.map(|name| (name.as_str(), Mismatch::Unrecorded)))
        .collect()
}

/// Returns the clusters of the installation's newest backup that nobody has deleted since. A deletion ends
/// with a backup.
fn expected_clusters(all: &[Arc<BackupInfo>]) -> impl Iterator<Item = &str> {
    let newest = all.iter().rposition(|info| info.parts.is_installation && info.state == BackupState::Ready);
    let since = &all[newest.unwrap_or(all.len())..];
    let was_deleted = move |name: &str| {
        let last = since.iter().rfind(|info| info.cluster == name);
        // Entries before format 5 have only the reason.
        last.is_some_and(|info| {
            info.parts.is_final || (info.parts.serials.is_empty() && info.reason == BackupReason::NodeRemoved)
        })
    };
    since.first().into_iter().flat_map(|info| info.clusters()).filter(move |name| !was_deleted(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_must_have_hsms_exactly_if_they_run() {
        let [well, missing, closed, revived, young] =
            ["a", "b", "c", "d", "e"].map(|id| format!("cluster-{}", id.repeat(11)));
        let records = [(&well, true), (&missing, true), (&closed, false), (&revived, false)];
        let records = records.map(|(name, has_hsms)| (name.clone(), has_hsms)).into();
        let running = [well, revived.clone(), young.clone(), "own-ca".to_owned()];
        let found = mismatches(&records, running.iter(), |name| running.iter().any(|other| other == name));
        assert_eq!(
            found,
            [
                (&*missing, Mismatch::Missing),
                (&revived, Mismatch::Unrecorded),
                (&young, Mismatch::Unrecorded)
            ]
        );
    }
}
