//! Maintains the inventory, which lists all clusters, API records and files that the installation must have.
//! Anything that is listed but can't be found is *lost*, and is reported instead of being created again.
//!
//! This file handles clusters and API records. The submodules handle files and store revisions.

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
        let ListedCluster { serial, nodes, is_shared, .. } = service.inventory_entry();
        self.inventory().change(|inventory| {
            let listed = inventory.clusters.entry(service.cluster().name().to_owned()).or_default();

            // Reset an entry that describes an earlier cluster with this name. If the cluster has moved to or
            // from etcd, reset only the revision, which belongs to the previous store.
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

    /// Updates the inventory's entries that change often, such as the revisions of stores.
    pub(crate) fn update_inventory(&self) {
        // Write nothing if the data directory was deleted, because its path may belong to another daemon's
        // data directory by now.
        if !self.has_home() {
            return;
        }

        self.local_stores.record_revisions();
        self.backups.record_newest_backup();
        self.add_files_to_inventory(&ListedFile::USER_MANAGED);
        self.copy_slots_to_inventory();
        self.inventory().repair();
    }

    /// Removes a cluster from the inventory, so that its deletion doesn't count as a loss.
    pub(crate) fn remove_cluster_from_inventory(&self, name: &str) {
        self.inventory().change(|inventory| inventory.clusters.remove(name));
    }

    /// Registers each listed cluster that wasn't found as unavailable. The cluster's name then remains taken,
    /// and `strongroom status` and backups report the loss.
    pub(crate) fn register_lost_clusters(&self) {
        self.clusters.add_unavailable(
            || self.inventory().get().clusters.into_keys().collect(),
            |name| self.lost_cluster_error(name),
        );
    }

    fn lost_cluster_error(&self, name: &str) -> UnavailableError {
        let was_shared = self.inventory().get().clusters.get(name).is_some_and(|listed| listed.is_shared);
        let error = if was_shared && self.uses_etcd() {
            OpenError::LostInEtcd
        } else {
            OpenError::Lost(self.home.cluster(name))
        };
        UnavailableError::cluster(name.to_owned(), &error, &self.backups)
    }

    /// Returns whether the inventory lists the records of an API, although both their store and its commit
    /// marker (the `.witness` file) are gone.
    pub(crate) fn has_lost_records(&self, api: AwsApi) -> bool {
        let store = self.home.records_of(api);
        self.inventory().get().apis.contains(&api)
            && !store.join("db").exists()
            && !store.with_extension("witness").exists()
    }
}
