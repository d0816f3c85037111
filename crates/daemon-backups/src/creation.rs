//! Makes backups of a cluster, and of a whole installation.

use std::collections::BTreeSet;
use std::sync::Weak;

use strongroom_cluster::{Backup, BackupHeader, Cluster, Image, SystemClock};
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState, Part};
use strongroom_daemon_home::AwsApi;
use strongroom_formats::v2::{ApiRecords, Installation, NestedBackup};
use strongroom_model::{BackupParts, NodeId, Profile, is_managed_cluster, is_service_cluster};

use super::entry::{Entry, EntryError};
use super::opened_image::{backup_roots, wiping_stack};
use super::{BackupError, Backups, catalogue, images, millis_of};

/// The records of the AWS APIs.
pub trait RecordSource: Send + Sync {
    /// Returns the records of an API at one revision, or `None` if it has no store. The error says why they
    /// can't be read.
    fn records(&self, api: AwsApi) -> Result<Option<ApiRecords>, String>;

    /// Returns whether the daemon is stopping, and has closed the records.
    fn has_stopped(&self) -> bool;
}

impl Backups {
    /// Includes the records of the AWS APIs from now on.
    pub fn include(&self, records: Weak<dyn RecordSource>) {
        let _ = self.records.set(records);
    }

    /// Makes a backup of a cluster. That of KMS or Private CA includes the service's records.
    pub fn make(&self, cluster: &Cluster, reason: BackupReason) -> Result<BackupInfo, BackupError> {
        let api = AwsApi::of_cluster(cluster.name()).filter(|_| is_service_cluster(cluster.name()));
        let mut installation = Installation::default();
        let clusters = self.snapshot(&[cluster], api.as_slice(), &mut installation)?;
        self.write(self.catalogue.next_number(), Some(cluster), clusters, installation, reason)
    }

    /// Makes a backup of the whole installation. It's listed under `first`. `installation` has the files.
    pub fn make_whole(
        &self,
        first: Option<&Cluster>,
        all: &[&Cluster],
        address_of: impl Fn(&str, NodeId) -> Option<String>,
        mut installation: Installation,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        // A backup of a cluster that begins meanwhile is the newer one.
        let number = self.catalogue.next_number();
        let mut clusters = self.snapshot(all, &AwsApi::ALL, &mut installation)?;
        clusters.sort_by_key(|backup| first.is_none_or(|first| first.name() != backup.layout.name));
        for Backup { layout, .. } in &mut clusters {
            for (node, address) in &mut layout.nodes {
                *address = address_of(&layout.name, NodeId(*node));
            }
        }
        for info in self.of_cloudhsm_api() {
            match self.nested(&info) {
                Ok(nested) => installation.backups.push(nested),
                Err(error) => {
                    tracing::warn!("the backup of the installation lacks {}: {error}", info.id);
                    installation.missing.push(info.id);
                }
            }
        }
        self.write(number, first, clusters, Installation { is_whole: true, ..installation }, reason)
    }

    /// Adds a backup that was inside another, unless this home directory has it intact.
    pub fn add_nested(&self, nested: &NestedBackup) -> Result<(), BackupError> {
        let unreadable =
            |error| BackupError::UnreadableEntry { id: "a backup in the image".to_owned(), error };
        let info = Entry::read(&nested.entry).map_err(unreadable)?;
        if !images::is_id(&info.id) {
            return Err(unreadable(EntryError::OtherId));
        }
        self.intact_image(&info.id).map(drop).or_else(|_| self.catalogue.add(&info, &nested.image))
    }

    /// Reads records and clusters while both change, so that each record has its key material. A service
    /// creates material before its record, so the clusters are read last. Material that is destroyed
    /// meanwhile comes from an earlier look. No lock is needed, which other machines wouldn't respect.
    fn snapshot(
        &self,
        clusters: &[&Cluster],
        apis: &[AwsApi],
        installation: &mut Installation,
    ) -> Result<Vec<Backup>, BackupError> {
        let earlier =
            clusters.iter().map(|cluster| is_service_cluster(cluster.name()).then(|| cluster.snapshot()));
        let earlier: Vec<_> = earlier.map(Option::transpose).collect::<Result<_, _>>()?;
        if let Some(source) = self.records.get() {
            for api in apis {
                let source = source.upgrade().ok_or(BackupError::Stopping)?;
                match source.records(*api) {
                    Ok(records) => installation.apis.extend(records),
                    Err(_) if source.has_stopped() => return Err(BackupError::Stopping),
                    Err(cause) => {
                        tracing::warn!("a backup lacks {}: {cause}", Part::Api(*api));
                        installation.missing.push(Part::Api(*api).to_string());
                    }
                }
            }
        }
        let later = |(cluster, earlier): (&&Cluster, Option<Backup>)| {
            let mut backup = cluster.snapshot()?;
            if let Some(earlier) = earlier {
                backup.keep_objects_of(earlier);
            }
            Ok(backup)
        };
        clusters.iter().zip(earlier).map(later).collect()
    }

    /// Returns the backups that are resources of the CloudHSM API rather than history: the newest of each
    /// cluster, copies, and those that never expire.
    fn of_cloudhsm_api(&self) -> Vec<BackupInfo> {
        let mut seen = BTreeSet::new();
        let all = self.list(None).into_iter().rev();
        all.filter(|info| info.state == BackupState::Ready && is_managed_cluster(&info.cluster))
            .filter(|info| info.origin.is_some() || seen.insert(info.cluster.clone()) || info.never_expires)
            .collect()
    }

    fn nested(&self, info: &BackupInfo) -> Result<NestedBackup, BackupError> {
        let image = if info.parts.is_installation {
            // Otherwise each backup of the installation would contain the one before.
            let mut image = Image { installation: Installation::default(), ..self.read(&info.id)? };
            image.clusters.truncate(1);
            image.seal(&backup_roots(&self.keys()))?
        } else {
            self.intact_image(&info.id)?
        };
        let info = BackupInfo { parts: BackupParts::default(), bytes: image.len() as u64, ..info.clone() };
        Ok(NestedBackup { entry: Entry::encode(&info), image })
    }

    fn write(
        &self,
        number: u64,
        first: Option<&Cluster>,
        clusters: Vec<Backup>,
        installation: Installation,
        reason: BackupReason,
    ) -> Result<BackupInfo, BackupError> {
        let keys = self.keys();
        if keys.changed().is_some() {
            return Err(BackupError::ChangedKeys);
        }
        let now = SystemClock::since_epoch();
        let first = first.map(Cluster::info);
        let (own, others) = clusters.split_at(usize::from(first.is_some()));
        let summary = own.first().map(Backup::summary).unwrap_or_default();
        let emulated = first.as_ref().filter(|info| info.profile == Profile::CloudHsm);
        let cloudhsm_options = emulated.map(|info| info.cloudhsm_options);
        let (cluster, serial) = first.map(|info| (info.name, info.serial)).unwrap_or_default();
        let parts = BackupParts {
            is_installation: installation.is_whole,
            clusters: others.iter().map(|backup| backup.layout.name.clone()).collect(),
            apis: installation.apis.iter().map(|api| api.name.clone()).collect(),
            missing: installation.missing.clone(),
            has_data: others.iter().any(|backup| backup.summary().objects > 0)
                || installation.apis.iter().any(ApiRecords::has_data),
        };
        let id = catalogue::new_id();
        let roots = backup_roots(&keys);
        let header = BackupHeader { id: id.clone(), created: now.as_secs(), serial: serial.clone() };
        let installation = Installation { key_ring: keys.to_bytes(), ..installation };
        let image = wiping_stack(|| {
            let image = Image { header, clusters, installation }.seal(&roots)?;
            // An image counts only if it can be read again.
            Image::read(&roots, &image).map(|_| image)
        })?;
        let info = BackupInfo {
            id,
            state: BackupState::Ready,
            cluster,
            serial,
            created: now.as_secs(),
            millis: millis_of(now),
            reason,
            never_expires: false,
            delete_at: None,
            source: None,
            bytes: image.len() as u64,
            users: summary.users,
            objects: summary.objects,
            number,
            cloudhsm_options,
            origin: None,
            parts,
        };
        self.catalogue.add(&info, &image)?;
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
}
