//! The operations on clusters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    BackupId, BackupPolicy, BackupRef, BackupRetentionType, Cert, ClusterId, ClusterMode, ClusterState, Hsm,
    HsmType, NetworkType, Position, SubnetId, Tag, Timestamp,
};
use strongroom_aws::wire;

/// The input of CreateCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateClusterInput {
    /// The retention period of its backups, by default 90 days.
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// The type of its HSMs.
    pub hsm_type: HsmType,
    /// The backup to create it from.
    pub source_backup_id: Option<BackupRef>,
    /// Its subnets, from 1 to 10.
    pub subnet_ids: Vec<SubnetId>,
    /// The kind of addresses of its HSMs.
    pub network_type: Option<NetworkType>,
    /// Its tags, from 1 to 50.
    pub tag_list: Option<Vec<Tag>>,
    /// Its mode.
    pub mode: Option<ClusterMode>,
}

/// The input of DescribeClusters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeClustersInput {
    /// Filters for the list.
    #[serde(default)]
    pub filters: ClusterFilters,
    /// The position of the previous page's end.
    pub next_token: Option<Position>,
    /// The greatest number of clusters in the page, from 1 to 25.
    pub max_results: Option<u32>,
}

/// Filters. For each given filter, one of its values must match. No list is empty.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterFilters {
    /// The ids. Unknown ones aren't an error.
    pub cluster_ids: Option<Vec<String>>,
    /// The VPCs.
    pub vpc_ids: Option<Vec<String>>,
    /// The states.
    pub states: Option<Vec<ClusterState>>,
}

impl DescribeClustersInput {
    /// Returns the input for one cluster.
    pub fn one(id: ClusterId) -> Self {
        let filters = ClusterFilters { cluster_ids: Some(vec![id.to_string()]), ..ClusterFilters::default() };
        Self { filters, ..Self::default() }
    }
}

/// The input of InitializeCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct InitializeClusterInput {
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The cluster's certificate, which the customer signed.
    pub signed_cert: Cert,
    /// The customer's own certificate, which signed it.
    pub trust_anchor: Cert,
}

/// The output of InitializeCluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitializeClusterOutput {
    /// Its state.
    pub state: ClusterState,
    /// An explanation of the state.
    pub state_message: Option<String>,
}

/// The input of ModifyCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ModifyClusterInput {
    /// The new type of its HSMs.
    pub hsm_type: Option<HsmType>,
    /// The new retention period of its backups.
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// The id of the cluster.
    pub cluster_id: ClusterId,
}

/// The input of DeleteCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteClusterInput {
    /// The id of the cluster.
    pub cluster_id: ClusterId,
}

/// A cluster.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Cluster {
    /// The backup policy.
    pub backup_policy: BackupPolicy,
    /// The retention period of its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// Its id.
    pub cluster_id: ClusterId,
    /// When it was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// Its HSMs.
    pub hsms: Vec<Hsm>,
    /// The type of its HSMs.
    pub hsm_type: HsmType,
    /// Until when the type of its HSMs can be changed back.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub hsm_type_rollback_expiration: Option<Timestamp>,
    /// The first password of the officer. Strongroom never sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre_co_password: Option<String>,
    /// Its security group, `sg-...`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_group: Option<String>,
    /// The backup that it was created from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_backup_id: Option<BackupId>,
    /// Its state.
    pub state: ClusterState,
    /// An explanation of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_message: Option<String>,
    /// The subnet in each availability zone.
    pub subnet_mapping: BTreeMap<String, SubnetId>,
    /// The VPC of its subnets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vpc_id: Option<String>,
    /// The kind of addresses of its HSMs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_type: Option<NetworkType>,
    /// Its certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Certificates>,
    /// Its tags.
    pub tag_list: Vec<Tag>,
    /// Its mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ClusterMode>,
}

/// The certificates of a cluster, as PEM (AWS CloudHSM API Reference, "Certificates":
/// <https://docs.aws.amazon.com/cloudhsm/latest/APIReference/API_Certificates.html>).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Certificates {
    /// The request for the cluster's certificate, which the customer signs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_csr: Option<String>,
    /// The certificate of the cluster's key by the first HSM's hardware.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_certificate: Option<String>,
    /// The certificate of the hardware's key by AWS, or here by an emulated root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_hardware_certificate: Option<String>,
    /// The certificate of the hardware's key by the manufacturer, or here by an emulated root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manufacturer_hardware_certificate: Option<String>,
    /// The certificate that the customer signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_certificate: Option<String>,
}

/// The retention period of backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BackupRetentionPolicy {
    /// The unit.
    pub r#type: BackupRetentionType,
    /// The number of days.
    pub value: RetentionDays,
}

/// A retention period from 7 to 379 days. The API encodes it as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RetentionDays(u16);

impl RetentionDays {
    /// The default.
    pub const DEFAULT: Self = Self(90);

    /// Returns the number of days.
    pub const fn days(self) -> u16 {
        self.0
    }
}

impl TryFrom<String> for RetentionDays {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match text.parse() {
            Ok(days @ 7..=379) => Ok(Self(days)),
            _ => Err(format!(
                "{text:?} isn't a retention period: use a number of days from 7 to 379, as a string"
            )),
        }
    }
}

impl From<RetentionDays> for String {
    fn from(days: RetentionDays) -> Self {
        days.0.to_string()
    }
}
