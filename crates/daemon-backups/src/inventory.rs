//! Reconciles the [`Inventory`] with the backups.
//!
//! The inventory lists the *parts* that a data directory must have: its clusters, the records of its AWS
//! APIs, and its configuration files. Backups contain the same parts, so they can be used to rebuild a lost
//! inventory, or to update an outdated one.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_cluster::{Archive, RestoreOptions};
use strongroom_daemon_control::{BackupInfo, BackupReason, Part};
use strongroom_daemon_home::{AwsApi, Inventory, ListedCluster, ListedFile};
use strongroom_formats::v2::Installation;
use strongroom_model::is_managed_cluster;

use super::Backups;

impl Backups {
    /// Loads the inventory when the daemon starts. A missing or corrupt inventory is rebuilt from the
    /// backups.
    pub fn load_inventory(&self) {
        self.inventory.load(|| self.inventory_from_backups());
    }

    /// Compares the list of backups with the inventory when the daemon starts, because either may have been
    /// replaced by an older copy. If the inventory's newest backup is gone, records the loss. If there are
    /// newer backups, updates the inventory from them. Before that, recreates any lost entries in the list.
    pub fn compare_with_inventory(&self) {
        self.recover_lost_entries();
        // With etcd, skip the comparison. Other machines add and delete backups, so differences are normal.
        if self.uses_etcd() {
            return;
        }
        let Some(newest_known) = self.inventory.get().newest_backup else { return };

        let backups = self.list(None);
        match backups.iter().position(|info| info.id == newest_known) {
            Some(index) => self.update_inventory_from(&backups[index + 1..]),
            // An empty ID means that the inventory knows no backup, so all backups are new to it.
            None if newest_known.is_empty() => self.update_inventory_from(&backups),
            None => {
                tracing::warn!("the newest backup, {newest_known}, has disappeared");
                self.inventory.change(|inventory| inventory.has_lost_backups = true);
            }
        }
        self.record_newest_backup();
    }

    /// Updates the inventory with the parts and the revisions in `newer_backups`, which it doesn't know yet.
    fn update_inventory_from(&self, newer_backups: &[Arc<BackupInfo>]) {
        if !newer_backups.iter().any(|info| info.is_ready_original()) {
            return;
        }

        let backed_up = self.inventory_from_backups();
        self.inventory.change(|inventory| inventory.extend(backed_up));

        // Read only the newest backup of each part, because it has that part's highest revision.
        let Inventory { clusters, apis, .. } = self.inventory.get();
        let parts = clusters.into_keys().map(Part::Cluster).chain(apis.into_iter().map(Part::Api));
        let newest_ids: BTreeSet<_> =
            parts.filter_map(|part| self.newest_with(&part)).map(|info| info.id.clone()).collect();

        for info in newer_backups.iter().filter(|info| info.is_ready_original()) {
            // Read only local archives, because a download would delay the daemon's start.
            if newest_ids.contains(&info.id)
                && self.open_local_archive(&info.id).is_some()
                && let Ok(archive) = self.read(&info.id)
            {
                self.record_revisions(&archive);
            }
        }
    }

    /// Raises the inventory's revisions to those in an archive. The databases have certainly reached those
    /// revisions, so a lower revision at a later start reveals a rollback.
    pub(super) fn record_revisions(&self, archive: &Archive) {
        self.inventory.change(|inventory| {
            for cluster in &archive.clusters {
                if let Some(listed) = inventory.clusters.get_mut(&cluster.layout.name)
                    && listed.serial == Some(cluster.lineage().serial)
                {
                    listed.revision = listed.revision.max(cluster.layout.revision);
                }
            }

            for api in AwsApi::ALL {
                if let Some(records) = archive.installation.api(api.name()) {
                    let revision = inventory.api_revisions.entry(api).or_default();
                    *revision = records.revision.max(*revision);
                }
            }
        });
    }

    /// Returns whether the newest backup that contains the named cluster was created for the cluster's
    /// deletion.
    pub fn shows_deletion(&self, name: &str) -> bool {
        was_deleted(&self.originals(), name)
    }

    /// Records the ID of the newest backup in the inventory, ignoring copies and backups that are scheduled
    /// for deletion.
    pub fn record_newest_backup(&self) {
        self.inventory.change(|inventory| {
            let newest = self.catalog.list().into_iter().rfind(|info| info.is_ready_original());
            inventory.newest_backup = Some(newest.map(|info| info.id.clone()).unwrap_or_default());
        });
    }

    /// Builds an inventory of the parts that must exist according to the backups.
    fn inventory_from_backups(&self) -> Inventory {
        // With etcd, the backups don't show what must exist on this machine. They include the backups of
        // other machines, whose local data this machine never had.
        if self.uses_etcd() {
            return Inventory::default();
        }

        let backups = self.originals();
        let archived = backups.last().and_then(|newest| self.archived_inventory(newest));
        let mut inventory = archived.unwrap_or_else(|| inventory_from_entries(&backups));

        // Backups don't show whether the CloudHSM API has deleted one of its clusters, so those clusters are
        // left out. `strongroom status` compares them with the API's records instead.
        inventory.clusters.retain(|name, _| !is_managed_cluster(name) && !was_deleted(&backups, name));
        inventory
    }

    /// Reads the inventory in a backup's archive. Returns `None` if the archive isn't local, can't be read,
    /// or is too old to contain an inventory.
    fn archived_inventory(&self, info: &BackupInfo) -> Option<Inventory> {
        if is_before_format_5(info) || self.open_local_archive(&info.id).is_none() {
            return None;
        }

        let archive = self.read(&info.id).ok()?;
        let mut inventory = Inventory::parse(archive.installation.file(Inventory::FILE)?)?;
        inventory.clusters.retain(|name, _| is_valid_cluster_name(name));

        // An archive's inventory predates the archive itself, so its revisions may be outdated. Clear its
        // newest backup, so that `compare_with_inventory` treats all backups as newer and takes their
        // revisions.
        if let Some(newest_backup) = &mut inventory.newest_backup {
            newest_backup.clear();
        }
        Some(inventory)
    }
}

/// Returns the parts that are missing from an archive, although they should have existed when it was created.
pub fn missing_parts(installation: &Installation) -> Inventory {
    let listed =
        installation.file(Inventory::FILE).and_then(|file| Inventory::parse(file)).unwrap_or_default();

    let mut missing = parse_missing_parts(&installation.missing);
    for (name, cluster) in &mut missing.clusters {
        // Accept only hexadecimal digits, because the archive may come from an untrusted source, and the
        // serial number is printed in messages.
        if let Some(serial) = listed.serial(name)
            && serial.bytes().all(|digit| digit.is_ascii_hexdigit())
        {
            cluster.serial = Some(serial.to_owned());
        }
    }

    // Only a backup of the whole installation is expected to contain the listed files.
    if installation.is_whole {
        missing.files.extend(listed.files.into_iter().filter(|file| !contains_file(installation, *file)));
    }
    if missing.files.contains(&ListedFile::ClientConfig) {
        missing.set_slots(listed.slots);
    }
    missing
}

fn contains_file(installation: &Installation, file: ListedFile) -> bool {
    installation.authorities.iter().any(|ca| file.authority() == Some(&ca.name))
        || installation.file(file.name()).is_some()
}

/// Returns the clusters and APIs that are mentioned in the newest whole-installation backup and in all later
/// backups. Doesn't read any archive. `backups` must be sorted oldest first.
pub(super) fn inventory_from_entries(backups: &[Arc<BackupInfo>]) -> Inventory {
    let mut inventory = Inventory::default();
    for info in backups.iter().rev() {
        // Skip an old backup of a single cluster, because it doesn't record whether that cluster was deleted.
        if is_before_format_5(info) && !info.parts.is_installation {
            continue;
        }

        for name in info.clusters().filter(|name| is_valid_cluster_name(name)) {
            let serial = info.serial_of(name).map(str::to_owned);
            let cluster = ListedCluster { serial, ..Default::default() };
            inventory.clusters.entry(name.to_owned()).or_insert(cluster);
        }
        inventory.apis.extend(AwsApi::ALL.into_iter().filter(|api| info.has_api(api.name())));
        inventory.extend(parse_missing_parts(&info.parts.missing));

        if info.parts.is_installation {
            break;
        }
    }
    inventory
}

/// Extracts the clusters and APIs from a backup's list of missing parts. That list stores each part in the
/// form in which [`Part`] is displayed, such as `cluster pay`.
fn parse_missing_parts(descriptions: &[String]) -> Inventory {
    let mut inventory = Inventory::default();
    for description in descriptions {
        if let Some(name) = description.strip_prefix("cluster ")
            && is_valid_cluster_name(name)
        {
            inventory.clusters.insert(name.to_owned(), ListedCluster::default());
        }

        let api = AwsApi::ALL.into_iter().find(|api| Part::Api(*api).to_string() == *description);
        inventory.apis.extend(api);
    }
    inventory
}

/// Returns whether the newest backup that contains the named cluster was created for the cluster's deletion.
fn was_deleted(backups: &[Arc<BackupInfo>], name: &str) -> bool {
    let Some(newest) = backups.iter().rfind(|info| info.clusters().any(|cluster| cluster == name)) else {
        return false;
    };

    // Old backups have no `is_final`. If one was created for the removal of a node, assume that this was the
    // cluster's last node.
    let may_be_final = is_before_format_5(newest) && newest.reason == BackupReason::NodeRemoved;
    newest.cluster == name && (newest.parts.is_final || may_be_final)
}

/// Returns whether a backup predates storage format 5, which added the serial number of each cluster.
fn is_before_format_5(info: &BackupInfo) -> bool {
    info.parts.serials.is_empty() && !info.cluster.is_empty()
}

/// Validates a cluster name from a backup, because the name becomes part of a path.
fn is_valid_cluster_name(name: &str) -> bool {
    // Only the name matters here, but the options also need a node number.
    RestoreOptions::new(name, [0]).check().is_ok()
}
