//! Checks that the served clusters match the CloudHSM API's records of them. The two can differ after only
//! one of them was restored.

use std::collections::BTreeMap;

use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::{Part, Problem, Severity};
use strongroom_daemon_home::AwsApi;
use strongroom_model::is_managed_cluster;

use crate::manager::ClusterManager;
use crate::manager::apis::ClusterRecord;
use crate::manager::unavailable::restore_command;

/// How a cluster and the records of the CloudHSM API differ.
#[derive(Debug, PartialEq, Eq)]
enum Mismatch {
    /// The API's record has HSMs, but the cluster doesn't exist.
    Missing,
    /// The cluster is running, but the API has no record of it, or only a record without HSMs.
    Unrecorded,
}

/// Returns a warning for each cluster that doesn't match the API's records.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    // List the clusters before and after reading the records, so that a cluster that opens or closes in
    // between isn't reported.
    let before = customer_certified_clusters(manager);
    let Some(records) = manager.api_clusters() else { return Vec::new() };
    let after = customer_certified_clusters(manager);

    let running = before.iter().filter(|name| after.contains(name));
    let mismatches = mismatches(&records, running, |name| {
        before.iter().any(|other| other == name)
            || manager.served(name).is_some()
            || manager.problem_of(&Part::Cluster(name.to_owned())).is_some()
    });

    let problems = mismatches.into_iter().map(|(name, mismatch)| match mismatch {
        Mismatch::Missing => describe_missing(name, manager.backups()),
        Mismatch::Unrecorded => describe_unrecorded(name, !records.is_empty(), manager.backups()),
    });
    problems.collect()
}

/// Returns the names of the served clusters that are certified by a customer's own CA. All clusters of the
/// CloudHSM API are among them.
fn customer_certified_clusters(manager: &ClusterManager) -> Vec<String> {
    let services = manager.services().into_iter().filter(|service| service.cluster().has_customer_ca());
    services.map(|service| service.cluster().name().to_owned()).collect()
}

fn describe_missing(name: &str, backups: &Backups) -> Problem {
    let text = format!("The cluster {name} of the CloudHSM API is missing");
    let restore = restore_command(&Part::Cluster(name.to_owned()), backups);
    Problem::of_daemon(
        Severity::Warning,
        text,
        format!("The API still lists HSMs for this cluster. {restore} restores the cluster"),
    )
}

fn describe_unrecorded(name: &str, api_has_records: bool, backups: &Backups) -> Problem {
    let part = Part::Api(AwsApi::CloudHsm);
    let can_restore_records = !api_has_records
        && backups.newest_with(&part).is_some_and(|info| info.clusters().any(|cluster| cluster == name));

    let hint = if can_restore_records {
        format!("The API has no records at all. {} restores them", restore_command(&part, backups))
    } else {
        format!(
            "Applications can use the cluster, but the API can't manage it. When the cluster is no longer \
             needed, run `strongroom cluster delete --cluster {name}`, which makes a final backup and \
             deletes it"
        )
    };
    Problem::of_daemon(
        Severity::Warning,
        format!("The CloudHSM API has no record of the HSMs of {name}"),
        hint,
    )
}

/// Compares the API's `records` with the `running` clusters. `exists` returns whether the daemon has a
/// cluster in any state.
fn mismatches<'a>(
    records: &'a BTreeMap<String, ClusterRecord>,
    running: impl Iterator<Item = &'a String>,
    exists: impl Fn(&str) -> bool,
) -> Vec<(&'a str, Mismatch)> {
    let missing = records
        .iter()
        .filter(|(name, record)| **record == ClusterRecord::WithHsms && !exists(name))
        .map(|(name, _)| (name.as_str(), Mismatch::Missing));
    let unrecorded = running
        .filter(|name| is_managed_cluster(name) && records.get(*name) != Some(&ClusterRecord::WithHsms))
        .map(|name| (name.as_str(), Mismatch::Unrecorded));

    missing.chain(unrecorded).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_must_have_hsms_exactly_if_they_run() {
        use ClusterRecord::{WithHsms, WithoutHsms};

        let [well, missing, closed, revived, young] =
            ["a", "b", "c", "d", "e"].map(|id| format!("cluster-{}", id.repeat(11)));
        let records =
            [(&well, WithHsms), (&missing, WithHsms), (&closed, WithoutHsms), (&revived, WithoutHsms)];
        let records = records.map(|(name, record)| (name.clone(), record)).into();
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
