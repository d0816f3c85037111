//! What a restore's plan depends on, as plain values: the content of the image, and that of the installation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use strongroom_cluster::Lineage;
use strongroom_daemon_control::{BackupInfo, Part};
use strongroom_daemon_home::{AwsApi, Home, Inventory, ListedFile};
use strongroom_model::{Blob, Role, UserName};

/// The hashes of users' passwords.
pub(super) type PasswordHashes = BTreeMap<(Role, UserName), String>;

/// What an image has.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct ArchiveInfo {
    pub(super) id: String,
    pub(super) created: u64,
    pub(super) bytes: u64,
    pub(super) is_whole: bool,
    /// Whether its root keys are present or former keys of this installation.
    pub(super) has_own_keys: bool,
    pub(super) clusters: Vec<BackedUpCluster>,
    /// The APIs whose records it has, and whether users have created anything in each.
    pub(super) apis: BTreeMap<AwsApi, bool>,
    /// The parts that couldn't be read, as phrases.
    pub(super) missing: Vec<String>,
    /// Those among them that an inventory lists.
    pub(super) missing_parts: Inventory,
    /// The content of the CAs, `client.toml` and `secrets.json`.
    pub(super) files: BTreeMap<ListedFile, Blob>,
    pub(super) config: Option<Blob>,
    /// The content of the twins' files, by their paths from the home directory.
    pub(super) twins: BTreeMap<String, Blob>,
    pub(super) aws: Option<SocketAddr>,
}

/// A cluster in an image.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct BackedUpCluster {
    /// Empty in formats 1 and 2, as are the nodes.
    pub(super) name: String,
    pub(super) lineage: Lineage,
    pub(super) nodes: Vec<u16>,
    pub(super) next_node: u16,
    pub(super) is_hidden: bool,
    pub(super) objects: u64,
    pub(super) label: String,
    pub(super) bytes: u64,
    pub(super) password_hashes: PasswordHashes,
}

/// What an installation has. The default is a new home directory.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct HomeState {
    pub(super) path: PathBuf,
    pub(super) clusters: BTreeMap<String, ExistingCluster>,
    pub(super) inventory: Inventory,
    /// The APIs that have data or a problem.
    pub(super) apis: BTreeMap<AwsApi, ExistingRecords>,
    /// The clusters that the CloudHSM API knows, and whether each has HSMs.
    pub(super) api_clusters: BTreeMap<String, bool>,
    /// The oldest comes first.
    pub(super) backups: Vec<BackupInfo>,
    pub(super) uses_etcd: bool,
    pub(super) keys: KeyComparison,
    /// The parts of an earlier restore that was interrupted.
    pub(super) interrupted: Option<Vec<Part>>,
    pub(super) free_bytes: Option<u64>,
    /// The content of the intact CAs, and of `client.toml` and `secrets.json`.
    pub(super) files: BTreeMap<ListedFile, Blob>,
    /// The file that configures the daemon, and its content.
    pub(super) config_file: PathBuf,
    pub(super) config: Option<Blob>,
    /// Which exist of the image's twins, `config.toml` and `root.key`.
    pub(super) existing: BTreeSet<PathBuf>,
    /// By cluster, the hashes of the users whose passwords the image has saved.
    pub(super) password_hashes: BTreeMap<String, PasswordHashes>,
    pub(super) has_fast_hashes: bool,
    /// The system's time and the confirmed one, in seconds since 1970.
    pub(super) now: u64,
    pub(super) confirmed_time: u64,
}

/// How the root keys of an installation relate to those of an image.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyComparison {
    /// The source of the root keys, if the daemon can't make it give those of the image.
    pub(super) fixed_source: Option<String>,
    /// Whether the files are symbolic links.
    pub(super) are_keys_linked: bool,
    /// Whether the image knows former keys that the daemon lacks.
    pub(super) has_unknown_previous_keys: bool,
    /// Whether the installation's very first key is among those.
    pub(super) has_other_first_key: bool,
}

#[derive(Clone, Debug)]
pub(super) enum ExistingCluster {
    Served(ServedCluster),
    Unavailable(DataState),
}

#[derive(Clone, Debug)]
pub(super) struct ServedCluster {
    pub(super) lineage: Lineage,
    pub(super) label: String,
    pub(super) objects: u64,
    pub(super) is_shared: bool,
}

#[derive(Clone, Debug)]
pub(super) enum ExistingRecords {
    WithData,
    Unavailable(DataState),
}

/// Why a part isn't served.
#[derive(Clone, Debug)]
pub(super) enum DataState {
    Corrupt,
    /// It can come back without a loss, as this message says.
    Intact(String),
}

impl ArchiveInfo {
    /// Returns the place of the cluster with a name.
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.clusters.iter().position(|cluster| cluster.name == name)
    }

    /// Returns the place of the only cluster of an image in format 1 or 2, which has no name.
    pub(super) fn unnamed_cluster(&self) -> Option<usize> {
        self.position("")
    }
}

impl HomeState {
    /// Returns the paths of the home directory.
    pub(super) fn paths(&self) -> Home {
        Home::new(&self.path)
    }

    /// Returns the clusters that work, with their names.
    pub(super) fn served(&self) -> impl Iterator<Item = (&str, &ServedCluster)> {
        self.clusters.iter().filter_map(|(name, cluster)| match cluster {
            ExistingCluster::Served(served) => Some((name.as_str(), served)),
            ExistingCluster::Unavailable(_) => None,
        })
    }

    /// Returns the image's entry in the list of backups.
    pub(super) fn entry_of(&self, archive: &ArchiveInfo) -> Option<&BackupInfo> {
        self.backups.iter().find(|info| info.id == archive.id)
    }

    /// Returns the newest usable backup that is newer than an image, among those that `has_part`.
    pub(super) fn newer_backup(
        &self,
        archive: &ArchiveInfo,
        has_part: impl Fn(&BackupInfo) -> bool,
    ) -> Option<&BackupInfo> {
        // The clock can be set back, so the numbers decide if the list has the image.
        let own = self.entry_of(archive);
        let is_newer =
            |info: &BackupInfo| own.map_or(info.created > archive.created, |own| info.number > own.number);
        self.backups.iter().rfind(|info| info.is_ready_original() && is_newer(info) && has_part(info))
    }
}
