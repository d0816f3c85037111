//! Maintains the inventory, which lists everything that the installation must have, and finds listed parts
//! that are lost. This file handles clusters and API records; the submodules handle files and store
//! revisions.

pub(crate) mod listed_files;
pub(super) mod local_stores;

use strongroom_daemon_home::{AwsApi, InventoryFile, ListedCluster, ListedFile};

use crate::cluster::ClusterService;
use crate::manager::ClusterManager;
use crate::manager::startup::opening::OpenError;
use crate::manager::unavailable::UnavailableError;

impl ClusterManager {
    pub(crate) fn inventory(&self) -> &InventoryFile {
        self.backups.inventory()
    }

    /// Adds a cluster to the inventory, or updates its entry.
    pub(super) fn add_cluster_to_inventory(&self, service: &ClusterService) {
        let ListedCluster { serial, nodes, is_shared, .. } = service.listing();
        self.inventory().change(|inventory| {
            let listed = inventory.clusters.entry(service.cluster().name().to_owned()).or_default();

            // The entry may describe an earlier cluster with this name, or the cluster's previous store.
            if listed.serial != serial {
                *listed = ListedCluster { serial, ..ListedCluster::default() };
            }
            if listed.is_shared != is_shared {
                listed.revision = 0;
            }

            listed.nodes = nodes;
            listed.is_shared = is_shared;
            listed.is_lost = false;
        });
    }

    /// Updates the parts of the inventory that change often, such as the revisions of stores.
    pub(crate) fn update_inventory(&self) {
        // If the home directory was deleted, the path may belong to another daemon's home directory by now.
        if !self.has_home() {
            return;
        }

        self.local_stores.record_revisions();
        self.backups.record_newest_backup();
        self.add_files_to_inventory(&ListedFile::OF_USERS);
        self.copy_slots_to_inventory();
        self.inventory().repair();
    }

    /// Removes a cluster that was deliberately deleted from the inventory.
    pub(crate) fn remove_cluster_from_inventory(&self, name: &str) {
        self.inventory().change(|inventory| inventory.clusters.remove(name));
    }

    /// Registers each listed cluster that the daemon doesn't have as unavailable. The cluster's name then
    /// stays taken, and `strongroom status` and backups report the loss.
    pub(crate) fn register_lost_clusters(&self) {
        self.clusters.add_unavailable(
            || self.inventory().get().clusters.into_keys().collect(),
            |name| self.lost_cluster_error(name),
        );
    }

    fn lost_cluster_error(&self, name: &str) -> UnavailableError {
        let was_shared = self.inventory().get().clusters.get(name).is_some_and(|listed| listed.is_shared);
        let error = if was_shared && self.stores().is_some() {
            OpenError::LostInEtcd
        } else {
            OpenError::Lost(self.home.cluster(name))
        };
        UnavailableError::cluster(name.to_owned(), &error, &self.backups)
    }

    /// Returns whether the inventory lists the records of an API, although their store and its commit marker
    /// are both gone.
    pub(crate) fn has_lost_records(&self, api: AwsApi) -> bool {
        let store = self.home.records_of(api);
        self.inventory().get().apis.contains(&api)
            && !store.join("db").exists()
            && !store.with_extension("witness").exists()
    }
}
