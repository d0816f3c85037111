//! Creates, stores, verifies and deletes the backups of a data directory.
//!
//! A backup consists of an encrypted *archive* and a catalog *entry* with its properties. The archive's file
//! is named `ID.image`, and messages also use that word.
//!
//! A backup covers one cluster, or a whole *installation*: all *parts* of a data directory. A part is a
//! cluster, the records of one AWS API, or the configuration files. The *inventory* lists the parts that must
//! exist, and the newest backup of each listed part never expires.
//!
//! [`Backups`] is the entry point, and the modules add its methods:
//!
//! - `creation` writes archives and `opened_archive` reads them, in the format of
//!   [`strongroom_cluster::Archive`].
//! - `archive_store` keeps archives in `backups/` in the data directory, or in an S3 `bucket`.
//! - `catalog` keeps the entries in the same directory, and shares them with other machines through etcd.
//! - `policy` decides when backups are created and when they expire, and `health` finds corrupt archives.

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
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use strongroom_cluster::{Cluster, SystemClock};
use strongroom_daemon_control::{BackupInfo, BackupOrigin, BackupReason, BackupState};
use strongroom_daemon_home::{Home, InventoryFile, KeyRing};
use strongroom_store::Store;

use bucket::Bucket;
use catalog::Catalog;
use health::ArchiveCheck;
use replication::LastRequest;

pub use archive_file::ArchiveFile;
pub use archive_store::{OtherMachines, check_file};
pub use bucket::{BucketConfig, BucketError};
pub use creation::{ApiExport, RecordSource};
pub use error::{BackupError, ExportError, OpenError, OutdatedKeysError};
pub use inventory::missing_parts;
pub use opened_archive::{OpenedArchive, open_file, verify_file, wiping_stack};
pub use policy::{BackupPolicy, RetentionError};

/// The backups of a data directory. All times in its methods are in seconds since 1970.
pub struct Backups {
    home: Home,
    inventory: Arc<InventoryFile>,
    keys: RwLock<Arc<KeyRing>>,
    record_source: OnceLock<Weak<dyn RecordSource>>,
    catalog: Catalog,
    policy: BackupPolicy,
    /// The most recent check of each archive, by backup ID.
    checks: Mutex<BTreeMap<String, ArchiveCheck>>,
    /// The clusters whose backups expire by the rules of the CloudHSM API instead of by `policy`.
    delegated_clusters: Mutex<BTreeSet<String>>,
    /// For each archive that this machine is missing, its most recent request to other machines, by backup
    /// ID.
    last_requests: Mutex<BTreeMap<String, LastRequest>>,
}

impl Backups {
    /// Reads the catalog of a data directory. Doesn't contact the bucket, and doesn't load the inventory.
    pub fn open(home: &Home, keys: &Arc<KeyRing>, policy: BackupPolicy) -> Result<Self, OpenError> {
        let bucket = policy.bucket.as_ref().map(Bucket::new).transpose()?;
        let catalog = Catalog::open(&home.backups(), bucket)?;

        Ok(Self {
            home: home.clone(),
            inventory: Arc::new(InventoryFile::new(home)),
            keys: RwLock::new(Arc::clone(keys)),
            record_source: OnceLock::new(),
            catalog,
            policy,
            checks: Mutex::default(),
            delegated_clusters: Mutex::default(),
            last_requests: Mutex::default(),
        })
    }

    /// Returns the data directory to which the backups belong.
    pub const fn home(&self) -> &Home {
        &self.home
    }

    /// Returns the inventory, which determines which backups must be kept.
    pub const fn inventory(&self) -> &Arc<InventoryFile> {
        &self.inventory
    }

    /// Returns the IDs of the backups that must not expire, because each is the newest backup of some part.
    pub fn protected_ids(&self) -> BTreeSet<String> {
        self.protected_ids_among(&self.list(None))
    }

    fn protected_ids_among(&self, backups: &[Arc<BackupInfo>]) -> BTreeSet<String> {
        let inventory = self.inventory.get();
        let is_shared = self.catalog.archives().other_machines().is_some();
        lineage::protected_ids(backups, &inventory, is_shared)
    }

    /// Records that a cluster was deleted, so that its last backup can expire like any other backup.
    pub fn record_deletion(&self, cluster: &str, serial: Option<&str>) {
        let last_backup = self
            .list(Some(cluster))
            .into_iter()
            .rfind(|info| info.source.is_none() && serial.is_none_or(|serial| info.serial == serial));

        if let Some(info) = last_backup
            && let Err(error) = self.catalog.mark_final(&info.id)
        {
            tracing::warn!("the last backup of cluster {cluster} will be kept until you delete it: {error}");
        }
    }

    /// Switches to other root keys. Discards the results of earlier checks, which depended on the old keys.
    pub fn set_keys(&self, keys: &Arc<KeyRing>) {
        *self.keys.write() = Arc::clone(keys);
        self.checks.lock().clear();
    }

    /// Empties the catalog. The caller must have moved the files of all backups away.
    pub fn clear(&self) {
        self.catalog.clear();
        self.record_newest_backup();
    }

    /// Starts sharing the backups with other machines. `store` contains the shared list.
    pub fn share(&self, store: Arc<dyn Store>, others: Arc<dyn OtherMachines>) -> Result<(), BackupError> {
        self.catalog.archives().set_other_machines(others);
        self.catalog.share(store)
    }

    /// Applies other machines' changes to the catalog, and publishes this machine's new backups.
    pub fn catch_up(&self) -> Result<(), BackupError> {
        self.catalog.catch_up()
    }

    /// Opens a backup's archive only if it's in the data directory. Doesn't verify the archive.
    pub fn open_local_archive(&self, id: &str) -> Option<ArchiveFile> {
        self.catalog.archives().open_local(id)
    }

    /// Returns the backups that are listed under `cluster`, or all backups, oldest first. A backup whose
    /// archive failed its last check has the state [`BackupState::Damaged`].
    pub fn list(&self, cluster: Option<&str>) -> Vec<Arc<BackupInfo>> {
        let mut backups = self.catalog.list();
        backups.retain(|info| cluster.is_none_or(|name| info.cluster == name));

        for info in &mut backups {
            if info.state == BackupState::Ready && self.is_corrupt(&info.id) {
                Arc::make_mut(info).state = BackupState::Damaged;
            }
        }
        backups
    }

    /// Writes a backup's archive to the new file `target`, and returns the backup's entry.
    pub fn export(&self, id: &str, target: &Path) -> Result<BackupInfo, BackupError> {
        let info = self.catalog.find_active(id)?;
        let archive = self.open_intact(id)?;
        self.catalog.archives().export(id, &archive, target)?;
        Ok(info)
    }

    /// Adds a copy of a backup to the catalog, and returns the copy's entry. Copies don't expire.
    pub fn copy(&self, id: &str) -> Result<BackupInfo, BackupError> {
        let original = self.catalog.find_active(id)?;
        let archive = self.open_intact(id)?;

        let now = SystemClock::since_epoch();
        let copy = BackupInfo {
            id: catalog::new_id(),
            created: now.as_secs(),
            millis: subsec_millis(now),
            reason: BackupReason::Copied,
            source: Some(original.id.clone()),
            // A copy doesn't need `never_expires`, because the policy exempts every backup with a `source`.
            never_expires: false,
            origin: None,
            // Keep the original's position in the order of backups, because the content is no newer. A
            // cluster without nodes is restored from its newest backup, and must not come back with outdated
            // content.
            number: original.number,
            ..original
        };
        self.add_copy(&copy, &archive)?;
        Ok(copy)
    }

    /// Copies a backup for the CloudHSM API: to an account and a region, or for a new cluster. The copy keeps
    /// the original's creation time.
    pub fn copy_for_cloudhsm_api(&self, id: &str, origin: BackupOrigin) -> Result<BackupInfo, BackupError> {
        let original = self.catalog.find_active(id)?;
        let archive = self.open_intact(id)?;

        let copy = BackupInfo {
            id: catalog::new_id(),
            reason: BackupReason::Copied,
            source: Some(original.id.clone()),
            never_expires: false,
            // A new number makes this copy the newest backup of the original's cluster. Unlike in `copy`,
            // that is safe, because the API never restores that cluster from a backup with an `origin`.
            number: self.catalog.next_number(),
            origin: Some(origin),
            ..original
        };
        self.add_copy(&copy, &archive)?;
        Ok(copy)
    }

    fn add_copy(&self, info: &BackupInfo, archive: &ArchiveFile) -> Result<(), BackupError> {
        let archives = self.catalog.archives();
        let write_error = archives.write_error(&info.id);

        let mut draft = archives.create_draft().map_err(&write_error)?;
        let mut source = archive.rewound().map_err(&write_error)?;
        io::copy(&mut source, &mut draft).map_err(&write_error)?;
        self.catalog.add(info, draft)
    }

    /// Returns the certificate of the first cluster in a backup, as PEM.
    pub fn certificate_in(&self, id: &str) -> Result<Option<String>, BackupError> {
        Ok(self.read(id)?.clusters.first().and_then(|cluster| cluster.certificate.clone()))
    }

    /// Exempts the backups of these clusters from the retention policy, because the CloudHSM API expires them
    /// by its own rules. [`Self::sweep`] still deletes their backups once a deletion is scheduled.
    pub fn delegate_retention(&self, clusters: &[String]) {
        self.delegated_clusters.lock().extend(clusters.iter().cloned());
    }

    /// Schedules the deletion of a backup for the time `at`.
    pub fn schedule_deletion_at(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.catalog.schedule_deletion(id, at)
    }

    /// Schedules the deletion of a backup for seven days after `now`. Until then, [`Self::undelete`] can
    /// cancel the deletion.
    pub fn schedule_deletion(&self, id: &str, now: u64) -> Result<BackupInfo, BackupError> {
        self.catalog.schedule_deletion(id, now + policy::DELETION_DELAY_SECS)
    }

    /// Cancels the scheduled deletion of a backup. A backup that is past its retention is also exempted from
    /// expiration, because the next sweep would otherwise schedule its deletion again.
    pub fn undelete(&self, id: &str) -> Result<BackupInfo, BackupError> {
        let now = SystemClock::since_epoch().as_secs();
        self.catalog.undelete(id, |info| {
            !self.is_delegated(&info.cluster) && self.policy.is_past_retention(info, now)
        })
    }

    /// Exempts a backup from the retention policy, or ends that exemption if `never_expires` is false.
    pub fn set_never_expires(&self, id: &str, never_expires: bool) -> Result<BackupInfo, BackupError> {
        self.catalog.set_never_expires(id, never_expires)
    }

    /// Returns the time between scheduled backups of a cluster, in seconds.
    pub fn interval(&self) -> u64 {
        self.policy.interval()
    }

    /// Returns the reason to back up the cluster, or `None` if the schedule requires no backup at `now`.
    pub fn reason_to_back_up(&self, cluster: &Cluster, now: u64) -> Option<BackupReason> {
        let info = cluster.info();
        let mut backups = self.list(None);

        // A cluster of the CloudHSM API may have existed before under another serial number, and the policy
        // selects backups by serial number. To make the earlier backups count, give them the current serial
        // number in this temporary list.
        if self.is_delegated(&info.name) {
            backups.retain(|backup| backup.cluster == info.name);
            for backup in &mut backups {
                Arc::make_mut(backup).serial.clone_from(&info.serial);
            }
        }

        self.policy.reason_to_back_up(&backups, &info.serial, info.initialized, now)
    }

    /// Returns whether the schedule requires a backup of the whole installation at `now`.
    pub fn is_installation_due(&self, now: u64) -> bool {
        self.policy.is_installation_due(&self.list(None), now)
    }

    /// Moves local archives to the bucket, oldest first, and updates the cached copies. Stops at the first
    /// error, so the remaining archives stay in the data directory.
    pub fn move_to_bucket(&self) -> Result<(), BackupError> {
        let archives = self.catalog.archives();
        if !archives.has_bucket() {
            return Ok(());
        }

        let backups = self.catalog.list();
        // Keep cached copies of the archives that a backup of the installation embeds, so that creating such
        // a backup never waits for the bucket.
        let cached_ids = BTreeSet::from_iter(self.cloudhsm_api_backups().iter().map(|info| info.id.clone()));

        for BackupInfo { id, .. } in backups.iter().map(Arc::as_ref) {
            let is_moved = archives.move_to_bucket(id)?;
            if is_moved {
                tracing::info!("{id} is in the bucket");
            }
            if !cached_ids.contains(id) {
                archives.evict_cached(id)?;
            }
        }

        // Download the archives that should be cached but aren't.
        for id in cached_ids.iter().filter(|id| archives.open_cached(id).is_none()) {
            match self.open_intact(id) {
                Ok(download) => archives.cache(id, download)?,
                // A corrupt archive is reported separately, and isn't a failure of the bucket.
                Err(_) if self.is_corrupt(id) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Schedules the deletion of expired backups, and permanently deletes backups whose deletion time has
    /// passed. The next call retries failed deletions. `now` must come from a source that ignores jumps of
    /// the system clock.
    pub fn sweep(&self, now: u64) -> Result<(), BackupError> {
        let mut backups = self.list(None);
        let protected_ids = self.protected_ids_among(&backups);

        // The CloudHSM API decides when its clusters' backups expire, so only carry out their scheduled
        // deletions.
        let delegated = self.delegated_clusters.lock().clone();
        backups
            .retain(|info| info.state == BackupState::PendingDeletion || !delegated.contains(&info.cluster));

        let expired = BTreeSet::from_iter(self.policy.expired(&backups, now, &protected_ids));
        for info in backups.iter().filter(|info| expired.contains(&info.id)) {
            if info.state == BackupState::PendingDeletion {
                self.purge(info)?;
            } else {
                self.catalog.expire(&info.id, now + policy::DELETION_DELAY_SECS)?;
            }
        }
        Ok(())
    }

    fn purge(&self, info: &BackupInfo) -> Result<(), BackupError> {
        // Update the inventory first. If it still named this backup as the newest, the next start would
        // report the backup as lost.
        self.record_newest_backup();

        let is_purged = self
            .catalog
            .purge(info)
            .map_err(|error| BackupError::NotPurged { id: info.id.clone(), error: Box::new(error) })?;
        if is_purged {
            tracing::info!("{} is permanently deleted", info.id);
        }
        Ok(())
    }

    /// Returns all backups except copies, oldest first.
    fn originals(&self) -> Vec<Arc<BackupInfo>> {
        let mut backups = self.list(None);
        backups.retain(|info| info.source.is_none());
        backups
    }

    fn keys(&self) -> Arc<KeyRing> {
        Arc::clone(&self.keys.read())
    }

    fn is_delegated(&self, cluster: &str) -> bool {
        self.delegated_clusters.lock().contains(cluster)
    }

    fn uses_etcd(&self) -> bool {
        self.home.store_settings().exists()
    }
}

/// Returns the fractional part of a time in milliseconds, as [`BackupInfo::millis`] stores it.
fn subsec_millis(time: Duration) -> u16 {
    u16::try_from(time.subsec_millis()).unwrap_or(0)
}
