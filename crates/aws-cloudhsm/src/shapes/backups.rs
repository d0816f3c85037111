//! The inputs and outputs of the operations on backups.

use serde::{Deserialize, Serialize};

use super::{BackupId, BackupState, ClusterId, ClusterMode, HsmType, Position, Region, Tag, Timestamp};
use strongroom_aws::wire;

/// The input of DescribeBackups.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeBackupsInput {
    /// The position at which the previous page ended.
    pub next_token: Option<Position>,
    /// The maximum number of backups in the page, from 1 to 50.
    pub max_results: Option<u32>,
    /// The filters that a backup must pass to be listed.
    #[serde(default)]
    pub filters: BackupFilters,
    /// Whether to list backups that other accounts share with the caller, instead of the caller's own.
    pub shared: Option<bool>,
    /// Whether to list the oldest backup first. By default, the newest backup comes first.
    pub sort_ascending: Option<bool>,
}

/// The filters of DescribeBackups. A backup must match one value of each filter that is present. Validation
/// has already rejected empty lists.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupFilters {
    /// The IDs of the backups to list. An unknown ID isn't an error.
    pub backup_ids: Option<Vec<String>>,
    /// Lists the copies of the backups with these IDs.
    pub source_backup_ids: Option<Vec<String>>,
    /// Lists the backups of the clusters with these IDs, which may include deleted clusters.
    pub cluster_ids: Option<Vec<String>>,
    /// The states of the backups to list.
    pub states: Option<Vec<BackupState>>,
    /// Lists the backups whose `NeverExpires` is one of these values.
    pub never_expires: Option<Vec<bool>>,
}

/// The input of ModifyBackupAttributes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ModifyBackupAttributesInput {
    /// The backup to modify.
    pub backup_id: BackupId,
    /// Whether the backup is to be exempt from its cluster's retention policy.
    pub never_expires: bool,
}

/// The input of CopyBackupToRegion.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CopyBackupToRegionInput {
    /// The region in which to create the copy.
    pub destination_region: Region,
    /// The backup to copy.
    pub backup_id: BackupId,
    /// The tags of the copy. By default, the copy gets the tags of its source.
    pub tag_list: Option<Vec<Tag>>,
}

/// The output of CopyBackupToRegion. As on AWS, the output doesn't contain the copy's ID. To find the copy,
/// call DescribeBackups in the destination region with the filter `sourceBackupIds`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DestinationBackup {
    /// When the source backup was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// The region of the source backup.
    pub source_region: Region,
    /// The ID of the source backup.
    pub source_backup: BackupId,
    /// The cluster that was backed up.
    pub source_cluster: ClusterId,
}

/// The input of DeleteBackup.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteBackupInput {
    /// The backup to schedule for deletion.
    pub backup_id: BackupId,
}

/// The input of RestoreBackup.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreBackupInput {
    /// The backup whose deletion to cancel.
    pub backup_id: BackupId,
}

/// A backup, as responses describe it.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Backup {
    /// The backup's ID.
    pub backup_id: BackupId,
    /// The backup's ARN, by which a resource policy and other accounts refer to the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_arn: Option<String>,
    /// The backup's current state.
    pub backup_state: BackupState,
    /// The cluster that was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<ClusterId>,
    /// When the backup was created. A copy has the creation time of its source.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// For a copy, when the copy was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub copy_timestamp: Option<Timestamp>,
    /// Whether the backup is exempt from its cluster's retention policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub never_expires: Option<bool>,
    /// For a copy, the region of the source backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_region: Option<Region>,
    /// For a copy, the ID of the source backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_backup: Option<BackupId>,
    /// For a copy, the cluster of the source backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_cluster: Option<ClusterId>,
    /// For a backup in `PENDING_DELETION`, when the deletion becomes permanent.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub delete_timestamp: Option<Timestamp>,
    /// The backup's tags, sorted by key.
    pub tag_list: Vec<Tag>,
    /// The HSM type that the cluster had when it was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_type: Option<HsmType>,
    /// The mode of the cluster that was backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ClusterMode>,
}
