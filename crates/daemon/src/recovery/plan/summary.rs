//! Says what a plan brings back, loses and revives. `--dry-run` and the restore print the same.

use strongroom_daemon_control::{BackupInfo, PlanSummary};
use strongroom_daemon_home::AwsApi;
use strongroom_model::is_service_cluster;

use super::{ClusterStep, Former, KeyStep, Plan, Skip};
use crate::recovery::facts::{HomeFacts, ImageFacts};

impl Plan {
    pub(in crate::recovery) fn summary(&self, image: &ImageFacts, home: &HomeFacts) -> PlanSummary {
        let source =
            self.clusters.first().filter(|_| self.is_single).map(|step| &image.clusters[step.index].name);
        PlanSummary {
            backup: image.id.clone(),
            created: image.created,
            source: source.filter(|name| !name.is_empty()).cloned(),
            restored: self.restored(),
            kept: self.kept.clone(),
            has_files: self.has_files,
            skipped: self.skipped.iter().map(|(name, skip)| skipped(name, skip, home)).collect(),
            lost: self.lost(image, home),
            revived: self.revived(home),
        }
    }

    fn lost(&self, image: &ImageFacts, home: &HomeFacts) -> Vec<String> {
        let mut lost = Vec::new();
        lost.extend(
            self.clusters_that(|step| step.options.is_in_place)
                .map(|them| format!("later changes in {them}")),
        );
        for api in &self.apis {
            lost.push(match api {
                AwsApi::CloudHsm => "later changes in the records of the CloudHSM API".to_owned(),
                AwsApi::Kms => "later keys, aliases, grants and key stores of KMS".to_owned(),
                AwsApi::PrivateCa => {
                    "later CAs, and the records of certificates that were issued later".to_owned()
                }
            });
        }
        let is_replaced = |step: &ClusterStep| matches!(step.former, Former::Empty | Former::Namesake);
        lost.extend(
            self.clusters_that(is_replaced)
                .map(|them| format!("the present {them}, whose files are set aside")),
        );
        lost.extend(
            self.displaced.iter().map(|name| format!("the empty cluster {name}, whose files are set aside")),
        );
        if self.keys == KeyStep::Adopt && !home.backups.is_empty() {
            lost.push("the backups under the present root keys, which are set aside".to_owned());
        }
        for step in self.clusters.iter().filter(|step| step.options.is_in_place) {
            let name = &step.options.name;
            let serial = image.clusters[step.index].lineage.serial.as_str();
            let newer = home.newer_backup(image, |info| info.serial_of(name) == Some(serial));
            lost.extend(newer.map(|info| format!("what the newer {} has of cluster {name}", info.id)));
        }
        for api in &self.apis {
            let newer =
                home.newer_backup(image, |info| info.parts.apis.iter().any(|name| name == api.name()));
            lost.extend(newer.map(|info| format!("what the newer {} has of {}", info.id, api.title())));
        }
        lost
    }

    fn revived(&self, home: &HomeFacts) -> Vec<String> {
        let was_deleted = |step: &ClusterStep| {
            let name = &step.options.name;
            let is_final = |info: &BackupInfo| info.cluster == *name && info.parts.is_final;
            step.options.is_in_place
                && !home.identities.contains_key(name)
                && home.backups.iter().any(is_final)
        };
        let mut revived =
            Vec::from_iter(self.clusters_that(was_deleted).map(|them| format!("the deleted {them}")));
        let of_users = self.clusters_that(|step| !is_service_cluster(&step.options.name));
        revived.extend(of_users.map(|them| {
            format!("in {them}, the keys, users, passwords and TLS keys that were deleted or replaced later")
        }));
        let of_services = self.clusters_that(|step| is_service_cluster(&step.options.name));
        revived.extend(
            of_services
                .map(|them| format!("in {them}, key material that was deleted later, imported or not")),
        );
        revived.extend(self.apis.iter().map(|api| {
            match api {
                AwsApi::CloudHsm => "clusters that the CloudHSM API has deleted later",
                AwsApi::Kms => "KMS keys and grants that were disabled, deleted or revoked later",
                AwsApi::PrivateCa => {
                    "CAs and certificates that were deleted or revoked later: call RevokeCertificate again, which also \
                     takes the serial numbers of certificates that were issued later"
                }
            }
            .to_owned()
        }));
        revived
    }

    /// Returns the restored clusters with a property as a phrase, or `None` if there is none.
    fn clusters_that(&self, has_property: impl Fn(&ClusterStep) -> bool) -> Option<String> {
        let steps = self.clusters.iter().filter(|step| has_property(step));
        match &steps.map(|step| step.options.name.as_str()).collect::<Vec<_>>()[..] {
            [] => None,
            [only] => Some(format!("cluster {only}")),
            [first @ .., last] => Some(format!("clusters {} and {last}", first.join(", "))),
        }
    }
}

fn skipped(name: &str, skip: &Skip, home: &HomeFacts) -> String {
    match skip {
        Skip::Deleted => format!(
            "cluster {name}, because the CloudHSM API has deleted it or its HSMs: call CreateHsm, or CreateCluster with \
             one of its backups"
        ),
        Skip::NewerBackup(id) if home.identities.contains_key(name) => {
            format!(
                "cluster {name}, because a newer backup has it: run `strongroom backup restore --id {id} --name {name}`"
            )
        }
        Skip::NewerBackup(id) => {
            format!("cluster {name}, because its HSMs were deleted later: CreateHsm brings it back from {id}")
        }
    }
}
