//! Makes the HSM records match the nodes (the emulated devices) that exist. The two can disagree after a
//! restore from backups, which may leave the records and the clusters at different points in time.

use strongroom_aws::Exception;

use super::ResourceManager;
use super::data_plane::PlacedNode;
use super::random_ids::{random_hex_id, random_id};
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Entry, save};
use crate::shapes::{AvailabilityZone, HsmState, SubnetId};

impl ResourceManager {
    /// Removes the HSMs whose nodes don't exist, and adds an HSM for each node that has none.
    ///
    /// `closed` lists the clusters that have lost their last HSM since the records were backed up. Any other
    /// cluster that is missing from the data plane keeps its HSMs.
    pub(super) fn sync_hsms_with_nodes(&self, closed: &[String]) -> Result<(), Exception> {
        let _reconciling = self.reconciling.lock();

        self.update_records(|resources, _| {
            let mut changed = Vec::new();
            for (name, record) in &resources.clusters {
                if record.is_deleted_or_deleting() {
                    continue;
                }
                let nodes = match self.plane.nodes(name) {
                    Some(nodes) => nodes,
                    None if closed.contains(name) => Vec::new(),
                    None => continue,
                };

                let synced = self.synced_record(record.clone(), &nodes)?;
                if synced != *record {
                    tracing::info!("cluster {name} has {} HSMs after the restore", synced.hsms.len());
                    changed.push(Entry::Cluster(Box::new(synced)));
                }
            }
            save(resources, changed)
        })
    }

    /// Returns a cluster's record with one HSM for each of `nodes`. HSMs that don't have a node yet are kept.
    fn synced_record(
        &self,
        mut record: ClusterRecord,
        nodes: &[PlacedNode],
    ) -> Result<ClusterRecord, Exception> {
        record.hsms.retain(|hsm| hsm.node.is_none_or(|node| nodes.iter().any(|placed| placed.node == node)));

        for placed in nodes {
            // The data plane doesn't report which other machine runs a remote node, so an existing HSM keeps
            // its recorded machine in that case.
            let machine = if placed.is_local { self.own_machine() } else { None };
            if let Some(hsm) = record.hsms.iter_mut().find(|hsm| hsm.node == Some(placed.node)) {
                hsm.address = Some(placed.address);
                hsm.machine = machine.or(hsm.machine.take());
                continue;
            }

            let Some((zone, subnet)) = least_used_zone(&record) else { break };
            record.hsms.push(HsmRecord {
                id: random_id("hsm")?,
                zone: zone.clone(),
                subnet: subnet.clone(),
                eni: random_hex_id("eni")?,
                address: Some(placed.address),
                node: Some(placed.node),
                state: HsmState::Active,
                until: None,
                message: None,
                machine,
            });
        }
        Ok(record)
    }
}

/// Returns the availability zone in which a cluster has the fewest HSMs, and the cluster's subnet in that
/// zone.
fn least_used_zone(record: &ClusterRecord) -> Option<(&AvailabilityZone, &SubnetId)> {
    record.subnets.iter().min_by_key(|(zone, _)| record.hsms.iter().filter(|hsm| hsm.zone == **zone).count())
}
