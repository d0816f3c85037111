//! Records the slots, so that no command has to guess them when it writes a new `client.toml`.
//!
//! The inventory has this machine's order, including the slots of deleted clusters. A cluster's own record
//! says whether the cluster is hidden, and in etcd also which slot it has on all machines.

use std::fs;

use strongroom_cluster::{Cluster, ClusterError};
use strongroom_daemon_control::{Slot, Slots};
use strongroom_daemon_home::{ClientFile, ListedFile};
use strongroom_model::{is_managed_cluster, is_service_cluster};

use super::listed_files::read_intact;
use super::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Copies the slots of `client.toml` into the inventory, unless the file is lost.
    pub(super) fn list_slots(&self) {
        self.inventory().change(|inventory| {
            let content = read_intact(ListedFile::ClientConfig, &self.home.client_config());
            let file = content.and_then(|content| ClientFile::parse(&content).ok());
            if let Some(names) = file.map(|file| file.slots()).filter(|names| !names.is_empty()) {
                inventory.set_slots(names);
                inventory.files.insert(ListedFile::ClientConfig);
            }
        });
    }

    /// Brings both records up to date with `client.toml`, and returns them.
    pub(crate) fn record_slots(&self) -> Slots {
        self.list_slots();
        let inventory = self.inventory().get();

        let mut slots = Slots { order: inventory.slots, ..Slots::default() };
        for service in self.clusters.all() {
            let cluster = service.cluster();
            let name = cluster.name();
            if let Err(error) = self.record_slot(cluster, &slots.order) {
                tracing::warn!("the slot of cluster {name} can't be recorded yet: {error}");
            }

            // A full disk must not reveal a hidden cluster.
            if self.home.legacy_slot_marker(name).exists() {
                slots.clusters.insert(name.to_owned(), Slot::Hidden);
            } else if let Some(slot) =
                cluster.slot().filter(|slot| *slot == Slot::Hidden || cluster.is_shared())
            {
                slots.clusters.insert(name.to_owned(), slot);
            }
        }

        let unrecorded: Vec<_> =
            (inventory.clusters.iter()).filter(|(name, _)| needs_slot(name, &slots)).collect();

        // If the inventory was lost too, clusters that only commands create show that a file existed.
        let from_commands =
            unrecorded.iter().filter(|(name, listed)| !is_managed_cluster(name) && !listed.is_shared);
        let had_file = inventory.files.contains(&ListedFile::ClientConfig) || from_commands.count() > 1;
        slots.is_unknown = had_file && slots.order.is_empty() && unrecorded.len() > 1;
        slots
    }

    /// Puts the clusters into alphabetical order if their slots are unknown, and returns whether they were.
    pub(crate) fn give_up_unknown_slots(&self) -> bool {
        let slots = self.record_slots();
        if !slots.is_unknown {
            return false;
        }

        self.inventory().change(|inventory| {
            inventory.set_slots(
                inventory.clusters.keys().filter(|name| needs_slot(name, &slots)).cloned().collect(),
            );
        });
        true
    }

    /// Hides a cluster from applications, or lets it get a slot again.
    pub(crate) fn set_hidden(&self, name: &str, is_hidden: bool) -> Result<(), ManagerError> {
        let slot = if is_hidden { Some(Slot::Hidden) } else { None };
        Ok(self.clusters.get(name)?.cluster().set_slot(slot)?)
    }

    fn record_slot(&self, cluster: &Cluster, order: &[String]) -> Result<(), ClusterError> {
        let marker = self.home.legacy_slot_marker(cluster.name());
        if marker.exists() {
            cluster.set_slot(Some(Slot::Hidden))?;
            let _ = fs::remove_file(marker);
        }

        let position = order.iter().position(|name| name == cluster.name());
        let Some(position) = position.and_then(|position| u32::try_from(position).ok()) else {
            return Ok(());
        };
        let follows_file = match cluster.slot() {
            None => true,
            Some(Slot::Hidden) => false,
            Some(Slot::At(_)) => !is_slot_shared(cluster),
        };
        if follows_file && cluster.is_shared() {
            cluster.set_slot(Some(Slot::At(position)))?;
        }
        Ok(())
    }
}

/// Returns whether another machine has nodes of a cluster, so that its applications may rely on the recorded
/// slot.
pub(crate) fn is_slot_shared(cluster: &Cluster) -> bool {
    cluster.own_nodes().len() < cluster.members().len()
}

/// Returns whether a cluster is for applications, and its own record says nothing about its slot.
fn needs_slot(name: &str, slots: &Slots) -> bool {
    !is_service_cluster(name) && !slots.clusters.contains_key(name)
}
