//! Lists in the inventory what the daemon creates, and finds what is listed but lost.

use std::fs;
use std::path::PathBuf;

use strongroom_cluster::ApiChain;
use strongroom_daemon_home::{AwsApi, Home, InventoryFile, ListedFile};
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
        let listing = service.listing();
        self.inventory()
            .change(|inventory| inventory.clusters.insert(service.cluster().name().to_owned(), listing));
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

    /// Lists those of these files that exist, or whose certificate does.
    pub(crate) fn list_files(&self, files: &[ListedFile]) {
        // New root keys move the files away.
        let _key_files = self.key_files.lock();
        self.inventory().change(|inventory| {
            for file in files {
                if paths_of(*file, &self.home).any(|path| path.exists()) {
                    inventory.files.insert(*file);
                }
            }
        });
    }

    /// Returns the listed files that are missing, and the CAs that are damaged.
    pub(crate) fn lost_files(&self) -> Vec<ListedFile> {
        let listed = self.inventory().get().files.into_iter();
        listed.filter(|file| self.is_lost(*file)).collect()
    }

    fn is_lost(&self, file: ListedFile) -> bool {
        match file {
            ListedFile::ApiChain => self.api_chain().is_none(),
            ListedFile::ClientConfig | ListedFile::SavedPasswords => !file.path(&self.home).exists(),
            ListedFile::CustomerCa | ListedFile::AwsRoot | ListedFile::ManufacturerRoot => {
                self.authorities.is_lost(file)
            }
        }
    }

    /// Returns the chain for HTTPS, unless it's missing or damaged.
    pub(crate) fn api_chain(&self) -> Option<ApiChain> {
        ApiChain::from_pem(&fs::read(self.home.api_chain()).ok()?)
    }
}

/// Returns the path of a file, and for a CA also that of the certificate that clients trust.
pub(crate) fn paths_of(file: ListedFile, home: &Home) -> impl Iterator<Item = PathBuf> {
    let path = file.path(home);
    let certificate = match file {
        ListedFile::ApiChain => Some(home.api_ca()),
        _ => file.authority().map(|_| path.with_extension("crt")),
    };
    [path].into_iter().chain(certificate)
}
