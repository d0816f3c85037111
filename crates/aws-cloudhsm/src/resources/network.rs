//! Assigns a cluster's subnets to a VPC and to availability zones. There is no real network, so the
//! assignment is derived from the IDs alone.

use std::collections::BTreeMap;

use strongroom_aws::Exception;

use super::random_ids::derived_hex_id;
use super::records::Owner;
use super::stored::Resources;
use crate::errors;
use crate::shapes::{AvailabilityZone, SubnetId};

/// Returns the ID of the single VPC that contains all subnets of an account in a region.
pub(super) fn vpc_id(owner: &Owner) -> String {
    derived_hex_id("vpc", &format!("{} {}", owner.account, owner.region))
}

/// Assigns each subnet to an availability zone. A subnet that another cluster of the account uses keeps its
/// zone. The remaining subnets get the first free zones, in the order of the request.
pub(super) fn assign_zones(
    resources: &Resources,
    owner: &Owner,
    subnets: &[SubnetId],
) -> Result<BTreeMap<AvailabilityZone, SubnetId>, Exception> {
    // Place the subnets that already have a zone first, so that no new subnet takes their zone.
    let mut zones = BTreeMap::new();
    for subnet in subnets {
        let Some(zone) = existing_zone(resources, owner, subnet) else { continue };
        if let Some(earlier) = zones.insert(zone.clone(), subnet.clone())
            && earlier != *subnet
        {
            return Err(errors::invalid(format!(
                "{earlier} and {subnet} are both in {zone}: give one subnet for each availability zone"
            )));
        }
    }

    for subnet in subnets {
        if zones.values().any(|assigned| assigned == subnet) {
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

/// Returns the zone that a subnet has in one of the owner's existing clusters.
fn existing_zone(resources: &Resources, owner: &Owner, subnet: &SubnetId) -> Option<AvailabilityZone> {
    resources
        .live_clusters(owner)
        .flat_map(|cluster| &cluster.subnets)
        .find(|(_, assigned)| *assigned == subnet)
        .map(|(zone, _)| zone.clone())
}

fn all_zones(owner: &Owner) -> impl Iterator<Item = AvailabilityZone> {
    ('a'..='z').filter_map(|letter| format!("{}{letter}", owner.region).parse().ok())
}
