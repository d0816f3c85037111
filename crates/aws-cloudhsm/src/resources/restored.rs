//! Brings the records of HSMs in line with the nodes, after a restore has left them at different times.

use strongroom_aws::Exception;

use super::ResourceManager;
use super::data_plane::PlacedNode;
use super::random_ids::{hex_id, id};
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Entry, save};
use crate::shapes::{AvailabilityZone, ClusterState, HsmState};

impl ResourceManager {
    /// Forgets the HSMs whose nodes don't exist, and gives each other node an HSM. A cluster that is missing
    /// keeps its HSMs, unless it's among `closed`.
    pub(super) fn match_nodes(&self, closed: &[String]) -> Result<(), Exception> {
        let _reconciling = self.reconciling.lock();
        self.change(|resources, _| {
            let mut changed = Vec::new();
            for (name, record) in &resources.clusters {
                let nodes = self.plane.nodes(name).or_else(|| closed.contains(name).then(Vec::new));
                let is_deleted =
                    matches!(record.state, ClusterState::DeleteInProgress | ClusterState::Deleted);
                let Some(nodes) = nodes.filter(|_| !is_deleted) else { continue };
                let matched = self.with_nodes(record.clone(), &nodes)?;
                if matched != *record {
                    tracing::info!("cluster {name} has {} HSMs after the restore", matched.hsms.len());
                    changed.push(Entry::Cluster(Box::new(matched)));
                }
            }
            save(resources, changed)
        })
    }

    fn with_nodes(
        &self,
        mut record: ClusterRecord,
        nodes: &[PlacedNode],
    ) -> Result<ClusterRecord, Exception> {
        record.hsms.retain(|hsm| hsm.node.is_none_or(|own| nodes.iter().any(|placed| placed.node == own)));
        for placed in nodes {
            let machine = self.own_machine().filter(|_| placed.is_here);
            if let Some(hsm) = record.hsms.iter_mut().find(|hsm| hsm.node == Some(placed.node)) {
                hsm.address = Some(placed.address);
                hsm.machine = machine.or(hsm.machine.take());
                continue;
            }
            let hsms_in =
                |zone: &AvailabilityZone| record.hsms.iter().filter(|hsm| hsm.zone == *zone).count();
            let Some((zone, subnet)) = record.subnets.iter().min_by_key(|(zone, _)| hsms_in(zone)) else {
                break;
            };
            record.hsms.push(HsmRecord {
                id: id("hsm")?,
                zone: zone.clone(),
                subnet: subnet.clone(),
                eni: hex_id("eni")?,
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
