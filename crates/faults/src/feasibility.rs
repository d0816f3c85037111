//! Checks a parsed plan against the cluster into which it's about to be loaded.

use std::time::Duration;

use strongroom_model::NodeId;

use crate::plan::{Event, Fault, Nodes, Plan};
use crate::reach::{Neighbors, SideEffect};
use crate::source::InvalidPlan;

/// The resources of a cluster that a plan's faults can refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterResources {
    /// The cluster's name, for error messages.
    pub cluster: String,
    /// The cluster's nodes, including stopped nodes.
    pub nodes: Vec<NodeId>,
    /// Whether the cluster has at least one backup.
    pub has_backup: bool,
    /// Whether the cluster stores its changes on the daemon's disk, as opposed to etcd.
    pub uses_disk: bool,
}

impl Plan {
    /// Checks that the cluster has the resources that the faults need.
    ///
    /// A plan may refer to keys, users and backups that are created later. Nodes must already exist, because
    /// the number of a future node can't be known in advance.
    ///
    /// # Errors
    ///
    /// Returns the first fault that is impossible in this cluster, with its position in the plan.
    pub fn check(&self, resources: &ClusterResources) -> Result<(), InvalidPlan> {
        for fault in &self.faults {
            fault.check(resources)?;
        }
        Ok(())
    }

    /// Checks that no fault affects anything outside its cluster. A plan from a remote client must pass this
    /// check, because such a client is authorized for one cluster only.
    ///
    /// # Errors
    ///
    /// Returns the first fault that affects one of the `neighbors` (the daemon's other clusters and its AWS
    /// APIs), with its position in the plan.
    pub fn check_confined(&self, neighbors: Neighbors) -> Result<(), InvalidPlan> {
        for fault in &self.faults {
            if let Some(SideEffect { member, reason }) = fault.spreads_to(neighbors) {
                let message = format!(
                    "remote faults must stay in their cluster, but {reason}: load the plan as the daemon's \
                     user, or add --daemon-wide-faults to `strongroom up --remote-faults`"
                );
                return Err(fault.error(member, message));
            }
        }
        Ok(())
    }
}

impl Fault {
    fn check(&self, resources: &ClusterResources) -> Result<(), InvalidPlan> {
        if let Some(node) = self.when.node {
            self.check_node("node", node, resources)?;
        }

        let Some((event, _)) = self.event() else { return Ok(()) };
        let cluster = &resources.cluster;
        match event {
            Event::Stop(nodes) => self.check_nodes("stop", nodes, resources),
            Event::Disconnect(nodes) => self.check_nodes("disconnect", nodes, resources),
            // A missing backup is an error only if the event starts at once. By a later start, a backup may
            // exist.
            Event::DamageBackup if !resources.has_backup && self.starts_immediately() => {
                let message = format!(
                    "cluster {cluster} has no backup: run `strongroom backup create` before you load the \
                     plan, or add `from`"
                );
                Err(self.error("damage", message))
            }
            Event::FullDisk if !resources.uses_disk => {
                let message = format!(
                    "cluster {cluster} stores its changes in etcd, not on this daemon's disk: remove the \
                     fault"
                );
                Err(self.error("full", message))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the fault's event starts as soon as the plan is loaded.
    fn starts_immediately(&self) -> bool {
        self.when.is_time_only() && self.when.from.is_none_or(|from| from == Duration::ZERO)
    }

    fn check_nodes(
        &self,
        member: &str,
        nodes: &Nodes,
        resources: &ClusterResources,
    ) -> Result<(), InvalidPlan> {
        if let Nodes::Listed(nodes) = nodes {
            for node in nodes {
                self.check_node(member, *node, resources)?;
            }
        }
        Ok(())
    }

    fn check_node(
        &self,
        member: &str,
        node: NodeId,
        resources: &ClusterResources,
    ) -> Result<(), InvalidPlan> {
        let ClusterResources { cluster, nodes, .. } = resources;
        if nodes.contains(&node) {
            return Ok(());
        }

        let message = if nodes.is_empty() {
            format!("cluster {cluster} has no nodes yet: add one before you load the plan")
        } else {
            let numbers: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
            format!("cluster {cluster} has no node {}; its nodes are {}", node.0, numbers.join(", "))
        };
        Err(self.error(member, message))
    }

    /// Returns an error that points to the value of one of the fault's members (TOML keys).
    fn error(&self, member: &str, message: String) -> InvalidPlan {
        let place = self.places.iter().find(|(name, _)| name == member).map(|(_, place)| *place);
        InvalidPlan { place: place.unwrap_or_default(), message }
    }
}
