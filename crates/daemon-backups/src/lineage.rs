//! Decides which backups belong to a cluster. A name isn't enough, because a deleted cluster may have had it.

use std::sync::Arc;

use strongroom_daemon_control::{BackupInfo, BackupReason};
use strongroom_daemon_home::Identity;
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

/// Returns whether nobody needs the last backup of a cluster any more. `present` is the cluster that has its
/// name now. Entries before format 5 don't say whether their cluster was deleted, so that is inferred, unless
/// the cluster `may_be_hidden`: on another machine, or in a store that doesn't open.
pub(super) fn is_retired(
    last: &BackupInfo,
    all: &[Arc<BackupInfo>],
    present: Option<&Identity>,
    may_be_hidden: bool,
) -> bool {
    match present {
        Some(present) if present.serial == last.serial => false,
        _ if last.parts.is_final => true,
        _ if may_be_hidden || !last.parts.serials.is_empty() => false,
        // Before format 5, each restore changed the serial number.
        Some(present) => all.iter().any(|info| info.serial == present.serial && info.delete_at.is_none()),
        None => last.reason == BackupReason::NodeRemoved,
    }
}
