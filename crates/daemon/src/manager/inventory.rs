//! Lists in the inventory the stores that the daemon creates, and finds those that are lost.

use strongroom_daemon_home::{AwsApi, InventoryFile, ListedCluster, ListedFile};
use strongroom_model::is_service_cluster;

use super::ClusterManager;
use super::opening::OpenError;
use super::unserved::Unserved;
use crate::cluster::ClusterService;

impl ClusterManager {
    pub(crate) fn inventory(&self) -> &InventoryFile {
        self.backups.inventory()
    }

    /// Lists a cluster, or updates its entry.
    pub(super) fn list_cluster(&self, service: &ClusterService) {
        let ListedCluster { serial, nodes, is_shared, .. } = service.listing();
        self.inventory().change(|inventory| {
            let listed = inventory.clusters.entry(service.cluster().name().to_owned()).or_default();
            if listed.serial != serial {
                *listed = ListedCluster { serial, ..ListedCluster::default() };
            }
            if listed.is_shared != is_shared {
                listed.revision = 0;
            }
            listed.nodes = nodes;
            listed.is_shared = is_shared;
        });
    }

    /// Brings the inventory up to date with what changes often.
    pub(crate) fn update_inventory(&self) {
        // Another home directory may be at the path now.
        if !self.has_home() {
            return;
        }

        self.local_stores.note_revisions();
        self.backups.note_newest_backup();
        self.list_files(&ListedFile::OF_USERS);
        self.list_slots();
        self.inventory().repair();
    }

    /// Takes a cluster that somebody has deleted out of the inventory.
    pub(crate) fn unlist_cluster(&self, name: &str) {
        self.inventory().change(|inventory| inventory.clusters.remove(name));
    }

    /// Notes that a cluster is gone from etcd. Only a service's cluster counts as lost then, because another
    /// machine can delete any other.
    pub(super) fn note_removal_from_etcd(&self, name: &str) {
        if !is_service_cluster(name) {
            self.unlist_cluster(name);
        }
    }

    /// Registers each listed cluster that the daemon doesn't have as unserved. That keeps its name taken,
    /// and makes `status` and backups report it.
    pub(crate) fn register_lost_clusters(&self) {
        self.clusters.add_unserved(
            || self.inventory().get().clusters.into_keys().collect(),
            |name| {
                Unserved::cluster(name.to_owned(), &OpenError::Lost(self.home.cluster(name)), &self.backups)
            },
        );
    }

    /// Returns whether the records of an API are listed, and gone with their commit marker.
    pub(crate) fn has_lost_records(&self, api: AwsApi) -> bool {
        let store = self.home.records_of(api);
        self.inventory().get().apis.contains(&api)
            && !store.join("db").exists()
            && !store.with_extension("witness").exists()
    }
}
