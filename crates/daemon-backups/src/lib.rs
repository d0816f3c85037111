//! Makes, stores and deletes the backups of a home directory's clusters.
//!
//! The images are in `backups/` in the home directory, or in a bucket (`images`). The home directory also
//! has the properties of each backup (`Catalogue`). Several machines share a list in etcd
//! (`shared_list`). [`strongroom_cluster::Backup`] reads and writes the images.

#![forbid(unsafe_code)]

mod bucket;
mod catalogue;
mod entry;
mod error;
mod images;
mod local_list;
mod policy;
mod shared_list;

/// Derives the two keys that encrypt all images.
fn backup_roots(keys: &RootKeys) -> BackupRoots {
    BackupRoots::new(&keys.maker.to_bytes(), &keys.root.derive("backup service root").to_bytes())
}

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_cluster::{Backup, BackupRoots, Cluster, ClusterError, SystemClock};
use strongroom_daemon_control::{
    BackupInfo, BackupOrigin, BackupReason, BackupSource, BackupState, VerifiedBackup,
};
use strongroom_daemon_home::{Home, RootKeys, files};
use strongroom_model::Profile;
use strongroom_store::Store;

use bucket::Bucket;
use catalogue::Catalogue;

pub use bucket::{BucketConfig, BucketError};
pub use error::{BackupError, OpenError};
pub use images::OtherImages;
pub use policy::{BackupPolicy, RetentionError};

/// How long an image that no other machine could send isn't requested again.
const REQUEST_AGAIN: Duration = Duration::from_secs(60);

/// The backups of a home directory.
pub struct Backups {
    roots: RwLock<BackupRoots>,
    catalogue: Catalogue,
    policy: BackupPolicy,
    /// The clusters whose backups the AWS API expires.
    left: Mutex<BTreeSet<String>>,
    /// When images that no other machine could send are requested again.
    next_request: Mutex<BTreeMap<String, Instant>>,
}

impl Backups {
    /// Opens the catalogue.
    pub fn open(home: &Home, keys: &RootKeys, policy: BackupPolicy) -> Result<Self, OpenError> {
        let bucket = policy.bucket.as_ref().map(Bucket::new).transpose()?;
        let catalogue = Catalogue::open(&home.backups(), bucket)?;
        let roots = RwLock::new(backup_roots(keys));
        Ok(Self { roots, catalogue, policy, left: Mutex::default(), next_request: Mutex::default() })
    }

    /// Begins anew with other root keys, after the files were moved away.
    pub fn switch_root_keys(&self, keys: &RootKeys) {
        self.catalogue.forget_all();
        *self.roots.write() = backup_roots(keys);
    }

    /// Shares the backups with other machines from now on. `store` has the list.
    pub fn share(&self, store: Arc<dyn Store>, others: Arc<dyn OtherImages>) -> Result<(), BackupError> {
        self.catalogue.images().share(others);
        self.catalogue.share(store)
    }

    /// Applies what other machines have changed.
    pub fn catch_up(&self) -> Result<(), BackupError> {
        self.catalogue.catch_up()
    }

    /// Returns an image that is on this machine.
    pub fn image_here(&self, id: &str) -> Option<Vec<u8>> {
        self.catalogue.images().read_here(id)
    }

    /// Copies one image that only other machines have, so that a backup outlives the machine that made it.
    pub fn copy_from_others(&self) {
        let now = Instant::now();
        let is_due =
            |info: &BackupInfo| self.next_request.lock().get(&info.id).is_none_or(|next| now >= *next);
        let Some(info) = self.catalogue.without_image().into_iter().find(is_due) else { return };
        let copied = self.catalogue.image(&info.id).and_then(|image| {
            Backup::read(&self.roots.read(), &image)?;
            self.catalogue.add_copy(&info.id, &image)
        });
        match copied {
            Ok(()) => {
                self.next_request.lock().remove(&info.id);
                tracing::info!("copied {} from another machine", info.id);
            }
            Err(problem) => {
                self.next_request.lock().insert(info.id.clone(), now + REQUEST_AGAIN);
                tracing::info!("{} isn't on this machine yet: {problem}", info.id);
            }
        }
    }

    /// Makes a backup of a cluster.
    pub fn make(&self, cluster: &Cluster, reason: BackupReason) -> Result<BackupInfo, BackupError> {
        let id = catalogue::new_id();
        let now = SystemClock::since_epoch();
        let image = cluster.back_up(&self.roots.read(), &id, now.as_secs())?;
        // An image that can't be read again is none.
        let made = Backup::read(&self.roots.read(), &image)?;
        let summary = made.summary();
        let info = BackupInfo {
            id,
            state: BackupState::Ready,
            cluster: cluster.name().to_owned(),
            serial: cluster.info().serial,
            created: now.as_secs(),
            millis: millis_of(now),
            reason,
            never_expires: false,
            delete_at: None,
            source: None,
            bytes: image.len() as u64,
            users: summary.users,
            objects: summary.objects,
            number: self.catalogue.next_number(),
            cloudhsm_options: (cluster.info().profile == Profile::CloudHsm)
                .then(|| cluster.info().cloudhsm_options),
            origin: None,
            parts: Default::default(),
        };
        self.catalogue.add(&info, &image)?;
        tracing::info!(
            "made {} of cluster {}: {} users, {} objects, {} bytes ({reason})",
            info.id,
            info.cluster,
            info.users,
            info.objects,
            info.bytes
        );
        Ok(info)
    }

    /// Returns the backups of all clusters or of one, the oldest first.
    pub fn list(&self, cluster: Option<&str>) -> Vec<BackupInfo> {
        let mut all = self.catalogue.list();
        all.retain(|info| cluster.is_none_or(|name| info.cluster == name));
        all
    }

    /// Reads and verifies an image, with the root keys of this home directory or with others. Returns whether
    /// it needed the others.
    pub fn read_with(
        &self,
        source: &BackupSource,
        others: Option<&RootKeys>,
    ) -> Result<(Backup, bool), BackupError> {
        let image = self.image(source)?;
        let read = match (Backup::read(&self.roots.read(), &image), others) {
            (Err(ClusterError::OtherBackupKeys), Some(others)) => {
                Backup::read(&backup_roots(others), &image).map(|backup| (backup, true))
            }
            (read, _) => read.map(|backup| (backup, false)),
        };
        Ok(read?)
    }

    fn image(&self, source: &BackupSource) -> Result<Vec<u8>, BackupError> {
        match source {
            BackupSource::Id(id) => self.catalogue.image(id),
            BackupSource::File(path) => Ok(images::read_image(path)?),
        }
    }

    /// Reads and verifies an image.
    fn read(&self, source: &BackupSource) -> Result<Backup, BackupError> {
        self.read_with(source, None).map(|(backup, _)| backup)
    }

    /// Verifies an image, and returns its properties.
    pub fn verify(
        &self,
        source: &BackupSource,
        others: Option<&RootKeys>,
    ) -> Result<VerifiedBackup, BackupError> {
        let (backup, _) = self.read_with(source, others)?;
        let (header, summary) = (backup.header(), backup.summary());
        Ok(VerifiedBackup {
            id: header.id.clone(),
            serial: header.serial.clone(),
            created: header.created,
            users: summary.users,
            objects: summary.objects,
        })
    }

    /// Creates a copy that doesn't expire, or writes the image to a file.
    pub fn copy(&self, id: &str, to: Option<&Path>) -> Result<BackupInfo, BackupError> {
        let info = self.catalogue.ready(id)?;
        let image = self.catalogue.image(id)?;
        Backup::read(&self.roots.read(), &image)?;
        if let Some(path) = to {
            files::write_new(path, &image)?;
            return Ok(info);
        }
        let now = SystemClock::since_epoch();
        let copy = BackupInfo {
            id: catalogue::new_id(),
            created: now.as_secs(),
            millis: millis_of(now),
            reason: BackupReason::Copied,
            source: Some(info.id.clone()),
            never_expires: false,
            // It keeps its source's number: what is in it is no newer, and a cluster without nodes comes back
            // from the newest.
            origin: None,
            ..info
        };
        self.catalogue.add(&copy, &image)?;
        Ok(copy)
    }

    /// Creates a copy for an account and a region, or for a new cluster. It has the time of its source.
    pub fn copy_for(&self, id: &str, origin: BackupOrigin) -> Result<BackupInfo, BackupError> {
        let info = self.catalogue.ready(id)?;
        let image = self.catalogue.image(id)?;
        Backup::read(&self.roots.read(), &image)?;
        let copy = BackupInfo {
            id: catalogue::new_id(),
            reason: BackupReason::Copied,
            source: Some(info.id.clone()),
            never_expires: false,
            number: self.catalogue.next_number(),
            origin: Some(origin),
            ..info
        };
        self.catalogue.add(&copy, &image)?;
        Ok(copy)
    }

    /// Returns the certificate of the cluster in a backup, as PEM.
    pub fn certificate_in(&self, id: &str) -> Result<Option<String>, BackupError> {
        Ok(self.read(&BackupSource::Id(id.to_owned()))?.certificate())
    }

    /// Stops expiring the backups of these clusters. Backups whose deletion is scheduled are still deleted.
    pub fn leave(&self, clusters: &[String]) {
        self.left.lock().extend(clusters.iter().cloned());
    }

    /// Schedules the deletion of a backup.
    pub fn delete_at(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.catalogue.delete(id, at)
    }

    /// Schedules the deletion of a backup in seven days.
    pub fn delete(&self, id: &str, now: u64) -> Result<BackupInfo, BackupError> {
        self.catalogue.delete(id, now + policy::DELETION_WINDOW)
    }

    /// Cancels the deletion of a backup.
    pub fn undelete(&self, id: &str) -> Result<BackupInfo, BackupError> {
        self.catalogue.undelete(id)
    }

    /// Sets whether the retention policy ignores a backup.
    pub fn keep(&self, id: &str, forever: bool) -> Result<BackupInfo, BackupError> {
        self.catalogue.keep(id, forever)
    }

    /// Returns the time between backups of a cluster, in seconds.
    pub fn interval(&self) -> u64 {
        u64::from(self.policy.every_hours) * 3600
    }

    /// Returns the reason for a backup of the cluster, if one is due.
    pub fn due(&self, cluster: &Cluster, now: u64) -> Option<BackupReason> {
        let info = cluster.info();
        let all = self.catalogue.list();
        // One that somebody else looks after may have been there before, under another serial number.
        if self.left.lock().contains(&info.name) {
            let own: Vec<_> = all
                .into_iter()
                .filter(|backup| backup.cluster == info.name)
                .map(|backup| BackupInfo { serial: info.serial.clone(), ..backup })
                .collect();
            return self.policy.due(&own, &info.serial, info.initialized, now);
        }
        self.policy.due(&all, &info.serial, info.initialized, now)
    }

    /// Moves images to the bucket, the oldest first. Stops at the first error and returns it; the images that
    /// are left stay in the home directory.
    pub fn move_out(&self) -> Result<(), BackupError> {
        for info in self.catalogue.list() {
            if self.catalogue.images().move_out(&info.id)? {
                tracing::info!("{} is in the bucket", info.id);
            }
        }
        Ok(())
    }

    /// Deletes expired backups. The next call repeats failed deletions.
    pub fn sweep(&self, now: u64) -> Result<(), BackupError> {
        let mut all = self.catalogue.list();
        let left = self.left.lock().clone();
        all.retain(|info| info.state == BackupState::PendingDeletion || !left.contains(&info.cluster));
        let expired = self.policy.expired(&all, now);
        for info in all.iter().filter(|info| expired.contains(&info.id)) {
            let purged = self.catalogue.purge(info);
            if purged
                .map_err(|error| BackupError::NotPurged { id: info.id.clone(), error: Box::new(error) })?
            {
                tracing::info!("{} is gone for good", info.id);
            }
        }
        Ok(())
    }
}

/// Returns the milliseconds of a time after its last full second.
fn millis_of(instant: Duration) -> u16 {
    u16::try_from(instant.subsec_millis()).unwrap_or(0)
}
