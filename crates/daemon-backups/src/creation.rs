//! Creates backups of a single cluster, or of a whole *installation*: all clusters, AWS API records and
//! configuration files of a data directory.
//!
//! A backup consists of an encrypted *archive*, and an *entry* in the catalog. The entry lists the backup
//! under one cluster, its *primary* cluster. An archive can embed the archives of other, *nested* backups.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::sync::{Arc, Weak};

use strongroom_aws::stored::RecordKinds;
use strongroom_cluster::{Archive, ArchiveWriter, Backup, BackupHeader, Cluster, SealedArchive, SystemClock};
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState, Part};
use strongroom_daemon_home::{AwsApi, Inventory, KeyRing, SavedPasswords};
use strongroom_formats::v2::{ApiRecords, Installation, NamedBytes};
use strongroom_model::{BackupParts, NodeId, is_managed_cluster, is_service_cluster};
use strongroom_store::Export;

use super::entry::{Entry, EntryError};
use super::opened_archive::{self, backup_roots, wiping_stack};
use super::{
    ArchiveFile, BackupError, Backups, ExportError, OutdatedKeysError, archive_store, catalog, subsec_millis,
};

/// Provides the records of the AWS APIs for backups.
pub trait RecordSource: Send + Sync {
    /// Returns an API's records at a single revision, or `None` if the API has no store.
    fn records(&self, api: AwsApi) -> Result<Option<ApiExport>, ExportError>;

    /// Returns whether the daemon is stopping, and has closed the APIs' stores.
    fn has_stopped(&self) -> bool;
}

/// A snapshot of one API's records.
pub struct ApiExport {
    /// The records and their revision.
    pub export: Export,
    /// The kinds of records that users create. Each has a name, and the byte with which its keys start.
    pub kinds: RecordKinds,
}

impl ApiExport {
    /// Returns whether users have created any resources in the API.
    pub fn has_data(mut self) -> bool {
        self.export.records.any(|(key, _)| self.kinds.iter().any(|(_, kind)| key.first() == Some(kind)))
    }
}

/// The content of an archive that is about to be written. The snapshots of clusters and records refer to the
/// daemon's data in memory instead of copying it.
#[derive(Default)]
struct Content {
    clusters: Vec<Backup>,
    apis: Vec<(AwsApi, ApiExport)>,
    /// The backups whose archives are embedded in the new archive.
    nested: Vec<Arc<BackupInfo>>,
    installation: Installation,
}

impl Backups {
    /// Sets the source from which future backups get the records of the AWS APIs. Only the first call has an
    /// effect.
    pub fn set_record_source(&self, source: Weak<dyn RecordSource>) {
        let _ = self.record_source.set(source);
    }

    /// Creates a backup of a cluster and its saved passwords. For the cluster of KMS or Private CA, the
    /// backup also includes that service's records.
    pub fn create(&self, cluster: &Cluster, reason: BackupReason) -> Result<BackupInfo, BackupError> {
        let name = cluster.name();
        let api = if is_service_cluster(name) { AwsApi::of_cluster(name) } else { None };
        let mut content = self.snapshot(&[cluster], api.as_slice(), Installation::default())?;

        if let Some(secrets) = SavedPasswords::read(&self.home).get(name) {
            let mut passwords = SavedPasswords::default();
            passwords.set(name, secrets.clone());
            let file = NamedBytes { name: SavedPasswords::FILE.to_owned(), content: passwords.to_file() };
            content.installation.files.push(file);
        }

        let number = self.catalog.next_number();
        let referenced_files = Vec::new();
        self.write_backup(number, Some(cluster), content, referenced_files, reason)
    }

    /// Creates a backup of the whole installation, which the catalog lists under the cluster `primary`.
    ///
    /// `address_of` returns a node's address, given its cluster's name. `installation` contains the files to
    /// include. `referenced_files` are the paths of files that the configuration refers to. The backup
    /// records these paths, but not the files' content.
    pub fn create_for_installation(
        &self,
        primary: Option<&Cluster>,
        clusters: &[&Cluster],
        address_of: impl Fn(&str, NodeId) -> Option<String>,
        installation: Installation,
        referenced_files: Vec<String>,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        // Allocate the number before the snapshot, so that a backup that starts in between counts as newer.
        let number = self.catalog.next_number();
        let installation = Installation { is_whole: true, ..installation };
        let mut content = self.snapshot(clusters, &AwsApi::ALL, installation)?;

        // Move the primary cluster to the front, where `extract_primary_cluster` expects it.
        if let Some(primary) = primary {
            content.clusters.sort_by_key(|backup| backup.layout.name != primary.name());
        }
        for Backup { layout, .. } in &mut content.clusters {
            for (node, address) in &mut layout.nodes {
                *address = address_of(&layout.name, NodeId(*node));
            }
        }

        content.nested = self.cloudhsm_api_backups();
        self.write_backup(number, primary, content, referenced_files, reason)
    }

    /// Adds the backups that are embedded in an archive to the catalog. Skips each backup that is already
    /// listed and has an intact archive.
    pub fn add_nested(&self, archive: &mut Archive) -> Result<(), BackupError> {
        let archives = self.catalog.archives();

        for (index, entry) in archive.nested_entries().iter().enumerate() {
            let info = parse_nested_entry(entry).map_err(|error| BackupError::UnreadableEntry {
                id: "a backup in the image".to_owned(),
                error,
            })?;
            if self.has_intact_backup(&info.id) {
                continue;
            }

            let mut draft = archives.create_draft().map_err(archives.write_error(&info.id))?;
            archive.copy_nested(index, &mut draft).map_err(archives.write_error(&info.id))?;
            self.catalog.add(&info, draft)?;
        }
        Ok(())
    }

    /// Returns whether a backup is listed and has an intact archive. An archive in the bucket counts as
    /// intact unless a check has found it corrupt.
    fn has_intact_backup(&self, id: &str) -> bool {
        if !self.list(None).iter().any(|listed| listed.id == id) {
            return false;
        }

        let is_intact_in_bucket = self.catalog.archives().has_bucket() && !self.is_corrupt(id);
        is_intact_in_bucket || self.open_without_bucket(id).is_ok()
    }

    /// Takes snapshots of clusters and API records while both may be changing. The order of the steps ensures
    /// that the clusters contain the key material for every record. A lock wouldn't help, because other
    /// machines wouldn't respect it.
    fn snapshot(
        &self,
        clusters: &[&Cluster],
        apis: &[AwsApi],
        installation: Installation,
    ) -> Result<Content, BackupError> {
        // KMS and Private CA may destroy key material after its record has been exported. To preserve that
        // material, take a first snapshot of their clusters before the export.
        let earlier_snapshots: Vec<_> = clusters
            .iter()
            .map(|cluster| if is_service_cluster(cluster.name()) { Some(cluster.snapshot()) } else { None })
            .collect();

        let mut content = Content { installation, ..Content::default() };
        self.export_records(apis, &mut content)?;

        // Take the main snapshots after the export. The services create key material before its record, so
        // these snapshots include any material that was created since the first ones.
        for (cluster, earlier) in clusters.iter().zip(earlier_snapshots) {
            let mut backup = cluster.snapshot();
            if let Some(earlier) = earlier {
                backup.keep_objects_of(earlier);
            }
            content.clusters.push(backup);
        }
        Ok(content)
    }

    /// Adds the records of `apis` to `content`. An API whose records can't be read is listed as missing.
    fn export_records(&self, apis: &[AwsApi], content: &mut Content) -> Result<(), BackupError> {
        let Some(source) = self.record_source.get() else { return Ok(()) };

        for &api in apis {
            let source = source.upgrade().ok_or(BackupError::Stopping)?;
            match source.records(api) {
                Ok(Some(records)) => content.apis.push((api, records)),
                Ok(None) => {}
                Err(_) if source.has_stopped() => return Err(BackupError::Stopping),
                Err(error) => {
                    tracing::warn!("a backup lacks {}: {error}", Part::Api(api));
                    content.installation.missing.push(Part::Api(api).to_string());
                }
            }
        }
        Ok(())
    }

    /// Returns the backups to embed in a backup of the installation. Users of the CloudHSM API see them as
    /// resources, so a restore must bring them back. For the clusters of that API, these are the newest
    /// backup, the copies that the API created, and the backups that never expire.
    pub(super) fn cloudhsm_api_backups(&self) -> Vec<Arc<BackupInfo>> {
        let mut seen_clusters = BTreeSet::new();
        let mut backups = Vec::new();

        for info in self.list(None).into_iter().rev() {
            if info.state != BackupState::Ready || !is_managed_cluster(&info.cluster) {
                continue;
            }

            let is_copy = info.origin.is_some();
            let is_newest = !is_copy && seen_clusters.insert(info.cluster.clone());
            if is_copy || is_newest || info.never_expires {
                backups.push(info);
            }
        }
        backups
    }

    /// Returns a backup's encoded entry and its archive, in the form in which another archive embeds them.
    fn prepare_nested(&self, info: &BackupInfo) -> Result<(Vec<u8>, ArchiveFile), BackupError> {
        let write_error = self.catalog.archives().write_error(&info.id);
        let mut archive = self.open_without_bucket(&info.id)?;

        // If the nested backup covers a whole installation, embed only its primary cluster. Otherwise each
        // backup of the installation would contain the previous one.
        if info.parts.is_installation {
            let whole = opened_archive::open(archive, Some(&self.keys()), None)?.archive;
            archive = self.extract_primary_cluster(whole).map_err(&write_error)?;
        }

        let bytes = archive.len().map_err(&write_error)?;
        let entry = Entry::encode(&BackupInfo { parts: BackupParts::default(), bytes, ..info.clone() });
        Ok((entry, archive))
    }

    /// Opens and authenticates an archive without downloading it from the bucket. Evicts a cached copy that
    /// fails the authentication.
    fn open_without_bucket(&self, id: &str) -> Result<ArchiveFile, BackupError> {
        let archives = self.catalog.archives();
        if !archives.has_bucket() {
            return self.open_intact(id);
        }

        let mut archive = archives.open_cached(id).ok_or(BackupError::NotDownloaded)?;
        if let Err(error) = self.authenticate(&mut archive) {
            archives.evict_cached(id)?;
            return Err(error);
        }
        Ok(archive)
    }

    /// Writes a temporary archive that contains only the first cluster of `archive`.
    fn extract_primary_cluster(&self, mut archive: Archive) -> io::Result<ArchiveFile> {
        let mut draft = self.catalog.archives().create_draft()?;

        let mut writer = ArchiveWriter::new(&mut draft, &backup_roots(&self.keys()), archive.header.clone())?;
        if !archive.clusters.is_empty() {
            archive.copy_cluster(0, &mut writer)?;
        }
        writer.finish(Installation::default())?;
        Ok(draft)
    }

    /// Writes an archive, verifies it, and adds the backup to the catalog. Also records the backup in the
    /// [`Inventory`].
    fn write_backup(
        &self,
        number: u64,
        primary: Option<&Cluster>,
        content: Content,
        referenced_files: Vec<String>,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        let keys = self.keys();
        self.check_keys_are_current(&keys)?;

        let now = SystemClock::since_epoch();
        let serial = primary.map(|cluster| cluster.info().serial).unwrap_or_default();
        let header = BackupHeader { id: catalog::new_id(), created: now.as_secs(), serial };
        let write_error = self.catalog.archives().write_error(&header.id);
        let draft = wiping_stack(|| self.write_archive(header, &keys, content)).map_err(&write_error)?;

        // Read the archive back, so that the catalog never lists a backup that couldn't be restored.
        let written = draft.rewound().and_then(File::try_clone).map_err(&write_error)?;
        let archive = wiping_stack(|| SealedArchive::parse(written)?.open(&backup_roots(&keys)))?;

        let derived = entry_from_archive(&archive, draft.len().map_err(&write_error)?);
        let info = BackupInfo {
            parts: BackupParts { referenced_files, ..derived.parts },
            millis: subsec_millis(now),
            reason,
            number,
            ..derived
        };
        self.catalog.add(&info, draft)?;
        self.record_revisions(&archive);
        self.record_newest_backup();
        drop(archive);

        log_new_backup(&info);
        Ok(info)
    }

    /// Fails if a root key file has changed, or if another machine has rotated the keys. In both cases, the
    /// keys that users and other machines have might not decrypt a new backup.
    fn check_keys_are_current(&self, keys: &KeyRing) -> Result<(), BackupError> {
        if keys.changed().is_some() {
            return Err(BackupError::ChangedKeys);
        }
        if self.catalog.archives().other_machines().is_some_and(|others| others.have_rotated(keys)) {
            return Err(OutdatedKeysError.into());
        }
        Ok(())
    }

    /// Writes `content` to a temporary archive, together with the inventory and the key ring.
    fn write_archive(
        &self,
        header: BackupHeader,
        keys: &KeyRing,
        content: Content,
    ) -> io::Result<ArchiveFile> {
        let Content { clusters, apis, nested, mut installation } = content;
        let mut draft = self.catalog.archives().create_draft()?;
        let mut writer = ArchiveWriter::new(&mut draft, &backup_roots(keys), header)?;

        for cluster in clusters {
            writer.add_cluster(&cluster)?;
        }
        for (api, records) in apis {
            installation.apis.push(write_api_records(&mut writer, api, records)?);
        }

        for info in nested {
            match self.prepare_nested(&info) {
                Ok((entry, archive)) => writer.add_nested(entry, archive.rewound()?)?,
                Err(error) => {
                    tracing::warn!("the backup of the installation doesn't include {}: {error}", info.id);
                    installation.missing.push(info.id.clone());
                }
            }
        }

        let inventory = self.inventory.get().to_file().into();
        installation.files.push(NamedBytes { name: Inventory::FILE.to_owned(), content: inventory });
        writer.finish(Installation { key_ring: keys.to_bytes(), ..installation })?;
        Ok(draft)
    }
}

/// Streams an API's records into an archive, and returns their summary with the count of each kind.
fn write_api_records(
    writer: &mut ArchiveWriter<impl Write>,
    api: AwsApi,
    ApiExport { export, kinds }: ApiExport,
) -> io::Result<ApiRecords> {
    // The first byte of a key is the record's kind. The iterator can be consumed only once, so the records
    // are counted while the writer consumes them.
    let mut counts = [0; 256];
    let records = export.records.inspect(|(key, _)| counts[usize::from(key[0])] += 1);
    writer.add_api(api.name(), records)?;

    let counts_by_kind = kinds.iter().map(|(name, kind)| ((*name).to_owned(), counts[usize::from(*kind)]));
    Ok(ApiRecords {
        name: api.name().to_owned(),
        revision: export.revision,
        inventory: counts_by_kind.collect(),
        records: Vec::new(),
    })
}

/// Parses the entry of an embedded backup, and checks that its ID is safe to use as a file name.
fn parse_nested_entry(json: &[u8]) -> Result<BackupInfo, EntryError> {
    let info = Entry::decode(json)?;
    if !archive_store::is_valid_id(&info.id) {
        return Err(EntryError::OtherId);
    }
    Ok(info)
}

fn log_new_backup(info: &BackupInfo) {
    let BackupInfo { id, cluster, users, objects, bytes, reason, .. } = info;
    if info.parts.is_installation {
        tracing::info!("made {id} of the installation: {bytes} bytes ({reason})");
    } else {
        tracing::info!(
            "made {id} of cluster {cluster}: {users} users, {objects} objects, {bytes} bytes ({reason})"
        );
    }
}

/// Builds a catalog entry from an archive whose file has `size` bytes. The fields that an archive doesn't
/// record, such as the reason and the number, get default values.
pub(super) fn entry_from_archive(archive: &Archive, size: u64) -> BackupInfo {
    let BackupHeader { id, created, serial } = archive.header.clone();
    let primary = archive.clusters.iter().find(|cluster| cluster.lineage().serial == serial);
    let cluster = primary.map(|primary| primary.layout.name.clone()).unwrap_or_default();
    let summary = primary.map(|primary| primary.summary).unwrap_or_default();

    BackupInfo {
        id,
        state: BackupState::Ready,
        parts: describe_parts(archive, &cluster),
        cluster,
        serial,
        created,
        millis: 0,
        reason: BackupReason::Requested,
        never_expires: false,
        delete_at: None,
        source: None,
        bytes: size,
        users: summary.users,
        objects: summary.objects,
        number: 0,
        cloudhsm_options: primary.and_then(|primary| primary.cloudhsm_options),
        origin: None,
    }
}

/// Describes what an archive contains in addition to `primary`, the cluster under which the backup is listed.
fn describe_parts(archive: &Archive, primary: &str) -> BackupParts {
    let Archive { clusters, installation, .. } = archive;
    let other_clusters = clusters.iter().filter(|cluster| cluster.layout.name != primary);
    let has_data = other_clusters.clone().any(|cluster| cluster.summary.objects > 0)
        || installation.apis.iter().any(ApiRecords::has_data);
    let serials = clusters.iter().map(|cluster| (cluster.layout.name.clone(), cluster.lineage().serial));

    BackupParts {
        is_installation: installation.is_whole,
        clusters: other_clusters.map(|cluster| cluster.layout.name.clone()).collect(),
        apis: installation.apis.iter().map(|api| api.name.clone()).collect(),
        missing: installation.missing.clone(),
        has_data,
        serials: serials.collect(),
        ..BackupParts::default()
    }
}
