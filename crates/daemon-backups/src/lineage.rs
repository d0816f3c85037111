//! Decides which backups belong to a cluster. A name isn't enough, because a deleted cluster may have had it.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_daemon_control::BackupInfo;
use strongroom_daemon_home::{AwsApi, Inventory, ListedFile};
use strongroom_model::is_managed_cluster;

/// Returns the backups that contain the cluster with this name and serial number, the newest first. `all` has
/// the oldest first.
pub(super) fn backups_of<'a>(
    all: &'a [Arc<BackupInfo>],
    name: &'a str,
    serial: Option<&'a str>,
) -> impl Iterator<Item = &'a Arc<BackupInfo>> {
    // The ID of a cluster of the CloudHSM API is never used twice.
    let is_unique = is_managed_cluster(name);
    let mut is_before_other = false;
    let named = all.iter().rev().filter(move |info| info.clusters().any(|cluster| cluster == name));
    named.filter(move |info| match (serial, info.serial_of(name)) {
        _ if is_unique => true,
        (Some(serial), Some(found)) => {
            is_before_other |= serial != found;
            serial == found
        }
        // Without both numbers, only the order tells: a deletion ends with a backup.
        _ => {
            is_before_other |= info.parts.is_final && info.cluster == name;
            !is_before_other
        }
    })
}

/// Returns the backups of the installation that don't lack a file, the newest first.
pub(super) fn backups_with_file<'a>(
    all: &'a [Arc<BackupInfo>],
    name: &'a str,
) -> impl Iterator<Item = &'a Arc<BackupInfo>> {
    all.iter()
        .rev()
        .filter(move |info| info.parts.is_installation && info.parts.missing.iter().all(|part| part != name))
}

/// Returns the IDs of the backups that must not expire: the newest good one with each listed cluster, with
/// each API, and with each file of users.
pub(super) fn needed(all: &[Arc<BackupInfo>], inventory: &Inventory, is_shared: bool) -> BTreeSet<String> {
    let mut clusters = BTreeSet::new();
    for name in inventory.clusters.keys() {
        clusters.insert((name.as_str(), inventory.serial(name)));
    }

    // This inventory doesn't know the clusters in other machines' home directories.
    if is_shared {
        let deleted =
            BTreeSet::from_iter(all.iter().filter(|info| info.parts.is_final).map(|info| &info.serial));
        for (name, serial) in all.iter().flat_map(|info| &info.parts.serials) {
            if !is_managed_cluster(name) && !deleted.contains(serial) {
                clusters.insert((name, Some(serial)));
            }
        }
    }

    let mut needed = Vec::new();
    for (name, serial) in clusters {
        needed.extend(backups_of(all, name, serial).find(|info| info.is_ready_original()));
    }
    for api in AwsApi::ALL {
        needed.extend(all.iter().rfind(|info| info.is_ready_original() && info.has_api(api.name())));
    }
    for file in ListedFile::OF_USERS.into_iter().filter(|file| inventory.files.contains(file)) {
        needed.extend(backups_with_file(all, file.name()).find(|info| info.is_ready_original()));
    }
    needed.into_iter().map(|info| info.id.clone()).collect()
}
