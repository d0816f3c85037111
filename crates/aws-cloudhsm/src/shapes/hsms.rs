//! The operations on HSMs.

use serde::{Deserialize, Serialize};

use super::{AvailabilityZone, ClusterId, EniId, HsmId, HsmState, HsmType, IpAddress, SubnetId};

/// The input of CreateHsm.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateHsmInput {
    /// The id of its cluster.
    pub cluster_id: ClusterId,
    /// Its availability zone.
    pub availability_zone: AvailabilityZone,
    /// The requested address.
    pub ip_address: Option<IpAddress>,
}

/// The input of DeleteHsm. It must have exactly one of the three last members.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteHsmInput {
    /// The id of its cluster.
    pub cluster_id: ClusterId,
    /// The id of the HSM.
    pub hsm_id: Option<HsmId>,
    /// The id of its network interface.
    pub eni_id: Option<EniId>,
    /// Its address.
    pub eni_ip: Option<IpAddress>,
}

/// An HSM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Hsm {
    /// Its availability zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability_zone: Option<AvailabilityZone>,
    /// The id of its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<ClusterId>,
    /// The id of its subnet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subnet_id: Option<SubnetId>,
    /// The id of its network interface.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eni_id: Option<EniId>,
    /// Its address for clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eni_ip: Option<String>,
    /// Its IPv6 address.
    #[serde(rename = "EniIpV6", skip_serializing_if = "Option::is_none")]
    pub eni_ip_v6: Option<String>,
    /// Its id.
    pub hsm_id: HsmId,
    /// Its type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsm_type: Option<HsmType>,
    /// Its state.
    pub state: HsmState,
    /// An explanation of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_message: Option<String>,
}
