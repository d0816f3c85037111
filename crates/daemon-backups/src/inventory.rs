//! Reads from backups what an installation must have, and keeps the inventory up to date with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_cluster::{Image, RestoreOptions};
use strongroom_daemon_control::{BackupInfo, BackupReason, Part};
use strongroom_daemon_home::{AwsApi, Inventory, ListedCluster, ListedFile};
use strongroom_formats::v2::Installation;
use strongroom_model::is_managed_cluster;

use super::Backups;

impl Backups {
    /// Reads the inventory at the daemon's start. The backups replace a missing or damaged one.
    pub fn load_inventory(&self) {
        self.inventory.load(|| self.backed_up_inventory());
    }

    /// Compares the backups with the inventory at the daemon's start. Either of them may be an older copy.
    pub fn compare_with_inventory(&self) {
        self.relist_images();
        // With etcd, other machines add and delete backups.
        if self.home.store_settings().exists() {
            return;
        }
        let Some(known) = self.inventory.get().newest_backup else { return };

        let all = self.list(None);
        let position = all.iter().position(|info| info.id == known);
        if position.is_none() && !known.is_empty() {
            tracing::warn!("the newest backup, {known}, has disappeared");
            self.inventory.change(|inventory| inventory.has_lost_backups = true);
        } else {
            self.catch_up_with(&all[position.map_or(0, |position| position + 1)..]);
        }
        self.note_newest_backup();
    }

    /// Adds to the inventory what the backups that it doesn't know have.
    fn catch_up_with(&self, newer: &[Arc<BackupInfo>]) {
        if !newer.iter().any(|info| info.is_ready_original()) {
            return;
        }
        let backed_up = self.backed_up_inventory();
        self.inventory.change(|inventory| inventory.extend(backed_up));

        let Inventory { clusters, apis, .. } = self.inventory.get();
        let parts = clusters.into_keys().map(Part::Cluster).chain(apis.into_iter().map(Part::Api));
        let newest: BTreeSet<_> =
            parts.filter_map(|part| Some(self.newest_with(&part)?.id.clone())).collect();
        for info in newer.iter().filter(|info| info.is_ready_original() && newest.contains(&info.id)) {
            // A download would delay the start.
            if self.image_here(&info.id).is_some()
                && let Ok(image) = self.read(&info.id)
            {
                self.note_revisions_in(&image);
            }
        }
    }

    /// Notes in the inventory that the stores have acknowledged the revisions in an image.
    pub(super) fn note_revisions_in(&self, image: &Image) {
        self.inventory.change(|inventory| {
            for cluster in &image.clusters {
                if let Some(listed) = inventory.clusters.get_mut(&cluster.layout.name)
                    && listed.serial == Some(cluster.lineage().serial)
                {
                    listed.revision = listed.revision.max(cluster.layout.revision);
                }
            }

            for api in AwsApi::ALL {
                if let Some(records) = image.installation.api(api.name()) {
                    let listed = inventory.api_revisions.entry(api).or_default();
                    *listed = records.revision.max(*listed);
                }
            }
        });
    }

    /// Returns whether the newest backup with a cluster is that of its deletion.
    pub fn shows_deletion(&self, name: &str) -> bool {
        let mut all = self.list(None);
        all.retain(|info| info.source.is_none());
        was_deleted(&all, name)
    }

    /// Notes the newest backup in the inventory, unless its deletion is scheduled.
    pub fn note_newest_backup(&self) {
        self.inventory.change(|inventory| {
            let newest = self.catalogue.list().into_iter().rfind(|info| info.is_ready_original());
            inventory.newest_backup = Some(newest.map(|info| info.id.clone()).unwrap_or_default());
        });
    }

    fn backed_up_inventory(&self) -> Inventory {
        // The list then has the backups of other machines, which have other parts.
        if self.home.store_settings().exists() {
            return Inventory::default();
        }

        let mut all = self.list(None);
        all.retain(|info| info.source.is_none());
        let mut inventory =
            all.last().and_then(|newest| self.inventory_in(newest)).unwrap_or_else(|| of_list(&all));

        // No backup shows that the CloudHSM API has closed a cluster. `status` compares its records instead.
        inventory.clusters.retain(|name, _| !is_managed_cluster(name) && !was_deleted(&all, name));
        inventory
    }

    /// Reads the inventory in an image, unless that needs a download or is too old to have one.
    fn inventory_in(&self, info: &BackupInfo) -> Option<Inventory> {
        if is_before_format_5(info) || self.image_here(&info.id).is_none() {
            return None;
        }

        let mut inventory = Inventory::parse(self.read(&info.id).ok()?.installation.file(Inventory::FILE)?)?;
        inventory.clusters.retain(|name, _| is_valid_name(name));
        // The image lists itself nowhere, so the start must compare the stores with all backups.
        inventory.newest_backup = inventory.newest_backup.and(Some(String::new()));
        Some(inventory)
    }
}

/// Returns the parts that an image lacks, although its installation had them.
pub fn lacking_parts(installation: &Installation) -> Inventory {
    let listed =
        installation.file(Inventory::FILE).and_then(|file| Inventory::parse(file)).unwrap_or_default();

    let mut lacking = named_in(&installation.missing);
    for (name, cluster) in &mut lacking.clusters {
        // A stranger may have made the image, and the number appears in messages.
        if let Some(serial) = listed.serial(name)
            && serial.bytes().all(|digit| digit.is_ascii_hexdigit())
        {
            cluster.serial = Some(serial.to_owned());
        }
    }

    for file in listed.files {
        let is_authority = installation.authorities.iter().any(|ca| file.authority() == Some(&ca.name));
        if installation.is_whole && !is_authority && installation.file(file.name()).is_none() {
            lacking.files.insert(file);
        }
    }
    if lacking.files.contains(&ListedFile::ClientConfig) {
        lacking.set_slots(listed.slots);
    }
    lacking
}

/// Returns the clusters and APIs that the list names since the newest backup of the installation.
pub(super) fn of_list(all: &[Arc<BackupInfo>]) -> Inventory {
    let mut inventory = Inventory::default();
    for info in all.iter().rev() {
        // Such an entry doesn't say whether its cluster was given up.
        if is_before_format_5(info) && !info.parts.is_installation {
            continue;
        }

        for name in info.clusters().filter(|name| is_valid_name(name)) {
            let serial = info.serial_of(name).map(str::to_owned);
            inventory
                .clusters
                .entry(name.to_owned())
                .or_insert(ListedCluster { serial, ..Default::default() });
        }
        inventory.apis.extend(AwsApi::ALL.into_iter().filter(|api| info.has_api(api.name())));
        inventory.extend(named_in(&info.parts.missing));

        if info.parts.is_installation {
            break;
        }
    }
    inventory
}

/// Returns the clusters and APIs among the phrases that say what a backup lacks.
fn named_in(missing: &[String]) -> Inventory {
    let mut inventory = Inventory::default();
    for phrase in missing {
        if let Some(name) = phrase.strip_prefix("cluster ")
            && is_valid_name(name)
        {
            inventory.clusters.insert(name.to_owned(), ListedCluster::default());
        }
        inventory.apis.extend(AwsApi::ALL.into_iter().filter(|api| Part::Api(*api).to_string() == *phrase));
    }
    inventory
}

/// Returns whether the newest backup with a cluster is that of its deletion.
fn was_deleted(all: &[Arc<BackupInfo>], name: &str) -> bool {
    let Some(newest) = all.iter().rfind(|info| info.clusters().any(|cluster| cluster == name)) else {
        return false;
    };

    let may_be_final = is_before_format_5(newest) && newest.reason == BackupReason::NodeRemoved;
    newest.cluster == name && (newest.parts.is_final || may_be_final)
}

fn is_before_format_5(info: &BackupInfo) -> bool {
    info.parts.serials.is_empty() && !info.cluster.is_empty()
}

/// Checks the name of a cluster, which becomes a path.
fn is_valid_name(name: &str) -> bool {
    RestoreOptions::new(name, [0]).check().is_ok()
}
