//! Compares the clusters with the records of the CloudHSM API.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_daemon_control::{BackupInfo, Part, Severity, Trouble};
use strongroom_daemon_home::AwsApi;
use strongroom_model::is_managed_cluster;

use crate::manager::ClusterManager;
use crate::manager::unavailable::restore_command;

/// How a cluster and the records of the CloudHSM API differ.
#[derive(Debug, PartialEq, Eq)]
enum Mismatch {
    /// The record has HSMs, and the cluster doesn't exist.
    Missing,
    /// The cluster runs, and there is no record, or one without HSMs.
    Unrecorded,
}

pub(super) fn problems(manager: &ClusterManager) -> Vec<Trouble> {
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
            let hint = if records.is_empty() && backups.newest_with(&part).is_some_and(has_cluster) {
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
                hint,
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
