//! Decides which backups belong to a cluster, and which backups must be kept. A cluster's name doesn't
//! identify its backups, because a deleted cluster may have had the same name.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_daemon_control::BackupInfo;
use strongroom_daemon_home::{AwsApi, Inventory, ListedFile};
use strongroom_model::is_managed_cluster;

/// Returns the backups that contain the cluster with this name and serial number, newest first. `backups`
/// must be sorted oldest first.
pub(super) fn backups_with_cluster<'a>(
    backups: &'a [Arc<BackupInfo>],
    name: &'a str,
    serial: Option<&'a str>,
) -> impl Iterator<Item = &'a Arc<BackupInfo>> {
    // The CloudHSM API never reuses a cluster ID, so for its clusters, the name alone identifies the backups.
    let is_name_unique = is_managed_cluster(name);
    // This becomes true at the first backup of another cluster with the same name.
    let mut has_reached_other_cluster = false;

    let with_name = backups.iter().rev().filter(move |info| info.clusters().any(|cluster| cluster == name));
    with_name.filter(move |info| {
        if is_name_unique {
            return true;
        }

        if let Some(serial) = serial
            && let Some(backed_up_serial) = info.serial_of(name)
        {
            has_reached_other_cluster |= serial != backed_up_serial;
            return serial == backed_up_serial;
        }

        // If either serial number is unknown, rely on the order of the backups. Deleting a cluster creates a
        // final backup, so that backup and all older ones belong to a previous cluster.
        has_reached_other_cluster |= info.parts.is_final && info.cluster == name;
        !has_reached_other_cluster
    })
}

/// Returns the whole-installation backups that don't list the named file as missing, newest first.
pub(super) fn backups_with_file<'a>(
    backups: &'a [Arc<BackupInfo>],
    name: &'a str,
) -> impl Iterator<Item = &'a Arc<BackupInfo>> {
    backups
        .iter()
        .rev()
        .filter(move |info| info.parts.is_installation && info.parts.missing.iter().all(|part| part != name))
}

/// Returns the IDs of the backups that must not expire. These are the newest usable backup of each cluster in
/// the [`Inventory`], of each AWS API, and of each configuration or password file in the inventory.
/// `is_shared` is true if other machines share the list of backups.
pub(super) fn protected_ids(
    backups: &[Arc<BackupInfo>],
    inventory: &Inventory,
    is_shared: bool,
) -> BTreeSet<String> {
    let mut clusters = BTreeSet::new();
    for name in inventory.clusters.keys() {
        clusters.insert((name.as_str(), inventory.serial(name)));
    }

    // This machine's inventory doesn't list the local clusters of other machines. To protect their backups,
    // add every cluster that appears in a backup, unless a final backup shows that it was deleted.
    if is_shared {
        let deleted_serials =
            BTreeSet::from_iter(backups.iter().filter(|info| info.parts.is_final).map(|info| &info.serial));
        for (name, serial) in backups.iter().flat_map(|info| &info.parts.serials) {
            if !is_managed_cluster(name) && !deleted_serials.contains(serial) {
                clusters.insert((name, Some(serial)));
            }
        }
    }

    let mut protected = Vec::new();
    for (name, serial) in clusters {
        protected.extend(backups_with_cluster(backups, name, serial).find(|info| info.is_ready_original()));
    }
    for api in AwsApi::ALL {
        protected.extend(backups.iter().rfind(|info| info.is_ready_original() && info.has_api(api.name())));
    }
    for file in ListedFile::USER_MANAGED.into_iter().filter(|file| inventory.files.contains(file)) {
        protected.extend(backups_with_file(backups, file.name()).find(|info| info.is_ready_original()));
    }

    protected.into_iter().map(|info| info.id.clone()).collect()
}
