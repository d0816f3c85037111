//! Checks that a plan's faults can happen to a cluster.

use std::time::Duration;

use strongroom_model::NodeId;

use crate::plan::{Event, Fault, Nodes, Plan};
use crate::reach::Neighbors;
use crate::source::InvalidPlan;

/// What a cluster has that a plan can name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The cluster's name.
    pub cluster: String,
    /// Its nodes, also those that are stopped.
    pub nodes: Vec<NodeId>,
    /// Whether it has a backup.
    pub has_backup: bool,
    /// Whether its changes are on the daemon's disk.
    pub uses_disk: bool,
}

impl Plan {
    /// Checks that the cluster has what the faults need. Keys, users and later backups may still come, but a node that is added
    /// gets a number that nobody knows before.
    ///
    /// # Errors
    ///
    /// The first fault that can't happen, with its place.
    pub fn check(&self, inventory: &Inventory) -> Result<(), InvalidPlan> {
        self.faults.iter().try_for_each(|fault| fault.check(inventory))
    }

    /// Checks that no fault affects a neighbor of the cluster, as a remote client's plan must not.
    ///
    /// # Errors
    ///
    /// The first fault that does, with its place.
    pub fn check_confined(&self, neighbors: Neighbors) -> Result<(), InvalidPlan> {
        for fault in &self.faults {
            if let Some((member, how)) = fault.spreads_to(neighbors) {
                let message = format!(
                    "remote faults must stay in their cluster, but {how}: load the plan as the daemon's user, or add \
                     --daemon-wide-faults to `strongroom up --remote-faults`"
                );
                return Err(fault.problem(member, message));
            }
        }
        Ok(())
    }
}

impl Fault {
    fn check(&self, inventory: &Inventory) -> Result<(), InvalidPlan> {
        if let Some(node) = self.when.node {
            self.check_node("node", node, inventory)?;
        }
        match self.event().map(|(event, _)| event) {
            Some(Event::Stop(nodes)) => self.check_nodes("stop", nodes, inventory),
            Some(Event::Disconnect(nodes)) => self.check_nodes("disconnect", nodes, inventory),
            Some(Event::DamageBackup) if !inventory.has_backup && self.is_due_at_once() => {
                let message = format!(
                    "cluster {} has no backup: run `strongroom backup create` before you load the plan, or add `from`",
                    inventory.cluster
                );
                Err(self.problem("damage", message))
            }
            Some(Event::FullDisk) if !inventory.uses_disk => {
                let message = format!(
                    "cluster {} has its changes in etcd, not on the disk of this daemon: leave the fault out",
                    inventory.cluster
                );
                Err(self.problem("full", message))
            }
            _ => Ok(()),
        }
    }

    fn is_due_at_once(&self) -> bool {
        self.when.is_timed() && self.when.from.is_none_or(|from| from == Duration::ZERO)
    }

    fn check_nodes(&self, member: &str, nodes: &Nodes, inventory: &Inventory) -> Result<(), InvalidPlan> {
        match nodes {
            Nodes::All => Ok(()),
            Nodes::Listed(nodes) => {
                nodes.iter().try_for_each(|node| self.check_node(member, *node, inventory))
            }
        }
    }

    fn check_node(&self, member: &str, node: NodeId, inventory: &Inventory) -> Result<(), InvalidPlan> {
        let Inventory { cluster, nodes, .. } = inventory;
        if nodes.contains(&node) {
            return Ok(());
        }
        let message = match nodes.as_slice() {
            [] => format!("cluster {cluster} has no nodes yet: add one before you load the plan"),
            nodes => {
                let nodes: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
                format!("cluster {cluster} has no node {}; its nodes are {}", node.0, nodes.join(", "))
            }
        };
        Err(self.problem(member, message))
    }

    fn problem(&self, member: &str, message: String) -> InvalidPlan {
        let place = self.places.iter().find(|(name, _)| name == member).map(|(_, place)| *place);
        InvalidPlan { place: place.unwrap_or_default(), message }
    }
}
