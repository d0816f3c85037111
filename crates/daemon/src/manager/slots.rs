//! Records the PKCS#11 slots of clusters. A cluster's slot is its position in `client.toml`. With this
//! record, no command has to guess the slots when it writes a new `client.toml`.
//!
//! The inventory (`inventory.json`) stores this machine's order of slots, including the slots of deleted
//! clusters. With etcd, a shared [`Layout`] stores the slots of all machines. Whether a cluster is hidden,
//! and so has no slot, is stored in the cluster itself.

use std::collections::BTreeMap;
use std::fs;

use strongroom_cluster::Cluster;
use strongroom_daemon_control::{Slot, Slots};
use strongroom_daemon_home::{ClientFile, ListedFile};
use strongroom_daemon_machines::{Layout, MachineLayout, SharedStores};
use strongroom_model::{is_managed_cluster, is_service_cluster};
use strongroom_os::process::host_name;

use crate::manager::inventory::listed_files::read_intact;
use crate::manager::{ClusterManager, ManagerError};

/// Whether an update of the slots assigns slots in etcd to new clusters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SlotUpdate {
    RecordOnly,
    /// For a command that is about to write `client.toml`.
    Allocate,
}

impl ClusterManager {
    /// Copies the slots of `client.toml` into the inventory, unless the file is lost.
    pub(super) fn copy_slots_to_inventory(&self) {
        self.inventory().change(|inventory| {
            let Some(content) = read_intact(ListedFile::ClientConfig, &self.home.client_config()) else {
                return;
            };
            let Ok(file) = ClientFile::parse(&content) else { return };

            let names = file.slots();
            if !names.is_empty() {
                inventory.set_slots(names);
                inventory.files.insert(ListedFile::ClientConfig);
            }
        });
    }

    /// Updates the recorded slots from `client.toml`, and returns them.
    pub(crate) fn record_slots(&self, update: SlotUpdate) -> Slots {
        self.copy_slots_to_inventory();
        let inventory = self.inventory().get();
        let mut slots = Slots { order: inventory.slots, ..Slots::default() };

        let mut visible = Vec::new();
        for service in self.clusters.all() {
            let name = service.cluster().name().to_owned();
            if self.migrate_and_read_hidden(service.cluster()) {
                slots.clusters.insert(name, Slot::Hidden);
            } else {
                visible.push(name);
            }
        }

        let stores = self.stores();
        if let Some(stores) = &stores {
            add_shared_slots(&mut slots, &self.share_layout(stores, &[]), &visible);
        }

        // The clusters' PKCS#11 slots are unknown if a `client.toml` has existed, the order of its clusters
        // is lost, and several clusters need a slot. The inventory normally shows that the file has existed,
        // but may have lost that entry too. As a second sign, look for several clusters that only a local
        // `strongroom` command can have created.
        let unrecorded: Vec<_> =
            inventory.clusters.iter().filter(|(name, _)| needs_slot(name, &slots)).collect();
        let created_by_commands =
            unrecorded.iter().filter(|(name, listed)| !is_managed_cluster(name) && !listed.is_shared);
        let had_file = inventory.files.contains(&ListedFile::ClientConfig) || created_by_commands.count() > 1;
        slots.is_unknown = had_file && slots.order.is_empty() && unrecorded.len() > 1;

        if let Some(stores) = stores
            && update == SlotUpdate::Allocate
            && !slots.is_unknown
        {
            visible.retain(|name| needs_slot(name, &slots));
            add_shared_slots(&mut slots, &self.share_layout(&stores, &visible), &visible);
        }
        slots
    }

    /// Publishes this machine's slots and cluster names in etcd, and assigns the next free slots to
    /// `new_clusters`. Returns the resulting layout, or the last known layout if etcd can't be updated.
    pub(super) fn share_layout(&self, stores: &SharedStores, new_clusters: &[String]) -> Layout {
        let order = self.inventory().get().slots;
        let update = self.layout_update(stores, &order);
        let changed = stores.change_layout(|layout| {
            update(layout);
            for name in new_clusters {
                layout.allocate(name, order.len());
            }
        });

        changed.unwrap_or_else(|error| {
            tracing::debug!("the slots can't be shared yet: {error}");
            stores.layout()
        })
    }

    /// Returns a function that writes this machine's entry into a layout, with the slots in `order`.
    pub(crate) fn layout_update(
        &self,
        stores: &SharedStores,
        order: &[String],
    ) -> impl Fn(&mut Layout) + use<> {
        // A name that starts with `ClientFile::UNUSED` isn't a cluster. It only keeps a slot occupied.
        let slots =
            order.iter().cloned().enumerate().filter(|(_, name)| !name.starts_with(ClientFile::UNUSED));
        let mut clusters = self.inventory().get().clusters;
        clusters.retain(|name, listed| !listed.is_shared && self.has_local_store(name));
        let own = MachineLayout {
            host: host_name(),
            slots: BTreeMap::from_iter(slots),
            local_clusters: clusters.into_keys().collect(),
        };

        let id = stores.daemon();
        let others = self.other_machines(stores);
        move |layout| layout.update(id, own.clone(), &others)
    }

    /// Accepts that the previous slots are lost. If the slots are unknown, assigns them in alphabetical order
    /// and returns true.
    pub(crate) fn give_up_unknown_slots(&self) -> bool {
        let slots = self.record_slots(SlotUpdate::RecordOnly);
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

    /// Hides a cluster from applications, or makes it eligible for a slot again.
    pub(crate) fn set_hidden(&self, name: &str, is_hidden: bool) -> Result<(), ManagerError> {
        Ok(self.clusters.get(name)?.cluster().set_hidden(is_hidden)?)
    }

    /// Returns whether a cluster is hidden. Version 0.5 stored that flag in a marker file, so this method
    /// first migrates any such file into the cluster.
    fn migrate_and_read_hidden(&self, cluster: &Cluster) -> bool {
        let marker = self.home.legacy_slot_marker(cluster.name());
        if !marker.exists() {
            return cluster.is_hidden();
        }

        match cluster.set_hidden(true) {
            // If the marker can't be removed, the next call migrates it again.
            Ok(()) => drop(fs::remove_file(marker)),
            Err(error) => {
                tracing::warn!("cluster {} can't be recorded as hidden yet: {error}", cluster.name())
            }
        }
        true
    }
}

/// Adds the slots that the shared layout assigns to the clusters in `names`, and the next free slot.
fn add_shared_slots(slots: &mut Slots, layout: &Layout, names: &[String]) {
    for name in names {
        if let Some(slot) = layout.slot_of(name) {
            slots.clusters.insert(name.clone(), Slot::At(slot));
        }
    }
    slots.next = layout.next_slot();
}

/// Returns whether a cluster is for applications, and is neither hidden nor in the layout.
fn needs_slot(name: &str, slots: &Slots) -> bool {
    !is_service_cluster(name) && !slots.clusters.contains_key(name)
}
