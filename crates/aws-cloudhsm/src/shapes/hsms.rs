//! The inputs and outputs of the operations on HSMs.

use serde::{Deserialize, Serialize};

use super::{AvailabilityZone, ClusterId, EniId, HsmId, HsmState, HsmType, IpAddress, SubnetId};

/// The input of CreateHsm.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateHsmInput {
    /// The cluster to which the HSM is added.
    pub cluster_id: ClusterId,
    /// The HSM's availability zone, in which the cluster must have a subnet.
    pub availability_zone: AvailabilityZone,
    /// The HSM's address. By default, a free address is chosen.
    pub ip_address: Option<IpAddress>,
}

/// The input of DeleteHsm. Exactly one of `hsm_id`, `eni_id` and `eni_ip` must select the HSM.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteHsmInput {
    /// The cluster that contains the HSM.
    pub cluster_id: ClusterId,
    /// Selects the HSM by its ID.
    pub hsm_id: Option<HsmId>,
    /// Selects the HSM by the ID of its network interface.
    pub eni_id: Option<EniId>,
    /// Selects the HSM by its address.
    pub eni_ip: Option<IpAddress>,
}

/// An HSM, as responses describe it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Hsm {
    /// The availability zone that contains the HSM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability_zone: Option<AvailabilityZone>,
    /// The cluster that contains the HSM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<ClusterId>,
    /// The subnet that contains the HSM's network interface.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subnet_id: Option<SubnetId>,
    /// The ID of the HSM's elastic network interface (ENI).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eni_id: Option<EniId>,
    /// The IPv4 address at which clients reach the HSM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eni_ip: Option<String>,
    /// The HSM's IPv6 address. Strongroom never sets this member.
    #[serde(rename = "EniIpV6", skip_serializing_if = "Option::is_none")]
    pub eni_ip_v6: Option<String>,
    /// The HSM's ID.
    pub hsm_id: HsmId,
    /// The HSM's type, which is the same throughout a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_type: Option<HsmType>,
    /// The HSM's current state.
    pub state: HsmState,
    /// An explanation of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_message: Option<String>,
}
