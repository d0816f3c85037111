//! The stored records of clusters and HSMs, and the metadata that the API adds to backups.
//!
//! The stored JSON is derived from these types, so a field must never be renamed. A new field must be an
//! `Option`, or have `#[serde(default)]`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use strongroom_aws::{AccountId, Caller};
use strongroom_model::{self as model, CloudHsmOptions, NodeId, Quirk, Quirks};

use crate::shapes::{
    AvailabilityZone, BackupId, ClusterId, ClusterMode, ClusterState, EniId, HsmId, HsmState, HsmType,
    NetworkType, Region, ResourcePolicy, RetentionDays, SubnetId, Tag, TagKey, TagValue, Timestamp,
};

/// Tags, by key.
pub(super) type Tags = BTreeMap<TagKey, TagValue>;

/// The account and the region to which a resource belongs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owner {
    pub(super) account: AccountId,
    pub(super) region: Region,
}

/// The HSM type and the mode of a cluster, as the API names them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Kind {
    pub(super) hsm: HsmType,
    pub(super) mode: ClusterMode,
}

/// The stored state of a cluster. A deleted cluster keeps its record for as long as it has backups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ClusterRecord {
    pub(super) owner: Owner,
    pub(super) id: ClusterId,
    pub(super) created: Timestamp,
    pub(super) kind: Kind,
    pub(super) network: NetworkType,
    pub(super) retention: RetentionDays,
    pub(super) subnets: BTreeMap<AvailabilityZone, SubnetId>,
    pub(super) vpc: String,
    pub(super) security_group: String,
    pub(super) source_backup: Option<BackupId>,
    pub(super) state: ClusterState,
    /// When the current state ends, if the state is transitional. For a deleted cluster, when it can no
    /// longer be listed by its ID.
    pub(super) until: Option<Timestamp>,
    pub(super) hsms: Vec<HsmRecord>,
    pub(super) tags: Tags,
    /// The cluster certificate that the customer signed, as PEM. The record keeps a copy, because a cluster
    /// without HSMs has no node that could return the certificate.
    pub(super) certificate: Option<String>,
    /// The HSM type to which the cluster is changing.
    pub(super) target: Option<HsmType>,
    /// The HSM type to which the cluster can roll back, and the deadline for that rollback.
    pub(super) rollback: Option<(HsmType, Timestamp)>,
    /// The names of the quirks (optional imitations of CloudHSM's peculiarities) that were on when the
    /// cluster was created. Older records don't have this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) quirks: Option<Vec<String>>,
}

/// The stored state of an HSM.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct HsmRecord {
    pub(super) id: HsmId,
    pub(super) zone: AvailabilityZone,
    pub(super) subnet: SubnetId,
    /// The ID of the HSM's elastic network interface.
    pub(super) eni: EniId,
    /// The node's address. Until the node exists, this is the address that was reserved for it.
    pub(super) address: Option<Ipv4Addr>,
    /// The node (the emulated device) that implements the HSM. In `CREATE_IN_PROGRESS`, `None` means that the
    /// node is yet to be created. In `DELETE_IN_PROGRESS`, it means that the node has been removed.
    pub(super) node: Option<NodeId>,
    pub(super) state: HsmState,
    /// The earliest time at which the current state ends, if the state is transitional.
    pub(super) until: Option<Timestamp>,
    /// Why the last attempt to create or remove the node failed.
    pub(super) message: Option<String>,
    /// The machine that creates and removes the node, if several machines share the records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) machine: Option<String>,
}

/// What the API stores for a backup. Everything else about the backup comes from the data plane.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct BackupMetadata {
    pub(super) tags: Tags,
    pub(super) policy: Option<ResourcePolicy>,
}

impl From<&Caller> for Owner {
    fn from(caller: &Caller) -> Self {
        Self { account: caller.account.clone(), region: caller.region.clone() }
    }
}

impl Owner {
    /// Returns the ARN of one of this owner's backups.
    pub(super) fn backup_arn(&self, id: &str) -> String {
        // The API's model allows only these two partitions in an ARN, so `Region::partition` doesn't apply.
        let partition = if self.region.as_str().contains("-gov-") { "aws-us-gov" } else { "aws" };
        format!("arn:{partition}:cloudhsm:{}:{}:backup/{id}", self.region, self.account)
    }
}

impl From<CloudHsmOptions> for Kind {
    fn from(options: CloudHsmOptions) -> Self {
        Self {
            hsm: match options.hsm {
                model::HsmType::Hsm1 => HsmType::Hsm1Medium,
                model::HsmType::Hsm2m => HsmType::Hsm2mMedium,
            },
            mode: match options.mode {
                model::Mode::Fips => ClusterMode::Fips,
                model::Mode::NonFips => ClusterMode::NonFips,
            },
        }
    }
}

impl Kind {
    /// Returns the data plane's options for a cluster of this kind, with the default quirks.
    pub(super) fn options(self) -> CloudHsmOptions {
        let hsm = match self.hsm {
            HsmType::Hsm1Medium => model::HsmType::Hsm1,
            HsmType::Hsm2mMedium => model::HsmType::Hsm2m,
        };
        let mode = match self.mode {
            ClusterMode::Fips => model::Mode::Fips,
            ClusterMode::NonFips => model::Mode::NonFips,
        };
        CloudHsmOptions::of(hsm, mode)
    }
}

impl ClusterRecord {
    /// Returns the options for creating the cluster's first node, if that node isn't restored from a backup.
    pub(super) fn initial_options(&self) -> CloudHsmOptions {
        let mut options = self.kind.options();
        if let Some(names) = &self.quirks {
            options.quirks = Quirks::from_words(names.iter().map(String::as_str));
        }
        options
    }

    pub(super) fn has_quirk(&self, quirk: Quirk) -> bool {
        self.quirks.iter().flatten().any(|name| name == quirk.word())
    }

    pub(super) fn hsm_mut(&mut self, id: &HsmId) -> Option<&mut HsmRecord> {
        self.hsms.iter_mut().find(|hsm| hsm.id == *id)
    }

    pub(super) fn has_active_hsm(&self) -> bool {
        self.hsms.iter().any(|hsm| hsm.state == HsmState::Active)
    }

    /// Returns whether the cluster is in a state that ends by itself, such as `CREATE_IN_PROGRESS`.
    pub(super) fn is_in_transition(&self) -> bool {
        self.until.is_some()
    }

    pub(super) fn is_deleted_or_deleting(&self) -> bool {
        matches!(self.state, ClusterState::DeleteInProgress | ClusterState::Deleted)
    }

    pub(super) fn can_roll_back_to(&self, hsm_type: HsmType) -> bool {
        self.rollback.is_some_and(|(previous, _)| previous == hsm_type)
    }

    /// Returns the `StateMessage` for the cluster's state, if that state has a message.
    pub(super) fn state_message(&self) -> Option<&'static str> {
        Some(match self.state {
            ClusterState::InitializeInProgress => {
                "Cluster is initializing. State will change to INITIALIZED upon completion."
            }
            ClusterState::DeleteInProgress => "The cluster is being deleted.",
            ClusterState::Deleted => "The cluster has been deleted.",
            ClusterState::ModifyInProgress => "The cluster's HSMs are being changed to another type.",
            ClusterState::RollbackInProgress => {
                "The cluster's HSMs are being changed back to their former type."
            }
            _ => return None,
        })
    }
}

/// Converts stored tags to the list that responses contain.
pub(super) fn tag_list(tags: &Tags) -> Vec<Tag> {
    tags.iter().map(|(key, value)| Tag { key: key.clone(), value: value.clone() }).collect()
}
