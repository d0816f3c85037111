//! Describes a plan for the user: which parts (clusters and API records) it restores, what it loses, and what
//! it brings back that was deleted after the backup. A dry run and the real restore print the same summary.

use std::path::PathBuf;

use strongroom_daemon_control::{Part, PlanSummary, PlannedCluster, Restored};
use strongroom_daemon_home::{AwsApi, Inventory, ListedFile};
use strongroom_model::is_service_cluster;

use super::{ClusterStep, KeyStep, Occupant, Plan, Skip};
use crate::recovery::inputs::{ArchiveInfo, HomeState};

impl Plan {
    /// Returns the report for the user, without executing anything.
    pub(in crate::recovery) fn report(&self, archive: &ArchiveInfo, home: &HomeState) -> Restored {
        Restored {
            plan: self.summary(archive, home),
            files: self.written_files(home),
            set_aside: None,
            warnings: self.warnings(archive, home),
            has_other_keys: !archive.has_own_keys && self.keys != KeyStep::Adopt,
            needs_restart: self.needs_restart(home),
            aws: self.files.aws_address,
            client_config: self.files.listed.get(&ListedFile::ClientConfig).cloned(),
            secrets: self.files.listed.get(&ListedFile::SavedPasswords).cloned(),
        }
    }

    /// Returns the parts that are restored, and the parts that are kept. A part that an interrupted restore
    /// has already finished counts as restored.
    pub(super) fn restored_and_kept(&self, home: &HomeState) -> (Vec<Part>, Vec<Part>) {
        let interrupted = home.interrupted.as_deref().unwrap_or_default();
        let (finished, kept) = self.kept.iter().cloned().partition(|part| interrupted.contains(part));
        ([self.restored(), finished].concat(), kept)
    }

    fn summary(&self, archive: &ArchiveInfo, home: &HomeState) -> PlanSummary {
        let (restored, kept) = self.restored_and_kept(home);
        let mut summary = PlanSummary {
            backup: archive.id.clone(),
            created: archive.created,
            restored,
            kept,
            skipped: self.skipped.iter().map(|(name, skip)| describe_skipped(name, skip, home)).collect(),
            lost: [self.lost(home), self.in_newer_backups(archive, home)].concat(),
            revived: self.revived(home),
            ..PlanSummary::default()
        };

        if self.is_single
            && let [step] = &self.clusters[..]
        {
            let source = &archive.clusters[step.index];
            if !source.name.is_empty() {
                summary.source = Some(source.name.clone());
            }

            let label = step.label(archive).to_owned();
            summary.cluster =
                Some(PlannedCluster { label, nodes: step.options.nodes.len(), objects: source.object_count });
        }
        summary
    }

    fn written_files(&self, home: &HomeState) -> Vec<PathBuf> {
        let paths = home.paths();
        let mut files: Vec<_> = self.files.listed.keys().map(|file| file.path(&paths)).collect();
        files.extend(self.files.twins.keys().map(|name| home.path.join(name)));

        if self.files.config.is_some() {
            files.push(paths.config());
        }
        if matches!(self.keys, KeyStep::Merge { .. }) {
            files.extend(paths.key_ring());
        }
        if self.has_files && home.inventory.is_rebuilt {
            files.push(home.path.join(Inventory::FILE));
        }
        files
    }

    fn needs_restart(&self, home: &HomeState) -> bool {
        // The daemon reads its configuration only at startup. An interrupted restore may already have written
        // that file, so continuing one needs a restart too.
        if self.files.config.is_some() || (home.interrupted.is_some() && !self.is_single) {
            return true;
        }

        // If the key ring's first key changes, running clusters need a restart to switch to the new one.
        self.keys == KeyStep::Merge { changes_first: true } && !self.untouched(home).is_empty()
    }

    /// Lists the data that the restore discards or moves away.
    fn lost(&self, home: &HomeState) -> Vec<String> {
        let mut lost = Vec::new();
        if let Some(clusters) = self.name_clusters(|step| step.options.is_in_place) {
            lost.push(format!("any changes made to {clusters} after the backup"));
        }

        for api in &self.apis {
            let description = match api {
                AwsApi::CloudHsm => "any changes made to the CloudHSM API's records after the backup",
                AwsApi::Kms => "any KMS keys, aliases, grants and key stores created after the backup",
                AwsApi::PrivateCa => {
                    "any CAs created after the backup, and the records of any certificates issued after it"
                }
            };
            lost.push(description.to_owned());
        }

        if let Some(clusters) =
            self.name_clusters(|step| matches!(step.occupant, Occupant::Empty | Occupant::Namesake))
        {
            lost.push(format!("the current {clusters}, whose files are quarantined"));
        }

        for name in &self.displaced {
            lost.push(format!("the empty cluster {name}, whose files are quarantined"));
        }

        if self.keys == KeyStep::Adopt && !home.backups.is_empty() {
            lost.push("the backups encrypted with the current root keys, which are quarantined".to_owned());
        }
        lost
    }

    /// Lists the restored parts for which a newer backup exists.
    fn in_newer_backups(&self, archive: &ArchiveInfo, home: &HomeState) -> Vec<String> {
        let mut lost = Vec::new();
        for step in self.clusters.iter().filter(|step| step.options.is_in_place) {
            let name = &step.options.name;
            let serial = archive.clusters[step.index].lineage.serial.as_str();
            if let Some(newer) = home.newer_backup(archive, |info| info.serial_of(name) == Some(serial)) {
                lost.push(format!("the state of cluster {name} in the newer {}", newer.id));
            }
        }

        for api in &self.apis {
            if let Some(newer) = home.newer_backup(archive, |info| info.has_api(api.name())) {
                lost.push(format!("the state of {} in the newer {}", api.title(), newer.id));
            }
        }
        lost
    }

    /// Lists what was deleted or revoked after the backup, and becomes valid again.
    fn revived(&self, home: &HomeState) -> Vec<String> {
        let mut revived = Vec::new();
        if let Some(clusters) = self.name_clusters(|step| undoes_deletion(step, home)) {
            revived.push(format!("the deleted {clusters}"));
        }

        if let Some(clusters) = self.name_clusters(|step| !is_service_cluster(&step.options.name)) {
            revived.push(format!(
                "any keys, shares, users, passwords and TLS keys in {clusters} that were deleted or \
                 replaced after the backup"
            ));
        }

        if let Some(clusters) = self.name_clusters(|step| is_service_cluster(&step.options.name)) {
            revived.push(format!(
                "any key material in {clusters} that was deleted after the backup, including imported \
                 material"
            ));
        }

        for api in &self.apis {
            let description = match api {
                AwsApi::CloudHsm => {
                    "any clusters that were deleted through the CloudHSM API after the backup"
                }
                AwsApi::Kms => {
                    "any KMS keys and grants that were disabled, deleted or revoked after the backup"
                }
                AwsApi::PrivateCa => {
                    "any CAs and certificates that were deleted or revoked after the backup: call \
                     RevokeCertificate again, which also accepts the serial numbers of certificates issued \
                     after the backup"
                }
            };
            revived.push(description.to_owned());
        }
        revived
    }

    /// Names the restored clusters that have a property, as in "clusters a and b". Returns `None` if there
    /// are none.
    fn name_clusters(&self, has_property: impl Fn(&ClusterStep) -> bool) -> Option<String> {
        let steps = self.clusters.iter().filter(|step| has_property(step));
        match &steps.map(|step| step.options.name.as_str()).collect::<Vec<_>>()[..] {
            [] => None,
            [only] => Some(format!("cluster {only}")),
            [first @ .., last] => Some(format!("clusters {} and {last}", first.join(", "))),
        }
    }
}

/// Returns whether a step brings back a cluster that was deliberately deleted.
fn undoes_deletion(step: &ClusterStep, home: &HomeState) -> bool {
    let name = &step.options.name;
    step.options.is_in_place
        && !home.inventory.clusters.contains_key(name)
        && home.backups.iter().any(|info| info.cluster == *name && info.parts.is_final)
}

fn describe_skipped(name: &str, skip: &Skip, home: &HomeState) -> String {
    match skip {
        Skip::Deleted => format!(
            "cluster {name}, because the CloudHSM API has deleted it or its HSMs: call CreateHsm, or CreateCluster with \
             one of its backups"
        ),
        Skip::NewerBackup(id) if home.inventory.clusters.contains_key(name) => {
            format!(
                "cluster {name}, because a newer backup contains it: run `strongroom backup restore --id \
                 {id} --name {name}`"
            )
        }
        Skip::NewerBackup(id) => {
            format!(
                "cluster {name}, because its HSMs were deleted after the backup: CreateHsm restores it from \
                 {id}"
            )
        }
    }
}
