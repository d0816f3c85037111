//! Checks that the lists in an archive are consistent with each other, and free of duplicates.
//!
//! Decrypting an archive only proves that its creator had the root keys. The archive and the keys may both
//! come from an untrusted party, so the content can't be assumed to be well-formed.

use std::collections::BTreeSet;

use strongroom_formats::v2::{ClusterLayout, Installation};
use strongroom_model::{Role, UserName};

use super::{Archive, ArchivedCluster};
use crate::ClusterError;

/// The number of hexadecimal digits in a cluster's serial number.
const SERIAL_LEN: usize = 16;

/// A defect in an archive's content. The conversion to [`ClusterError`] inserts each text after "it has".
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum Inconsistency {
    #[error("sections that are out of order")]
    PartsOutOfOrder,
    #[error("two clusters with the same name")]
    DuplicateCluster,
    #[error("a duplicate record in a cluster")]
    DuplicateClusterRecord,
    #[error("an invalid serial number")]
    InvalidSerial,
    #[error("an invalid user name")]
    InvalidUserName,
    #[error("two counts of failed logins for the same user")]
    DuplicateFailureCount,
    #[error("two nodes with the same number")]
    DuplicateNode,
    #[error("a node whose number was never assigned")]
    UnassignedNodeNumber,
    #[error("API records that don't match its list of APIs")]
    ApiListMismatch,
    #[error("two sets of records for the same API")]
    DuplicateApi,
    #[error("a duplicate record in an API")]
    DuplicateApiRecord,
    #[error("two CAs with the same name")]
    DuplicateAuthority,
    #[error("two files with the same name")]
    DuplicateFile,
}

impl From<Inconsistency> for ClusterError {
    fn from(what: Inconsistency) -> Self {
        Self::Backup(format!("it has {what}, which Strongroom never writes: use another backup"))
    }
}

/// Fails with the first inconsistency in `archive` that would prevent a restore.
pub(super) fn check_archive(archive: &Archive) -> Result<(), Inconsistency> {
    if has_duplicates(archive.clusters.iter().map(|cluster| &cluster.layout.name)) {
        return Err(Inconsistency::DuplicateCluster);
    }

    let apis_with_records = archive.apis.iter().map(|(name, _)| name);
    let listed_apis = archive.installation.apis.iter().map(|api| &api.name);
    if !apis_with_records.eq(listed_apis) {
        return Err(Inconsistency::ApiListMismatch);
    }

    for cluster in &archive.clusters {
        check_cluster(cluster)?;
    }
    check_installation(&archive.installation)
}

fn check_cluster(ArchivedCluster { layout, metadata, .. }: &ArchivedCluster) -> Result<(), Inconsistency> {
    // The serial number must not be arbitrary text, because it appears in messages, and a restored cluster
    // may report it to clients.
    if metadata.serial.len() != SERIAL_LEN || !metadata.serial.bytes().all(|digit| digit.is_ascii_hexdigit())
    {
        return Err(Inconsistency::InvalidSerial);
    }

    if metadata.failures.iter().any(|failures| failures.user.parse::<UserName>().is_err()) {
        return Err(Inconsistency::InvalidUserName);
    }
    if has_duplicates(metadata.failures.iter().map(|failures| (Role::from(failures.role), &failures.user))) {
        return Err(Inconsistency::DuplicateFailureCount);
    }

    check_layout(layout)
}

fn check_layout(ClusterLayout { nodes, next_node, .. }: &ClusterLayout) -> Result<(), Inconsistency> {
    if has_duplicates(nodes.iter().map(|(node, _)| node)) {
        return Err(Inconsistency::DuplicateNode);
    }
    if nodes.iter().any(|(node, _)| node >= next_node) {
        return Err(Inconsistency::UnassignedNodeNumber);
    }
    Ok(())
}

fn check_installation(
    Installation { apis, authorities, files, .. }: &Installation,
) -> Result<(), Inconsistency> {
    if has_duplicates(apis.iter().map(|api| &api.name)) {
        return Err(Inconsistency::DuplicateApi);
    }
    if has_duplicates(authorities.iter().map(|authority| &authority.name)) {
        return Err(Inconsistency::DuplicateAuthority);
    }
    if has_duplicates(files.iter().map(|file| &file.name)) {
        return Err(Inconsistency::DuplicateFile);
    }
    Ok(())
}

fn has_duplicates<T: Ord>(mut items: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    items.any(|item| !seen.insert(item))
}
