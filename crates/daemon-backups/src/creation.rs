//! Makes backups of a cluster, and of a whole installation.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};

use strongroom_aws::stored::RecordKinds;
use strongroom_cluster::{Backup, BackupHeader, Cluster, Image, ImageWriter, SealedImage, SystemClock};
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState, Part};
use strongroom_daemon_home::{AwsApi, Inventory, KeyRing, SavedPasswords};
use strongroom_formats::v2::{ApiRecords, Installation, NamedBytes};
use strongroom_model::{BackupParts, NodeId, is_managed_cluster, is_service_cluster};
use strongroom_store::Export;

use super::entry::{Entry, EntryError};
use super::opened_archive::{self, backup_roots, wiping_stack};
use super::{BackupError, Backups, ImageFile, OutdatedKeysError, archive_store, catalog, millis_of};

/// The records of the AWS APIs.
pub trait RecordSource: Send + Sync {
    /// Returns the records of an API at one revision, or `None` if it has no store. The error says why they
    /// can't be read.
    fn records(&self, api: AwsApi) -> Result<Option<ApiExport>, String>;

    /// Returns whether the daemon is stopping, and has closed the records.
    fn has_stopped(&self) -> bool;
}

/// The records of an API.
pub struct ApiExport {
    /// The records.
    pub export: Export,
    /// The kinds of records that users create.
    pub kinds: RecordKinds,
}

/// What goes into an image. Clusters and records are references to what the daemon has in memory.
#[derive(Default)]
struct Content {
    clusters: Vec<Backup>,
    apis: Vec<(AwsApi, ApiExport)>,
    nested: Vec<Arc<BackupInfo>>,
    installation: Installation,
}

impl ApiExport {
    /// Returns whether users have created anything in the API.
    pub fn has_data(mut self) -> bool {
        self.export.records.any(|(key, _)| self.kinds.iter().any(|(_, kind)| key.first() == Some(kind)))
    }
}

impl Backups {
    /// Includes the records of the AWS APIs from now on.
    pub fn include(&self, records: Weak<dyn RecordSource>) {
        let _ = self.records.set(records);
    }

    /// Makes a backup of a cluster, with its saved passwords. That of KMS or Private CA includes the
    /// service's records.
    pub fn make(&self, cluster: &Cluster, reason: BackupReason) -> Result<BackupInfo, BackupError> {
        let api = AwsApi::of_cluster(cluster.name()).filter(|_| is_service_cluster(cluster.name()));
        let mut content = self.snapshot(&[cluster], api.as_slice(), Installation::default())?;
        if let Some(secrets) = SavedPasswords::read(&self.home).of(cluster.name()) {
            let mut own = SavedPasswords::default();
            own.set(cluster.name(), secrets.clone());
            let file = NamedBytes { name: SavedPasswords::FILE.to_owned(), content: own.to_file() };
            content.installation.files.push(file);
        }
        self.write(self.catalogue.next_number(), Some(cluster), content, Vec::new(), reason)
    }

    /// Makes a backup of the whole installation. It's listed under `first`. `installation` has the files, and
    /// `referenced_files` are those that only its configuration names.
    pub fn make_whole(
        &self,
        first: Option<&Cluster>,
        all: &[&Cluster],
        address_of: impl Fn(&str, NodeId) -> Option<String>,
        installation: Installation,
        referenced_files: Vec<String>,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        // A backup of a cluster that begins meanwhile is the newer one.
        let number = self.catalogue.next_number();
        let mut content =
            self.snapshot(all, &AwsApi::ALL, Installation { is_whole: true, ..installation })?;
        content.clusters.sort_by_key(|backup| first.is_none_or(|first| first.name() != backup.layout.name));
        for Backup { layout, .. } in &mut content.clusters {
            for (node, address) in &mut layout.nodes {
                *address = address_of(&layout.name, NodeId(*node));
            }
        }
        content.nested = self.of_cloudhsm_api();
        self.write(number, first, content, referenced_files, reason)
    }

    /// Adds the backups that are inside an image, unless this home directory has them intact.
    pub fn add_nested(&self, image: &mut Image) -> Result<(), BackupError> {
        let unreadable =
            |error| BackupError::UnreadableEntry { id: "a backup in the image".to_owned(), error };
        let images = self.catalogue.images();
        for (index, entry) in image.nested_entries().iter().enumerate() {
            let info = Entry::read(entry).map_err(unreadable)?;
            if !archive_store::is_id(&info.id) {
                return Err(unreadable(EntryError::OtherId));
            }
            let is_listed = self.list(None).iter().any(|listed| listed.id == info.id);
            let is_in_bucket = is_listed && images.has_bucket() && !self.is_damaged(&info.id);
            if !is_listed || (!is_in_bucket && self.without_download(&info.id).is_err()) {
                let mut draft = images.draft().map_err(images.unwritten(&info.id))?;
                image.copy_nested(index, &mut draft).map_err(images.unwritten(&info.id))?;
                self.catalogue.add(&info, draft)?;
            }
        }
        Ok(())
    }

    /// Reads records and clusters while both change, so that each record has its key material. A service
    /// creates material before its record, so the clusters are read last. Material that is destroyed
    /// meanwhile comes from an earlier look. No lock is needed, which other machines wouldn't respect.
    fn snapshot(
        &self,
        clusters: &[&Cluster],
        apis: &[AwsApi],
        installation: Installation,
    ) -> Result<Content, BackupError> {
        let mut content = Content { installation, ..Content::default() };
        let earlier: Vec<_> = clusters
            .iter()
            .map(|cluster| is_service_cluster(cluster.name()).then(|| cluster.snapshot()))
            .collect();
        if let Some(source) = self.records.get() {
            for api in apis {
                let source = source.upgrade().ok_or(BackupError::Stopping)?;
                match source.records(*api) {
                    Ok(records) => content.apis.extend(records.map(|records| (*api, records))),
                    Err(_) if source.has_stopped() => return Err(BackupError::Stopping),
                    Err(cause) => {
                        tracing::warn!("a backup lacks {}: {cause}", Part::Api(*api));
                        content.installation.missing.push(Part::Api(*api).to_string());
                    }
                }
            }
        }
        for (cluster, earlier) in clusters.iter().zip(earlier) {
            let mut backup = cluster.snapshot();
            if let Some(earlier) = earlier {
                backup.keep_objects_of(earlier);
            }
            content.clusters.push(backup);
        }
        Ok(content)
    }

    /// Returns the backups that are resources of the CloudHSM API rather than history: the newest of each
    /// cluster, copies, and those that never expire.
    pub(super) fn of_cloudhsm_api(&self) -> Vec<Arc<BackupInfo>> {
        let mut seen = BTreeSet::new();
        let all = self.list(None).into_iter().rev();
        all.filter(|info| info.state == BackupState::Ready && is_managed_cluster(&info.cluster))
            .filter(|info| info.origin.is_some() || seen.insert(info.cluster.clone()) || info.never_expires)
            .collect()
    }

    /// Returns the entry and the image with which a backup goes into another.
    fn nested(&self, info: &BackupInfo) -> Result<(Vec<u8>, ImageFile), BackupError> {
        let unwritten = self.catalogue.images().unwritten(&info.id);
        let mut image = self.without_download(&info.id)?;
        if info.parts.is_installation {
            // Otherwise each backup of the installation would contain the one before.
            let whole = opened_archive::open(image, Some(&self.keys()), None)?.image;
            image = self.first_cluster_of(whole).map_err(&unwritten)?;
        }
        let bytes = image.len().map_err(&unwritten)?;
        Ok((Entry::encode(&BackupInfo { parts: BackupParts::default(), bytes, ..info.clone() }), image))
    }

    /// Returns an intact image without asking the bucket.
    fn without_download(&self, id: &str) -> Result<ImageFile, BackupError> {
        let images = self.catalogue.images();
        if !images.has_bucket() {
            return self.intact_image(id);
        }

        let mut image = images.open_cached(id).ok_or(BackupError::NotDownloaded)?;
        if let Err(error) = self.authenticate(&mut image) {
            images.uncache(id)?;
            return Err(error);
        }
        Ok(image)
    }

    fn first_cluster_of(&self, mut image: Image) -> io::Result<ImageFile> {
        let mut draft = self.catalogue.images().draft()?;
        let mut writer = ImageWriter::new(&mut draft, &backup_roots(&self.keys()), image.header.clone())?;
        if !image.clusters.is_empty() {
            image.copy_cluster(0, &mut writer)?;
        }
        writer.finish(Installation::default()).map(|()| draft)
    }

    fn write(
        &self,
        number: u64,
        first: Option<&Cluster>,
        content: Content,
        referenced_files: Vec<String>,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        let keys = self.keys();
        if keys.changed().is_some() {
            return Err(BackupError::ChangedKeys);
        }
        if self.catalogue.images().others().is_some_and(|others| others.have_replaced(&keys)) {
            return Err(OutdatedKeysError.into());
        }
        let now = SystemClock::since_epoch();
        let serial = first.map(|cluster| cluster.info().serial).unwrap_or_default();
        let id = catalog::new_id();
        let header = BackupHeader { id: id.clone(), created: now.as_secs(), serial };
        let unwritten = self.catalogue.images().unwritten(&id);
        let draft = wiping_stack(|| self.write_image(header, &keys, content)).map_err(&unwritten)?;
        // An image counts only if it can be read again.
        let written = draft.rewound().and_then(std::fs::File::try_clone).map_err(&unwritten)?;
        let image = wiping_stack(|| SealedImage::parse(written)?.open(&backup_roots(&keys)))?;
        let described = describe(&image, draft.len().map_err(&unwritten)?);
        let info = BackupInfo {
            parts: BackupParts { referenced_files, ..described.parts },
            millis: millis_of(now),
            reason,
            number,
            ..described
        };
        self.catalogue.add(&info, draft)?;
        self.note_revisions_in(&image);
        self.note_newest_backup();
        drop(image);

        let BackupInfo { id, cluster, users, objects, bytes, .. } = &info;
        if info.parts.is_installation {
            tracing::info!("made {id} of the installation: {bytes} bytes ({reason})");
        } else {
            tracing::info!(
                "made {id} of cluster {cluster}: {users} users, {objects} objects, {bytes} bytes ({reason})"
            );
        }
        Ok(info)
    }

    fn write_image(&self, header: BackupHeader, keys: &KeyRing, content: Content) -> io::Result<ImageFile> {
        let Content { clusters, apis, nested, mut installation } = content;
        let mut draft = self.catalogue.images().draft()?;
        let mut writer = ImageWriter::new(&mut draft, &backup_roots(keys), header)?;
        clusters.into_iter().try_for_each(|cluster| writer.add_cluster(&cluster))?;
        for (api, ApiExport { export, kinds }) in apis {
            let mut counts = [0; 256];
            let records = export.records.inspect(|(key, _)| counts[usize::from(key[0])] += 1);
            writer.add_api(api.name(), records)?;
            let counted = |(name, kind): &(&str, u8)| ((*name).to_owned(), counts[usize::from(*kind)]);
            installation.apis.push(ApiRecords {
                name: api.name().to_owned(),
                revision: export.revision,
                inventory: kinds.iter().map(counted).collect(),
                records: Vec::new(),
            });
        }
        for info in nested {
            match self.nested(&info) {
                Ok((entry, image)) => writer.add_nested(entry, image.rewound()?)?,
                Err(error) => {
                    tracing::warn!("the backup of the installation lacks {}: {error}", info.id);
                    installation.missing.push(info.id.clone());
                }
            }
        }
        let content = self.inventory.get().to_file().into();
        installation.files.push(NamedBytes { name: Inventory::FILE.to_owned(), content });
        writer.finish(Installation { key_ring: keys.to_bytes(), ..installation }).map(|()| draft)
    }
}

/// Returns the entry of a requested backup, as far as its image tells it.
pub(super) fn describe(image: &Image, bytes: u64) -> BackupInfo {
    let BackupHeader { id, created, serial } = image.header.clone();
    let first = image.clusters.iter().find(|cluster| cluster.lineage().serial == serial);
    let cluster = first.map(|first| first.layout.name.clone()).unwrap_or_default();
    let summary = first.map(|first| first.summary).unwrap_or_default();

    BackupInfo {
        id,
        state: BackupState::Ready,
        parts: parts_of(image, &cluster),
        cluster,
        serial,
        created,
        millis: 0,
        reason: BackupReason::Requested,
        never_expires: false,
        delete_at: None,
        source: None,
        bytes,
        users: summary.users,
        objects: summary.objects,
        number: 0,
        cloudhsm_options: first.and_then(|first| first.cloudhsm_options),
        origin: None,
    }
}

/// Describes what an image contains besides the cluster that it's listed under.
fn parts_of(Image { clusters, installation, .. }: &Image, first: &str) -> BackupParts {
    let others = || clusters.iter().filter(|cluster| cluster.layout.name != first);
    BackupParts {
        is_installation: installation.is_whole,
        clusters: others().map(|cluster| cluster.layout.name.clone()).collect(),
        apis: installation.apis.iter().map(|api| api.name.clone()).collect(),
        missing: installation.missing.clone(),
        has_data: others().any(|cluster| cluster.summary.objects > 0)
            || installation.apis.iter().any(ApiRecords::has_data),
        serials: clusters
            .iter()
            .map(|cluster| (cluster.layout.name.clone(), cluster.lineage().serial))
            .collect(),
        ..BackupParts::default()
    }
}
