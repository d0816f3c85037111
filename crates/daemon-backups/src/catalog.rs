//! The catalog: the list of a data directory's backups, and the rules for changing their states.
//!
//! A backup consists of an *archive* with its content, and an *entry* with its properties. The catalog always
//! keeps the entries in the data directory ([`LocalList`]). If several machines share their backups, each
//! change goes through the list in etcd first ([`SharedList`]).

use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_crypto::random;
use strongroom_daemon_control::{BackupInfo, BackupState};
use strongroom_daemon_home::HomeError;
use strongroom_store::{Attempt, Records, Store};

use super::archive_store::ArchiveStore;
use super::bucket::Bucket;
use super::local_list::LocalList;
use super::shared_list::{Change, SharedList};
use super::{ArchiveFile, BackupError};

/// The prefix of every backup ID.
pub(super) const ID_PREFIX: &str = "backup-";
/// The characters that can follow the prefix in an ID. AWS uses the same alphabet.
const ID_ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
/// The number of characters after the prefix.
const ID_SUFFIX_LEN: usize = 16;

/// The entries and the archives of a data directory's backups.
pub(super) struct Catalog {
    local: Arc<LocalList>,
    /// Serializes changes, from reading an entry to writing it. Once the list is shared, `shared` serializes
    /// them instead.
    change_lock: Mutex<()>,
    /// The list in etcd, if this machine shares its backups with others.
    shared: OnceLock<Records<SharedList>>,
}

/// Generates a random backup ID.
pub(super) fn new_id() -> String {
    let characters =
        random::bytes::<ID_SUFFIX_LEN>().map(|byte| char::from(ID_ALPHABET[usize::from(byte % 32)]));
    format!("{ID_PREFIX}{}", String::from_iter(characters))
}

impl Catalog {
    /// Reads the entries in `directory`, which also contains the local archives.
    pub(super) fn open(directory: &Path, bucket: Option<Bucket>) -> Result<Self, HomeError> {
        let local = Arc::new(LocalList::open(directory, bucket)?);
        Ok(Self { local, change_lock: Mutex::default(), shared: OnceLock::new() })
    }

    /// Starts sharing the list with other machines through `store`.
    pub(super) fn share(&self, store: Arc<dyn Store>) -> Result<(), BackupError> {
        let guard = self.change_lock.lock();
        self.shared.get_or_init(|| Records::new(store, SharedList::new(&self.local)));
        drop(guard);

        self.catch_up()
    }

    /// Applies the changes of other machines, and publishes the local backups that the shared list is
    /// missing.
    pub(super) fn catch_up(&self) -> Result<(), BackupError> {
        let Some(shared) = self.shared.get() else { return Ok(()) };

        shared.change_unsynced(|list| {
            for info in list.unpublished() {
                commit(list, Change::Put(Box::new(info)))?;
            }
            Ok(())
        })?
    }

    /// Returns whether the list is known to include all changes of other machines.
    pub(super) fn is_current(&self) -> bool {
        self.shared.get().is_none_or(|shared| shared.check_current().is_ok())
    }

    pub(super) fn archives(&self) -> &ArchiveStore {
        &self.local.archives
    }

    /// Drops all entries from memory. The caller must have moved their files away.
    pub(super) fn clear(&self) {
        let _guard = self.change_lock.lock();
        self.local.clear();
    }

    /// Returns all backups, oldest first.
    pub(super) fn list(&self) -> Vec<Arc<BackupInfo>> {
        self.local.list()
    }

    /// Allocates the number of a new backup, which is higher than the numbers of all existing backups.
    pub(super) fn next_number(&self) -> u64 {
        self.local.next_number()
    }

    /// Adds a backup. The backup exists once both its archive and its entry are written.
    pub(super) fn add(&self, info: &BackupInfo, archive: ArchiveFile) -> Result<(), BackupError> {
        self.archives().add(&info.id, archive)?;
        if let Err(error) = self.local.put(info.clone()) {
            let _ = self.archives().remove(&info.id);
            return Err(error);
        }

        // Only log a failure to publish the backup, because it's valid locally, and a later `catch_up`
        // retries. After a success, wait until the other machines have the new entry.
        if let Err(error) = self.catch_up() {
            tracing::warn!("other machines don't know about {} yet: {error}", info.id);
        } else if let Some(shared) = self.shared.get() {
            shared.sync();
        }
        Ok(())
    }

    /// Returns the IDs of the archives that had no readable entry when the catalog was opened.
    pub(super) fn unlisted_archives(&self) -> &[String] {
        &self.local.unlisted_archives
    }

    /// Writes the entry of an archive that has none. Use this only if the list isn't shared.
    pub(super) fn relist(&self, info: BackupInfo) -> Result<(), BackupError> {
        self.local.put(info)
    }

    /// Stores an archive that was copied from another machine, for a backup that is already listed.
    pub(super) fn add_replica(&self, id: &str, archive: ArchiveFile) -> Result<(), BackupError> {
        self.archives().add(id, archive)?;

        // Remove the archive again if the backup was deleted during the transfer. Nothing else would remove
        // it.
        if self.find(id).is_err() {
            self.archives().remove_local(id)?;
        }
        Ok(())
    }

    /// Opens the archive of a listed backup, downloading it if necessary.
    pub(super) fn open_archive(&self, id: &str) -> Result<ArchiveFile, BackupError> {
        self.find(id)?;
        self.archives().open(id)
    }

    /// Returns the backups whose archives would have to be fetched from other machines, oldest first.
    pub(super) fn only_on_other_machines(&self) -> Vec<Arc<BackupInfo>> {
        let mut backups = self.list();
        backups.retain(|info| self.archives().is_only_on_other_machines(&info.id));
        backups
    }

    /// Returns a backup's entry. Fails if the backup's deletion is scheduled.
    pub(super) fn find_active(&self, id: &str) -> Result<BackupInfo, BackupError> {
        reject_if_being_deleted(self.find(id)?)
    }

    /// Schedules the deletion of a backup for the time `at`, in seconds since 1970.
    pub(super) fn schedule_deletion(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| Ok(pending_deletion(reject_if_being_deleted(info)?, at)))
    }

    /// Schedules the deletion of an expired backup. Leaves the backup unchanged if a user or another machine
    /// has just scheduled its deletion, or exempted it from expiration.
    pub(super) fn expire(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| {
            let can_expire = info.state == BackupState::Ready && !info.never_expires;
            Ok(if can_expire { pending_deletion(info, at) } else { info })
        })
    }

    /// Cancels a scheduled deletion. If `must_keep` returns true, the backup is also exempted from
    /// expiration.
    pub(super) fn undelete(
        &self,
        id: &str,
        must_keep: impl Fn(&BackupInfo) -> bool,
    ) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| {
            if info.state == BackupState::Ready {
                return Err(BackupError::NotBeingDeleted { id: info.id });
            }

            let never_expires = info.never_expires || must_keep(&info);
            Ok(BackupInfo { state: BackupState::Ready, delete_at: None, never_expires, ..info })
        })
    }

    /// Sets whether a backup is exempt from expiration.
    pub(super) fn set_never_expires(&self, id: &str, never_expires: bool) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| Ok(BackupInfo { never_expires, ..reject_if_being_deleted(info)? }))
    }

    /// Records that the backup's cluster was deleted after this backup.
    pub(super) fn mark_final(&self, id: &str) -> Result<BackupInfo, BackupError> {
        self.modify(id, |mut info| {
            info.parts.is_final = true;
            Ok(info)
        })
    }

    /// Permanently deletes a backup's archive and entry. Returns false, and deletes nothing, if the entry no
    /// longer equals `info`, for example because a user has just canceled the deletion.
    pub(super) fn purge(&self, info: &BackupInfo) -> Result<bool, BackupError> {
        // Remove the entry first, so that users can't undelete the backup while a slow bucket deletes its
        // archive.
        let is_unlisted = self.change(|| {
            if !self.local.contains(info) {
                return Ok((None, false));
            }
            Ok((Some(Change::Deleted(info.id.clone())), true))
        })?;

        if is_unlisted {
            self.local.remove_everywhere(info)?;
        }
        Ok(is_unlisted)
    }

    /// Replaces a backup's entry with the result of `update`, and returns the new entry.
    fn modify(
        &self,
        id: &str,
        update: impl Fn(BackupInfo) -> Result<BackupInfo, BackupError>,
    ) -> Result<BackupInfo, BackupError> {
        self.change(|| {
            let info = update(self.find(id)?)?;
            Ok((Some(Change::Put(Box::new(info.clone()))), info))
        })
    }

    /// Calls `plan`, which returns an optional change and a result. Applies the change, and returns the
    /// result. With a shared list, `plan` is called again if another machine has changed the list in the
    /// meantime.
    fn change<T>(
        &self,
        plan: impl Fn() -> Result<(Option<Change>, T), BackupError>,
    ) -> Result<T, BackupError> {
        let guard = self.change_lock.lock();

        if let Some(shared) = self.shared.get() {
            drop(guard);
            return shared.change(|list| {
                let (change, result) = plan()?;
                if let Some(change) = change {
                    commit(list, change)?;
                }
                Ok(result)
            })?;
        }

        let (change, result) = plan()?;
        match change {
            Some(Change::Put(info)) => self.local.put(*info)?,
            Some(Change::Deleted(id)) => self.local.unlist(&id),
            None => {}
        }
        Ok(result)
    }

    fn find(&self, id: &str) -> Result<BackupInfo, BackupError> {
        self.local.get(id).ok_or_else(|| BackupError::Unknown { id: id.to_owned() })
    }
}

fn commit(list: &mut Attempt<'_, SharedList>, change: Change) -> Result<(), BackupError> {
    list.commit(vec![change]).map_err(|error| BackupError::ListUnchanged(Box::new(error)))
}

fn reject_if_being_deleted(info: BackupInfo) -> Result<BackupInfo, BackupError> {
    match info.state {
        BackupState::Ready | BackupState::Damaged => Ok(info),
        BackupState::PendingDeletion => Err(BackupError::BeingDeleted { id: info.id }),
    }
}

fn pending_deletion(info: BackupInfo, at: u64) -> BackupInfo {
    BackupInfo { state: BackupState::PendingDeletion, delete_at: Some(at), ..info }
}
