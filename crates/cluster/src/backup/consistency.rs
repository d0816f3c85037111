//! Checks that the lists in an archive are consistent with each other, and free of duplicates.
//!
//! Decrypting an archive only proves that its creator had the root keys. The archive and the keys may both
//! come from an untrusted party, so the content can't be assumed to be well-formed.

use std::collections::BTreeSet;

use strongroom_formats::v2::{ClusterLayout, Installation};
use strongroom_model::{Role, UserName};

use super::{Archive, ArchivedCluster};
use crate::ClusterError;

/// Fails with the first inconsistency in `archive` that would prevent a restore.
pub(super) fn check_archive(archive: &Archive) -> Result<(), ClusterError> {
    if has_duplicates(archive.clusters.iter().map(|cluster| &cluster.layout.name)) {
        return Err(inconsistency_error("two clusters with one name"));
    }

    let apis_with_records = archive.apis.iter().map(|(name, _)| name);
    let listed_apis = archive.installation.apis.iter().map(|api| &api.name);
    if !apis_with_records.eq(listed_apis) {
        return Err(inconsistency_error("records of other APIs than it lists"));
    }

    for cluster in &archive.clusters {
        check_cluster(cluster)?;
    }
    check_installation(&archive.installation)
}

/// Returns the error for an archive that contains `what`.
pub(super) fn inconsistency_error(what: &str) -> ClusterError {
    ClusterError::Backup(format!("it has {what}, which Strongroom never writes: use another backup"))
}

fn check_cluster(ArchivedCluster { layout, head, .. }: &ArchivedCluster) -> Result<(), ClusterError> {
    // A restore in place passes the serial number on to clients, and messages include it.
    if head.serial.len() != 16 || !head.serial.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(inconsistency_error("an invalid serial number"));
    }

    if head.failures.iter().any(|failures| failures.user.parse::<UserName>().is_err()) {
        return Err(inconsistency_error("an invalid user name"));
    }
    if has_duplicates(head.failures.iter().map(|failures| (Role::from(failures.role), &failures.user))) {
        return Err(inconsistency_error("the failed logins of one user twice"));
    }

    check_layout(layout)
}

fn check_layout(ClusterLayout { nodes, next_node, .. }: &ClusterLayout) -> Result<(), ClusterError> {
    if has_duplicates(nodes.iter().map(|(node, _)| node)) {
        return Err(inconsistency_error("two nodes with one number"));
    }
    if nodes.iter().any(|(node, _)| node >= next_node) {
        return Err(inconsistency_error("a node with a number that counts as unused"));
    }
    Ok(())
}

fn check_installation(
    Installation { apis, authorities, files, .. }: &Installation,
) -> Result<(), ClusterError> {
    if has_duplicates(apis.iter().map(|api| &api.name)) {
        return Err(inconsistency_error("the records of one API twice"));
    }
    if has_duplicates(authorities.iter().map(|authority| &authority.name)) {
        return Err(inconsistency_error("two CAs with one name"));
    }
    if has_duplicates(files.iter().map(|file| &file.name)) {
        return Err(inconsistency_error("two files with one name"));
    }
    Ok(())
}

fn has_duplicates<T: Ord>(mut items: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    items.any(|item| !seen.insert(item))
}
