//! Assigns subnets to a VPC and to availability zones. There is no real network, so the result depends on the
//! names only.

use std::collections::BTreeMap;

use strongroom_aws::Exception;

use super::random_ids::hex_id_of;
use super::records::Owner;
use super::stored::Resources;
use crate::errors;
use crate::shapes::{AvailabilityZone, ClusterState, SubnetId};

/// Returns the VPC of all subnets of an account in a region.
pub(super) fn vpc(owner: &Owner) -> String {
    hex_id_of("vpc", &format!("{} {}", owner.account, owner.region))
}

/// Returns the subnet in each zone. A subnet that another cluster of the account uses keeps its zone. The
/// others get the first free zones in the order of the request.
pub(super) fn zones(
    resources: &Resources,
    owner: &Owner,
    subnets: &[SubnetId],
) -> Result<BTreeMap<AvailabilityZone, SubnetId>, Exception> {
    let mut zones = BTreeMap::new();
    for subnet in subnets {
        let Some(zone) = known_zone(resources, owner, subnet) else { continue };
        if let Some(other) = zones.insert(zone.clone(), subnet.clone())
            && other != *subnet
        {
            return Err(errors::invalid(format!(
                "{other} and {subnet} are both in {zone}: give one subnet for each availability zone"
            )));
        }
    }
    for subnet in subnets {
        if zones.values().any(|known| known == subnet) {
            continue;
        }
        let free = all_zones(owner).find(|zone| !zones.contains_key(zone)).ok_or_else(|| {
            errors::invalid(format!(
                "{} has no availability zone left for {subnet}: give fewer subnets",
                owner.region
            ))
        })?;
        zones.insert(free, subnet.clone());
    }
    Ok(zones)
}

fn known_zone(resources: &Resources, owner: &Owner, subnet: &SubnetId) -> Option<AvailabilityZone> {
    let own = resources
        .clusters
        .values()
        .filter(|cluster| cluster.owner == *owner && cluster.state != ClusterState::Deleted);
    own.flat_map(|cluster| &cluster.subnets).find(|(_, known)| *known == subnet).map(|(zone, _)| zone.clone())
}

fn all_zones(owner: &Owner) -> impl Iterator<Item = AvailabilityZone> {
    ('a'..='z').filter_map(|letter| format!("{}{letter}", owner.region).parse().ok())
}
