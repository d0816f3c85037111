//! Makes, stores and deletes the backups of a home directory's clusters.
//!
//! The images are in `backups/` in the home directory, or in a bucket (`images`). The home directory also
//! has the properties of each backup (`Catalogue`). Several machines share a list in etcd
//! (`shared_list`). [`strongroom_cluster::Image`] reads and writes the images.

#![forbid(unsafe_code)]

mod archive_file;
mod archive_store;
mod bucket;
mod catalog;
mod creation;
mod entry;
mod error;
mod health;
mod inventory;
mod lineage;
mod local_list;
mod lost_entries;
mod opened_archive;
mod policy;
mod replication;
mod shared_list;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use strongroom_cluster::{Cluster, SystemClock};
use strongroom_daemon_control::{BackupInfo, BackupOrigin, BackupReason, BackupState};
use strongroom_daemon_home::{Home, InventoryFile, KeyRing};
use strongroom_store::Store;

use bucket::Bucket;
use catalog::Catalogue;
use health::Check;

pub use archive_file::ImageFile;
pub use archive_store::{OtherMachines, check_file};
pub use bucket::{BucketConfig, BucketError};
pub use creation::{ApiExport, RecordSource};
pub use error::{BackupError, OpenError, OutdatedKeysError};
pub use inventory::lacking_parts;
pub use opened_archive::{OpenedImage, open_file, verify_file, wiping_stack};
pub use policy::{BackupPolicy, RetentionError};

/// The backups of a home directory.
pub struct Backups {
    home: Home,
    inventory: Arc<InventoryFile>,
    keys: RwLock<Arc<KeyRing>>,
    records: OnceLock<Weak<dyn RecordSource>>,
    /// The last check of each image, by the id of its backup.
    checks: Mutex<BTreeMap<String, Check>>,
    catalogue: Catalogue,
    policy: BackupPolicy,
    /// The clusters whose backups the AWS API expires.
    left: Mutex<BTreeSet<String>>,
    /// The last request for each image that only other machines can have, by the id of its backup.
    requests: Mutex<BTreeMap<String, replication::Request>>,
}

impl Backups {
    /// Opens the catalogue.
    pub fn open(home: &Home, keys: &Arc<KeyRing>, policy: BackupPolicy) -> Result<Self, OpenError> {
        let bucket = policy.bucket.as_ref().map(Bucket::new).transpose()?;
        let catalogue = Catalogue::open(&home.backups(), bucket)?;
        Ok(Self {
            home: home.clone(),
            inventory: Arc::new(InventoryFile::new(home)),
            keys: RwLock::new(Arc::clone(keys)),
            records: OnceLock::new(),
            checks: Mutex::default(),
            catalogue,
            policy,
            left: Mutex::default(),
            requests: Mutex::default(),
        })
    }

    /// Returns the home directory.
    pub const fn home(&self) -> &Home {
        &self.home
    }

    /// Returns what the installation must have, and so which backups it needs.
    pub const fn inventory(&self) -> &Arc<InventoryFile> {
        &self.inventory
    }

    /// Returns the IDs of the backups that must not expire, because each is the newest with some part.
    pub fn needed(&self) -> BTreeSet<String> {
        self.needed_among(&self.list(None))
    }

    fn needed_among(&self, all: &[Arc<BackupInfo>]) -> BTreeSet<String> {
        lineage::needed(all, &self.inventory.get(), self.catalogue.images().others().is_some())
    }

    /// Notes that a cluster was deleted. Its last backup then expires as others do.
    pub fn note_deletion(&self, cluster: &str, serial: Option<&str>) {
        let is_own = |info: &Arc<BackupInfo>| {
            info.source.is_none() && serial.is_none_or(|serial| info.serial == serial)
        };
        let last = self.list(Some(cluster)).into_iter().rfind(is_own);
        if let Some(Err(error)) = last.map(|info| self.catalogue.mark_final(&info.id)) {
            tracing::warn!("the last backup of cluster {cluster} stays until somebody deletes it: {error}");
        }
    }

    /// Uses other root keys from now on.
    pub fn set_keys(&self, keys: &Arc<KeyRing>) {
        *self.keys.write() = Arc::clone(keys);
        self.checks.lock().clear();
    }

    /// Forgets all backups, after their files were moved away.
    pub fn forget_all(&self) {
        self.catalogue.forget_all();
        self.note_newest_backup();
    }

    fn keys(&self) -> Arc<KeyRing> {
        Arc::clone(&self.keys.read())
    }

    /// Shares the backups with other machines from now on. `store` has the list.
    pub fn share(&self, store: Arc<dyn Store>, others: Arc<dyn OtherMachines>) -> Result<(), BackupError> {
        self.catalogue.images().share(others);
        self.catalogue.share(store)
    }

    /// Applies what other machines have changed.
    pub fn catch_up(&self) -> Result<(), BackupError> {
        self.catalogue.catch_up()
    }

    /// Opens an image that is on this machine.
    pub fn image_here(&self, id: &str) -> Option<ImageFile> {
        self.catalogue.images().open_here(id)
    }

    /// Returns the backups of all clusters or of one, the oldest first.
    pub fn list(&self, cluster: Option<&str>) -> Vec<Arc<BackupInfo>> {
        let mut all = self.catalogue.list();
        all.retain(|info| cluster.is_none_or(|name| info.cluster == name));
        for info in all.iter_mut().filter(|info| info.state == BackupState::Ready) {
            if self.is_damaged(&info.id) {
                Arc::make_mut(info).state = BackupState::Damaged;
            }
        }
        all
    }

    /// Creates a copy that doesn't expire, or writes the image to a file.
    pub fn copy(&self, id: &str, to: Option<&Path>) -> Result<BackupInfo, BackupError> {
        let info = self.catalogue.ready(id)?;
        let image = self.intact_image(id)?;
        if let Some(path) = to {
            self.catalogue.images().export(id, &image, path)?;
            return Ok(info);
        }
        let now = SystemClock::since_epoch();
        let copy = BackupInfo {
            id: catalog::new_id(),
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
        self.add_copy(&copy, &image)?;
        Ok(copy)
    }

    /// Creates a copy for an account and a region, or for a new cluster. It has the time of its source.
    pub fn copy_for(&self, id: &str, origin: BackupOrigin) -> Result<BackupInfo, BackupError> {
        let info = self.catalogue.ready(id)?;
        let image = self.intact_image(id)?;
        let copy = BackupInfo {
            id: catalog::new_id(),
            reason: BackupReason::Copied,
            source: Some(info.id.clone()),
            never_expires: false,
            number: self.catalogue.next_number(),
            origin: Some(origin),
            ..info
        };
        self.add_copy(&copy, &image)?;
        Ok(copy)
    }

    fn add_copy(&self, info: &BackupInfo, image: &ImageFile) -> Result<(), BackupError> {
        let images = self.catalogue.images();
        let copy = || {
            let mut draft = images.draft()?;
            std::io::copy(&mut image.rewound()?, &mut draft).map(|_| draft)
        };
        self.catalogue.add(info, copy().map_err(images.unwritten(&info.id))?)
    }

    /// Returns the certificate of the cluster in a backup, as PEM.
    pub fn certificate_in(&self, id: &str) -> Result<Option<String>, BackupError> {
        Ok(self.read(id)?.clusters.first().and_then(|cluster| cluster.certificate.clone()))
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
        let is_left = |info: &BackupInfo| self.left.lock().contains(&info.cluster);
        let now = SystemClock::since_epoch().as_secs();
        // An expired backup would be deleted again at once.
        self.catalogue.undelete(id, |info| !is_left(info) && self.policy.is_past_retention(info, now))
    }

    /// Sets whether the retention policy ignores a backup.
    pub fn keep(&self, id: &str, forever: bool) -> Result<BackupInfo, BackupError> {
        self.catalogue.keep(id, forever)
    }

    /// Returns the time between backups of a cluster, in seconds.
    pub fn interval(&self) -> u64 {
        self.policy.interval()
    }

    /// Returns the reason for a backup of the cluster, if one is due.
    pub fn due(&self, cluster: &Cluster, now: u64) -> Option<BackupReason> {
        let info = cluster.info();
        let all = self.list(None);
        // One that somebody else looks after may have been there before, under another serial number.
        if self.left.lock().contains(&info.name) {
            let own: Vec<_> = all
                .into_iter()
                .filter(|backup| backup.cluster == info.name)
                .map(|backup| {
                    Arc::new(BackupInfo { serial: info.serial.clone(), ..Arc::unwrap_or_clone(backup) })
                })
                .collect();
            return self.policy.due(&own, &info.serial, info.initialized, now);
        }
        self.policy.due(&all, &info.serial, info.initialized, now)
    }

    /// Returns whether a backup of the whole installation is due.
    pub fn is_installation_due(&self, now: u64) -> bool {
        self.policy.is_installation_due(&self.list(None), now)
    }

    /// Moves images to the bucket, the oldest first. Stops at the first error and returns it; the images that
    /// are left stay in the home directory.
    pub fn move_out(&self) -> Result<(), BackupError> {
        let images = self.catalogue.images();
        if !images.has_bucket() {
            return Ok(());
        }

        let all = self.catalogue.list();
        let nested = BTreeSet::from_iter(self.of_cloudhsm_api().iter().map(|info| info.id.clone()));
        for BackupInfo { id, .. } in all.iter().map(Arc::as_ref) {
            if images.move_out(id)? {
                tracing::info!("{id} is in the bucket");
            }
            if !nested.contains(id) {
                images.uncache(id)?;
            }
        }

        // A backup of the installation includes these, and must not wait for the bucket.
        for id in nested.iter().filter(|id| images.open_cached(id).is_none()) {
            match self.intact_image(id) {
                // That is a trouble of its own.
                Err(_) if self.is_damaged(id) => {}
                download => images.cache(id, download?)?,
            }
        }
        Ok(())
    }

    /// Schedules the deletion of expired backups, and deletes those whose time has come. The next call
    /// repeats failed deletions. `now` must not follow jumps of the clock.
    pub fn sweep(&self, now: u64) -> Result<(), BackupError> {
        let mut all = self.list(None);
        let needed = self.needed_among(&all);
        let left = self.left.lock().clone();
        all.retain(|info| info.state == BackupState::PendingDeletion || !left.contains(&info.cluster));

        let expired = BTreeSet::from_iter(self.policy.expired(&all, now, &needed));
        for info in all.iter().filter(|info| expired.contains(&info.id)) {
            if info.state != BackupState::PendingDeletion {
                self.catalogue.expire(&info.id, now + policy::DELETION_WINDOW)?;
                continue;
            }
            self.note_newest_backup();
            let purged = self.catalogue.purge(info);
            if purged
                .map_err(|error| BackupError::NotPurged { id: info.id.clone(), error: Box::new(error) })?
            {
                tracing::info!("{} is permanently deleted", info.id);
            }
        }
        Ok(())
    }
}

/// Returns the milliseconds of a time after its last full second.
fn millis_of(instant: Duration) -> u16 {
    u16::try_from(instant.subsec_millis()).unwrap_or(0)
}
