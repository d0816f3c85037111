//! The inputs of a restore's plan, as plain values: the content of the backup archive ([`ArchiveInfo`]), and
//! the state of the installation ([`HomeState`]). `survey.rs` collects them, so that planning needs no I/O.
//!
//! Some terms that the fields use:
//!
//! - A [`Part`] is what can be restored on its own: a cluster, the records of an AWS API, or the
//!   configuration files.
//! - An [`Inventory`] lists the clusters, API records and files that an installation must have.
//! - A *twin* is a cluster that imitates another device. Its file describes that device's behavior.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use strongroom_cluster::Lineage;
use strongroom_daemon_control::{BackupInfo, Part};
use strongroom_daemon_home::{AwsApi, Home, Inventory, ListedFile};
use strongroom_model::{Blob, Role, UserName};

use crate::manager::apis::ClusterRecord;

/// The hashes of users' passwords.
pub(super) type PasswordHashes = BTreeMap<(Role, UserName), String>;

/// The content of a backup archive.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct ArchiveInfo {
    pub(super) id: String,
    /// When the backup was created, in seconds since 1970.
    pub(super) created: u64,
    pub(super) size_bytes: u64,
    /// Whether the archive contains the whole installation rather than one cluster.
    pub(super) is_whole: bool,
    /// Whether the archive's root keys are current or previous keys of this installation.
    pub(super) has_own_keys: bool,
    pub(super) clusters: Vec<BackedUpCluster>,
    /// The APIs whose records are in the archive.
    pub(super) apis: BTreeMap<AwsApi, BackedUpRecords>,
    /// The parts that couldn't be read when the backup was created, as phrases for messages.
    pub(super) missing: Vec<String>,
    /// Those of the `missing` parts that an inventory can list, in the form of inventory entries.
    pub(super) missing_parts: Inventory,
    /// The content of the CAs, `client.toml` and `secrets.json`.
    pub(super) files: BTreeMap<ListedFile, Blob>,
    /// The content of `config.toml`.
    pub(super) config: Option<Blob>,
    /// The content of the twins' files, keyed by their paths relative to the data directory.
    pub(super) twins: BTreeMap<String, Blob>,
    /// The address at which the AWS APIs were served.
    pub(super) aws_address: Option<SocketAddr>,
}

/// Whether the records of an API in a backup archive include anything that users have created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BackedUpRecords {
    Empty,
    WithData,
}

/// A cluster in a backup archive.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct BackedUpCluster {
    /// Empty in archive formats 1 and 2, which store neither the name nor the nodes.
    pub(super) name: String,
    /// The cluster's identity, independent of its name.
    pub(super) lineage: Lineage,
    /// The numbers of the cluster's nodes.
    pub(super) nodes: Vec<u16>,
    /// The lowest number for nodes that are added later.
    pub(super) next_node: u16,
    /// Whether the cluster is hidden from applications, and so has no PKCS#11 slot.
    pub(super) is_hidden: bool,
    pub(super) object_count: u64,
    /// The label of the cluster's PKCS#11 token.
    pub(super) label: String,
    pub(super) size_bytes: u64,
    pub(super) password_hashes: PasswordHashes,
}

/// The state of the installation that a backup is restored into. The default value is a new data directory.
#[derive(Clone, Default)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct HomeState {
    pub(super) path: PathBuf,
    pub(super) clusters: BTreeMap<String, ExistingCluster>,
    pub(super) inventory: Inventory,
    /// The APIs that have data or are unavailable.
    pub(super) apis: BTreeMap<AwsApi, ExistingRecords>,
    /// The clusters that the CloudHSM API has records of, by name.
    pub(super) api_clusters: BTreeMap<String, ClusterRecord>,
    /// The installation's backups, oldest first.
    pub(super) backups: Vec<BackupInfo>,
    pub(super) uses_etcd: bool,
    pub(super) keys: KeyComparison,
    /// The parts of an earlier restore, if that restore was interrupted.
    pub(super) interrupted: Option<Vec<Part>>,
    pub(super) free_bytes: Option<u64>,
    /// The content of the intact CAs, and of `client.toml` and `secrets.json`.
    pub(super) files: BTreeMap<ListedFile, Blob>,
    /// The path of the daemon's configuration file.
    pub(super) config_file: PathBuf,
    /// The content of `config_file`, if the file is intact.
    pub(super) config: Option<Blob>,
    /// Which of these files already exist in the data directory: `root.key`, an intact `config.toml`, and an
    /// intact file for each of the archive's twins.
    pub(super) existing_paths: BTreeSet<PathBuf>,
    /// For each cluster, the current hashes of the users who have saved passwords in the archive.
    pub(super) password_hashes: BTreeMap<String, PasswordHashes>,
    /// Whether the daemon hashes passwords at the insecure low cost that is meant for tests.
    pub(super) has_fast_password_hashes: bool,
    /// The system time, in seconds since 1970.
    pub(super) now: u64,
    /// The time that decides when scheduled deletions take effect. It lags behind `now` after a clock jump.
    pub(super) confirmed_time: u64,
}

/// How the root keys of an installation relate to those of an archive.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyComparison {
    /// Describes the external source of the daemon's root keys, such as a command, if those keys differ from
    /// the archive's. A restore can't replace such keys.
    pub(super) conflicting_source: Option<String>,
    /// Whether the key files are symbolic links.
    pub(super) are_keys_linked: bool,
    /// Whether the archive has previous root keys that the daemon doesn't know.
    pub(super) has_unknown_previous_keys: bool,
    /// Whether adding those keys to the daemon's key ring would change the ring's first (oldest) root key.
    pub(super) merge_changes_first_key: bool,
}

/// A cluster that the installation already has.
#[derive(Clone, Debug)]
pub(super) enum ExistingCluster {
    Served(ServedCluster),
    Unavailable(DataState),
}

#[derive(Clone, Debug)]
pub(super) struct ServedCluster {
    pub(super) lineage: Lineage,
    pub(super) label: String,
    pub(super) object_count: u64,
    /// Whether the cluster is stored in etcd, where other machines can serve it too.
    pub(super) is_shared: bool,
}

/// The records of an API that the installation already has.
#[derive(Clone, Debug)]
pub(super) enum ExistingRecords {
    WithData,
    Unavailable(DataState),
}

/// What remains of the data of an unavailable part.
#[derive(Clone, Debug)]
pub(super) enum DataState {
    Corrupt,
    /// The part can probably be recovered without any loss. `advice` is the part's error message, which says
    /// how.
    Intact {
        advice: String,
    },
}

impl ArchiveInfo {
    /// Returns the index of the cluster with the given name.
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.clusters.iter().position(|cluster| cluster.name == name)
    }

    /// Returns the index of the only cluster in an archive of format 1 or 2, where the cluster has no name.
    pub(super) fn unnamed_cluster(&self) -> Option<usize> {
        self.position("")
    }
}

impl HomeState {
    /// Returns the paths of the data directory.
    pub(super) fn paths(&self) -> Home {
        Home::new(&self.path)
    }

    /// Returns the served clusters, with their names.
    pub(super) fn served(&self) -> impl Iterator<Item = (&str, &ServedCluster)> {
        self.clusters.iter().filter_map(|(name, cluster)| match cluster {
            ExistingCluster::Served(served) => Some((name.as_str(), served)),
            ExistingCluster::Unavailable(_) => None,
        })
    }

    /// Returns the archive's entry in `backups`, if the installation has that backup.
    pub(super) fn entry_of(&self, archive: &ArchiveInfo) -> Option<&BackupInfo> {
        self.backups.iter().find(|info| info.id == archive.id)
    }

    /// Returns the newest usable backup that is newer than `archive`, and for which `has_part` returns true.
    pub(super) fn newer_backup(
        &self,
        archive: &ArchiveInfo,
        has_part: impl Fn(&BackupInfo) -> bool,
    ) -> Option<&BackupInfo> {
        // Prefer sequence numbers to creation times if the archive is in the list, because the clock can be
        // set back.
        let entry = self.entry_of(archive);
        self.backups.iter().rfind(|info| {
            let is_newer = entry.map_or(info.created > archive.created, |entry| info.number > entry.number);
            info.is_ready_original() && is_newer && has_part(info)
        })
    }
}
