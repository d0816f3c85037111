//! The operations on backups.

use serde::{Deserialize, Serialize};

use super::{BackupId, BackupState, ClusterId, ClusterMode, HsmType, Position, Region, Tag, Timestamp};
use strongroom_aws::wire;

/// The input of DescribeBackups.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeBackupsInput {
    /// The position of the previous page's end.
    pub next_token: Option<Position>,
    /// The greatest number of backups in the page, from 1 to 50.
    pub max_results: Option<u32>,
    /// Filters for the list.
    #[serde(default)]
    pub filters: BackupFilters,
    /// Whether to list backups that other accounts share with the caller, instead of the caller's own.
    pub shared: Option<bool>,
    /// Whether to list the oldest first.
    pub sort_ascending: Option<bool>,
}

/// Filters. For each given filter, one of its values must match. No list is empty.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupFilters {
    /// The ids. Unknown ones aren't an error.
    pub backup_ids: Option<Vec<String>>,
    /// The sources of copies.
    pub source_backup_ids: Option<Vec<String>>,
    /// The clusters, which may be deleted.
    pub cluster_ids: Option<Vec<String>>,
    /// The states.
    pub states: Option<Vec<BackupState>>,
    /// Whether they never expire.
    pub never_expires: Option<Vec<bool>>,
}

/// The input of ModifyBackupAttributes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ModifyBackupAttributesInput {
    /// The id of the backup.
    pub backup_id: BackupId,
    /// Whether it never expires.
    pub never_expires: bool,
}

/// The input of CopyBackupToRegion.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CopyBackupToRegionInput {
    /// The region of the copy.
    pub destination_region: Region,
    /// The id of the backup.
    pub backup_id: BackupId,
    /// The tags of the copy. By default it has its source's.
    pub tag_list: Option<Vec<Tag>>,
}

/// A copy in another region. To get its id, call DescribeBackups in that region with the filter
/// `sourceBackupIds`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DestinationBackup {
    /// When the source was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// The source's region.
    pub source_region: Region,
    /// The source.
    pub source_backup: BackupId,
    /// The cluster that was backed up.
    pub source_cluster: ClusterId,
}

/// The input of DeleteBackup.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteBackupInput {
    /// The id of the backup.
    pub backup_id: BackupId,
}

/// The input of RestoreBackup.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreBackupInput {
    /// The id of the backup.
    pub backup_id: BackupId,
}

/// A backup.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Backup {
    /// Its id.
    pub backup_id: BackupId,
    /// Its ARN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_arn: Option<String>,
    /// Its state.
    pub backup_state: BackupState,
    /// The cluster that was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<ClusterId>,
    /// When it was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// When it was copied.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub copy_timestamp: Option<Timestamp>,
    /// Whether it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub never_expires: Option<bool>,
    /// The region that it was copied from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_region: Option<Region>,
    /// The backup that it's a copy of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_backup: Option<BackupId>,
    /// The cluster of that backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_cluster: Option<ClusterId>,
    /// When it will be deleted.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub delete_timestamp: Option<Timestamp>,
    /// Its tags.
    pub tag_list: Vec<Tag>,
    /// The type of its cluster's HSMs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_type: Option<HsmType>,
    /// The mode of its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ClusterMode>,
}
