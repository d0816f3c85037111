//! Collects the inputs of a restore's plan from the backup archive and from the installation. `inputs.rs`
//! describes each value.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;

use strongroom_cluster::{ArchivedCluster, ClusterError, RestoreOptions, SystemClock};
use strongroom_daemon_backups::{OpenedArchive, missing_parts};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, Home, KeyRing, ListedFile, SavedPasswords, files};
use strongroom_formats::v2::Installation;
use strongroom_model::Blob;
use strongroom_node::Clock;

use super::Recovery;
use super::inputs::{
    ArchiveInfo, BackedUpCluster, BackedUpRecords, DataState, ExistingCluster, ExistingRecords, HomeState,
    KeyComparison, PasswordHashes, ServedCluster,
};
use crate::manager::inventory::listed_files::{is_intact, is_intact_twin, read_intact};
use crate::manager::quarantine::are_keys_linked;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::unavailable::UnavailableError;

const CONFIG: ListedFile = ListedFile::DaemonConfig;

impl ArchiveInfo {
    /// Describes an archive. Fails if a cluster in the archive has an invalid name or invalid nodes.
    pub(super) fn new(opened: &OpenedArchive, has_own_keys: bool) -> Result<Self, ClusterError> {
        let archive = &opened.archive;
        let installation = &archive.installation;
        let apis = AwsApi::ALL.into_iter().filter_map(|api| {
            let has_data = installation.api(api.name())?.has_data();
            Some((api, if has_data { BackedUpRecords::WithData } else { BackedUpRecords::Empty }))
        });
        let twins = installation.files.iter().filter(|file| Home::parse_twin_path(&file.name).is_some());

        Ok(Self {
            id: archive.header.id.clone(),
            created: archive.header.created,
            size_bytes: opened.bytes,
            is_whole: installation.is_whole,
            has_own_keys,
            clusters: archive.clusters.iter().map(backed_up_cluster).collect::<Result<_, _>>()?,
            apis: apis.collect(),
            missing: installation.missing.clone(),
            missing_parts: missing_parts(installation),
            files: backed_up_files(installation),
            config: installation.file(CONFIG.name()).filter(|content| is_intact(CONFIG, content)).cloned(),
            twins: twins.map(|file| (file.name.clone(), file.content.clone())).collect(),
            aws_address: installation.aws_address.as_ref().and_then(|address| address.parse().ok()),
        })
    }
}

impl HomeState {
    /// Describes a data directory that no daemon has used yet.
    pub(super) fn for_new_home(home: &Home) -> Self {
        let now = SystemClock.now();
        Self {
            path: home.path().to_owned(),
            config_file: home.config(),
            free_bytes: home.path().ancestors().find_map(|path| files::free_space(path).ok()),
            now,
            confirmed_time: now,
            ..Self::default()
        }
    }
}

impl Recovery<'_> {
    /// Describes the installation, for restoring an archive with the root keys `keys`. The APIs' records are
    /// included only if `with_apis` is set, because reading those of an API that isn't running is slow.
    pub(super) fn survey(&self, archive: &ArchiveInfo, keys: &KeyRing, with_apis: bool) -> HomeState {
        let manager = self.manager;
        let home = manager.home();

        let twins = archive.twins.keys().map(|name| home.path().join(name));
        let mut existing_paths: BTreeSet<_> = twins.filter(|path| is_intact_twin(path)).collect();
        if read_intact(CONFIG, &home.config()).is_some() {
            existing_paths.insert(home.config());
        }
        if home.root_key().exists() {
            existing_paths.insert(home.root_key());
        }

        HomeState {
            clusters: self.existing_clusters(),
            apis: if with_apis { self.existing_records() } else { BTreeMap::new() },
            inventory: manager.inventory().get(),
            api_clusters: manager.api_clusters().unwrap_or_default(),
            backups: manager.backups().list(None).into_iter().map(Arc::unwrap_or_clone).collect(),
            uses_etcd: manager.uses_etcd(),
            keys: self.compare_keys(keys),
            interrupted: RestoreMarker::read(home).map(|marker| marker.parts),
            files: self.existing_files(),
            config_file: manager.config_file.clone(),
            config: read_intact(CONFIG, &manager.config_file),
            existing_paths,
            password_hashes: self.password_hashes(archive),
            has_fast_password_hashes: manager.has_fast_password_hashes(),
            confirmed_time: manager.confirmed_time().now(),
            ..HomeState::for_new_home(home)
        }
    }

    fn existing_clusters(&self) -> BTreeMap<String, ExistingCluster> {
        let mut clusters = BTreeMap::new();
        for service in self.manager.services() {
            let cluster = service.cluster();
            let info = cluster.info();
            let served = ServedCluster {
                lineage: cluster.lineage(),
                label: info.label,
                object_count: info.objects as u64,
                is_shared: cluster.is_shared(),
            };
            clusters.insert(info.name, ExistingCluster::Served(served));
        }

        for (name, error) in self.manager.clusters.problems() {
            clusters.insert(name, ExistingCluster::Unavailable(data_state(&error)));
        }
        clusters
    }

    fn existing_records(&self) -> BTreeMap<AwsApi, ExistingRecords> {
        let mut records = BTreeMap::new();
        for api in AwsApi::ALL {
            // Read the records before looking for an error. For an API that isn't running, only reading them
            // detects and records corruption.
            let has_data = self.manager.has_api_data(api);
            if let Some(error) = self.manager.problem_of(&Part::Api(api)) {
                records.insert(api, ExistingRecords::Unavailable(data_state(&error)));
            } else if has_data {
                records.insert(api, ExistingRecords::WithData);
            }
        }
        records
    }

    fn existing_files(&self) -> BTreeMap<ListedFile, Blob> {
        let authorities = BTreeMap::from_iter(self.manager.authorities.export());
        listed_files(|file| match file.authority() {
            Some(name) => authorities.get(name)?.as_ref().ok().cloned(),
            None => fs::read(file.path(self.manager.home())).ok().map(Blob::from),
        })
    }

    fn compare_keys(&self, archive_keys: &KeyRing) -> KeyComparison {
        let own = self.manager.keys();
        let merged = own.merged(archive_keys);
        let has_conflict = own.source().is_external() && !own.is_same(archive_keys);

        KeyComparison {
            conflicting_source: if has_conflict { Some(own.source().to_string()) } else { None },
            are_keys_linked: are_keys_linked(self.manager.home(), &own),
            has_unknown_previous_keys: own.changed().is_none()
                && merged.pairs().count() != own.pairs().count(),
            merge_changes_first_key: merged.first_root().to_bytes() != own.first_root().to_bytes(),
        }
    }

    /// Returns the current password hashes of the users who have saved passwords in the archive.
    fn password_hashes(&self, archive: &ArchiveInfo) -> BTreeMap<String, PasswordHashes> {
        let mut hashes = BTreeMap::<_, PasswordHashes>::new();
        let Some(file) = archive.files.get(&ListedFile::SavedPasswords) else { return hashes };

        for (cluster, secrets) in SavedPasswords::parse(file).clusters() {
            let Some(service) = self.manager.served(cluster) else { continue };
            for (role, user) in secrets.users() {
                if let Some(hash) = service.cluster().password_hash(role, &user.username) {
                    hashes.entry(cluster.to_owned()).or_default().insert((role, user.username.clone()), hash);
                }
            }
        }
        hashes
    }
}

fn backed_up_cluster(cluster: &ArchivedCluster) -> Result<BackedUpCluster, ClusterError> {
    let name = cluster.layout.name.clone();
    let nodes: Vec<_> = cluster.layout.nodes.iter().map(|(node, _)| *node).collect();
    // Validate the name and the nodes. Archives of formats 1 and 2 store neither.
    if !name.is_empty() {
        RestoreOptions::new(&name, nodes.clone()).check()?;
    }

    Ok(BackedUpCluster {
        name,
        lineage: cluster.lineage(),
        nodes,
        next_node: cluster.layout.next_node,
        is_hidden: cluster.layout.is_hidden == Some(true),
        object_count: cluster.summary.objects,
        label: cluster.label.clone(),
        size_bytes: cluster.bytes,
        password_hashes: cluster.password_hashes.clone(),
    })
}

fn backed_up_files(installation: &Installation) -> BTreeMap<ListedFile, Blob> {
    listed_files(|file| match file.authority() {
        Some(name) => Some(installation.authorities.iter().find(|ca| ca.name == name)?.content.clone()),
        None => installation.file(file.name()).cloned(),
    })
}

/// Returns the intact files for which `read` returns content. `config.toml` is left out, because the plan has
/// separate rules for it.
fn listed_files(read: impl Fn(ListedFile) -> Option<Blob>) -> BTreeMap<ListedFile, Blob> {
    let mut files = BTreeMap::new();
    for file in ListedFile::AUTHORITY_FILES.into_iter().chain(ListedFile::USER_MANAGED) {
        if let Some(content) = read(file)
            && file != CONFIG
            && is_intact(file, &content)
        {
            files.insert(file, content);
        }
    }
    files
}

fn data_state(error: &UnavailableError) -> DataState {
    if error.is_intact() { DataState::Intact { advice: error.to_string() } } else { DataState::Corrupt }
}
