//! The inputs and outputs of the operations on clusters.

use std::collections::BTreeMap;
use std::fmt;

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
    /// How long the cluster's backups are kept. The default is 90 days.
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// The type of the cluster's HSMs.
    pub hsm_type: HsmType,
    /// The backup from which to create the cluster. Without a source, the cluster is empty.
    pub source_backup_id: Option<BackupRef>,
    /// The cluster's 1 to 10 subnets, each in a different availability zone.
    pub subnet_ids: Vec<SubnetId>,
    /// The IP versions of the HSMs' addresses. The default is IPv4.
    pub network_type: Option<NetworkType>,
    /// The cluster's 1 to 50 initial tags.
    pub tag_list: Option<Vec<Tag>>,
    /// The cluster's mode, which is required for an empty cluster of the type `hsm2m.medium`.
    pub mode: Option<ClusterMode>,
}

/// The input of DescribeClusters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeClustersInput {
    /// The filters that a cluster must pass to be listed.
    #[serde(default)]
    pub filters: ClusterFilters,
    /// The position at which the previous page ended.
    pub next_token: Option<Position>,
    /// The maximum number of clusters in the page, from 1 to 25.
    pub max_results: Option<u32>,
}

/// The filters of DescribeClusters. A cluster must match one value of each filter that is present. Validation
/// has already rejected empty lists.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterFilters {
    /// The IDs of the clusters to list. An unknown ID isn't an error.
    pub cluster_ids: Option<Vec<String>>,
    /// Lists the clusters in the VPCs with these IDs.
    pub vpc_ids: Option<Vec<String>>,
    /// The states of the clusters to list.
    pub states: Option<Vec<ClusterState>>,
}

impl DescribeClustersInput {
    /// Returns the input that describes only the cluster with this ID.
    pub fn one(id: ClusterId) -> Self {
        let filters = ClusterFilters { cluster_ids: Some(vec![id.to_string()]), ..ClusterFilters::default() };
        Self { filters, ..Self::default() }
    }
}

/// The input of InitializeCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct InitializeClusterInput {
    /// The cluster to initialize.
    pub cluster_id: ClusterId,
    /// The certificate that the customer issued for the cluster's CSR.
    pub signed_cert: Cert,
    /// The certificate of the customer's CA, which issued `signed_cert`.
    pub trust_anchor: Cert,
}

/// The output of InitializeCluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitializeClusterOutput {
    /// The cluster's state after the call.
    pub state: ClusterState,
    /// An explanation of the state.
    pub state_message: Option<String>,
}

/// The input of ModifyCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ModifyClusterInput {
    /// The new type of the cluster's HSMs.
    pub hsm_type: Option<HsmType>,
    /// The new retention period of the cluster's backups.
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// The cluster to modify.
    pub cluster_id: ClusterId,
}

/// The input of DeleteCluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteClusterInput {
    /// The cluster to delete.
    pub cluster_id: ClusterId,
}

/// A cluster, as responses describe it.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Cluster {
    /// The cluster's backup policy, for which the API defines only one value.
    pub backup_policy: BackupPolicy,
    /// How long the cluster's backups are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_retention_policy: Option<BackupRetentionPolicy>,
    /// The cluster's ID.
    pub cluster_id: ClusterId,
    /// When the cluster was created.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub create_timestamp: Option<Timestamp>,
    /// The cluster's HSMs, including those that are being created or deleted.
    pub hsms: Vec<Hsm>,
    /// The type of the cluster's HSMs.
    pub hsm_type: HsmType,
    /// The deadline for rolling back the last change of the HSM type.
    #[serde(serialize_with = "wire::serialize", skip_serializing_if = "Option::is_none")]
    pub hsm_type_rollback_expiration: Option<Timestamp>,
    /// The initial password of the cluster's first crypto officer (CO). Strongroom never sets this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre_co_password: Option<String>,
    /// The ID of the cluster's security group, `sg-...`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_group: Option<String>,
    /// The backup from which the cluster was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_backup_id: Option<BackupId>,
    /// The cluster's current state.
    pub state: ClusterState,
    /// An explanation of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_message: Option<String>,
    /// The cluster's subnet in each availability zone.
    pub subnet_mapping: BTreeMap<String, SubnetId>,
    /// The VPC that contains the cluster's subnets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vpc_id: Option<String>,
    /// The IP versions of the HSMs' addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_type: Option<NetworkType>,
    /// The cluster's CSR and certificates. Which of them are present depends on the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Certificates>,
    /// The cluster's tags, sorted by key.
    pub tag_list: Vec<Tag>,
    /// Whether the cluster is in FIPS mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<ClusterMode>,
}

/// The certificates of a cluster, as PEM (AWS CloudHSM API Reference, "Certificates":
/// <https://docs.aws.amazon.com/cloudhsm/latest/APIReference/API_Certificates.html>).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Certificates {
    /// The CSR for the cluster's certificate, which the customer signs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_csr: Option<String>,
    /// The certificate for the cluster's key, issued by the hardware of the first HSM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_certificate: Option<String>,
    /// The provider's certificate for the hardware's key. In Strongroom, an emulated root stands in for AWS
    /// as the issuer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aws_hardware_certificate: Option<String>,
    /// The manufacturer's certificate for the hardware's key. In Strongroom, an emulated root issues it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manufacturer_hardware_certificate: Option<String>,
    /// The cluster's certificate, which the customer has signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_certificate: Option<String>,
}

/// The retention period of backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BackupRetentionPolicy {
    /// The unit of `value`, which is always days.
    pub r#type: BackupRetentionType,
    /// The number of days.
    pub value: RetentionDays,
}

/// A retention period from 7 to 379 days. The API encodes the number as a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RetentionDays(u16);

impl RetentionDays {
    /// The retention period of a cluster that is created without a retention policy.
    pub const DEFAULT: Self = Self(90);

    /// Returns the number of days.
    pub const fn days(self) -> u16 {
        self.0
    }
}

impl TryFrom<String> for RetentionDays {
    type Error = RetentionDaysError;

    fn try_from(text: String) -> Result<Self, RetentionDaysError> {
        match text.parse() {
            Ok(days @ 7..=379) => Ok(Self(days)),
            _ => Err(RetentionDaysError(text)),
        }
    }
}

impl From<RetentionDays> for String {
    fn from(days: RetentionDays) -> Self {
        days.0.to_string()
    }
}

/// A string that isn't a number of days in the range of [`RetentionDays`].
#[derive(Debug, PartialEq, Eq)]
pub struct RetentionDaysError(String);

impl fmt::Display for RetentionDaysError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} isn't a retention period: use a number of days from 7 to 379, as a string", self.0)
    }
}

impl std::error::Error for RetentionDaysError {}
