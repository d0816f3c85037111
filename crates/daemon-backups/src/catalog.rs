//! The backups of a home directory, and the rules for changing them. Other machines may share the list.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_crypto::random;
use strongroom_daemon_control::{BackupInfo, BackupState};
use strongroom_daemon_home::HomeError;
use strongroom_store::{Attempt, Records, Store};

use super::archive_store::Images;
use super::bucket::Bucket;
use super::local_list::LocalList;
use super::shared_list::{Change, SharedList};
use super::{BackupError, ImageFile};

/// The characters of ids, as in AWS's.
const ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const ID_LEN: usize = 16;

/// The backups of a home directory.
pub(super) struct Catalogue {
    local: Arc<LocalList>,
    /// Locked while a backup is changed, from reading its entry to writing it. Once the list is shared,
    /// `shared` does that.
    changing: Mutex<()>,
    /// The list of all machines, if there are several.
    shared: OnceLock<Records<SharedList>>,
}

/// Generates the id of a backup.
pub(super) fn new_id() -> String {
    let letters = random::bytes::<ID_LEN>().map(|byte| char::from(ALPHABET[usize::from(byte % 32)]));
    format!("backup-{}", letters.iter().collect::<String>())
}

impl Catalogue {
    /// Reads the list of a home directory.
    pub(super) fn open(folder: &Path, bucket: Option<Bucket>) -> Result<Self, HomeError> {
        let local = Arc::new(LocalList::open(folder, bucket)?);
        Ok(Self { local, changing: Mutex::default(), shared: OnceLock::new() })
    }

    /// Shares the list with other machines from now on.
    pub(super) fn share(&self, store: Arc<dyn Store>) -> Result<(), BackupError> {
        let changing = self.changing.lock();
        self.shared.get_or_init(|| Records::new(store, SharedList::new(&self.local)));
        drop(changing);
        self.catch_up()
    }

    /// Applies what other machines have changed, and adds the backups to their list that it lacks.
    pub(super) fn catch_up(&self) -> Result<(), BackupError> {
        let Some(shared) = self.shared.get() else { return Ok(()) };
        shared.change_unsettled(|list| {
            list.lacking().into_iter().try_for_each(|info| commit(list, Change::Put(Box::new(info))))
        })?
    }

    /// Returns whether the list certainly has the changes of other machines.
    pub(super) fn is_current(&self) -> bool {
        self.shared.get().is_none_or(|shared| shared.check_current().is_ok())
    }

    /// Makes the change that `plan` decides on, here and for other machines, and returns its result.
    fn change<T>(
        &self,
        plan: impl Fn() -> Result<(Option<Change>, T), BackupError>,
    ) -> Result<T, BackupError> {
        let changing = self.changing.lock();
        let Some(shared) = self.shared.get() else {
            let (change, result) = plan()?;
            match change {
                Some(Change::Put(info)) => self.local.put(*info)?,
                Some(Change::Deleted(id)) => self.local.forget(&id),
                None => {}
            }
            return Ok(result);
        };
        drop(changing);
        shared.change(|list| {
            let (change, result) = plan()?;
            change.map_or(Ok(()), |change| commit(list, change)).map(|()| result)
        })?
    }

    /// Changes the properties of a backup.
    fn modify(
        &self,
        id: &str,
        modify: impl Fn(BackupInfo) -> Result<BackupInfo, BackupError>,
    ) -> Result<BackupInfo, BackupError> {
        self.change(|| {
            let info = modify(self.find(id)?)?;
            Ok((Some(Change::Put(Box::new(info.clone()))), info))
        })
    }

    pub(super) fn images(&self) -> &Images {
        &self.local.images
    }

    /// Forgets all backups, whose files were moved away.
    pub(super) fn forget_all(&self) {
        let _changing = self.changing.lock();
        self.local.forget_all();
    }

    /// Returns all backups, the oldest first.
    pub(super) fn list(&self) -> Vec<Arc<BackupInfo>> {
        self.local.list()
    }

    /// Returns a number that is higher than those of all other backups.
    pub(super) fn next_number(&self) -> u64 {
        self.local.next_number()
    }

    /// Adds a backup. It exists when both the image and the entry are written.
    pub(super) fn add(&self, info: &BackupInfo, image: ImageFile) -> Result<(), BackupError> {
        self.images().add(&info.id, image)?;
        self.local.put(info.clone()).inspect_err(|_| {
            let _ = self.images().remove(&info.id);
        })?;
        if let Err(problem) = self.catch_up() {
            tracing::warn!("other machines don't know {} yet: {problem}", info.id);
        } else if let Some(shared) = self.shared.get() {
            shared.settle();
        }
        Ok(())
    }

    /// Returns the IDs of the images that had no entry at the start.
    pub(super) fn unlisted(&self) -> &[String] {
        &self.local.unlisted
    }

    /// Writes the entry of an image that has none. The list must not be shared.
    pub(super) fn relist(&self, info: BackupInfo) -> Result<(), BackupError> {
        self.local.put(info)
    }

    /// Adds an image that another machine has sent.
    pub(super) fn add_copy(&self, id: &str, image: ImageFile) -> Result<(), BackupError> {
        self.images().add(id, image)?;
        // The backup may have been deleted meanwhile. Otherwise its later deletion removes the image.
        if self.find(id).is_err() { self.images().remove_here(id) } else { Ok(()) }
    }

    pub(super) fn image(&self, id: &str) -> Result<ImageFile, BackupError> {
        self.find(id)?;
        self.images().open(id)
    }

    /// Returns the backups whose images only other machines can have.
    pub(super) fn without_image(&self) -> Vec<Arc<BackupInfo>> {
        let mut all = self.list();
        all.retain(|info| self.images().is_missing(&info.id));
        all
    }

    /// Returns a backup whose deletion isn't scheduled.
    pub(super) fn ready(&self, id: &str) -> Result<BackupInfo, BackupError> {
        check_ready(self.find(id)?)
    }

    pub(super) fn delete(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| {
            let info = check_ready(info)?;
            Ok(BackupInfo { state: BackupState::PendingDeletion, delete_at: Some(at), ..info })
        })
    }

    /// Schedules the deletion of an expired backup, unless a user or another machine has just changed it.
    pub(super) fn expire(&self, id: &str, at: u64) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| match info.state {
            BackupState::Ready if !info.never_expires => {
                Ok(BackupInfo { state: BackupState::PendingDeletion, delete_at: Some(at), ..info })
            }
            _ => Ok(info),
        })
    }

    /// Cancels a deletion. `must_keep` decides whether the backup stops expiring.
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

    pub(super) fn keep(&self, id: &str, never_expires: bool) -> Result<BackupInfo, BackupError> {
        self.modify(id, |info| Ok(BackupInfo { never_expires, ..check_ready(info)? }))
    }

    pub(super) fn mark_final(&self, id: &str) -> Result<BackupInfo, BackupError> {
        self.modify(id, |mut info| {
            info.parts.is_final = true;
            Ok(info)
        })
    }

    /// Deletes the image, then the entry. Returns false if the backup has changed meanwhile: its deletion may
    /// have been cancelled.
    pub(super) fn purge(&self, info: &BackupInfo) -> Result<bool, BackupError> {
        // Nobody can have it back from here on, however long the service of a bucket takes.
        let is_deleted = self.change(|| {
            let is_same = self.local.has(info);
            Ok((is_same.then(|| Change::Deleted(info.id.clone())), is_same))
        })?;
        if is_deleted {
            self.local.remove_everywhere(info)?;
        }
        Ok(is_deleted)
    }

    fn find(&self, id: &str) -> Result<BackupInfo, BackupError> {
        self.local.get(id).ok_or_else(|| BackupError::Unknown { id: id.to_owned() })
    }
}

fn commit(list: &mut Attempt<'_, SharedList>, change: Change) -> Result<(), BackupError> {
    list.commit(vec![change]).map_err(|error| BackupError::ListUnchanged(Box::new(error)))
}

fn check_ready(info: BackupInfo) -> Result<BackupInfo, BackupError> {
    match info.state {
        BackupState::Ready | BackupState::Damaged => Ok(info),
        BackupState::PendingDeletion => Err(BackupError::BeingDeleted { id: info.id }),
    }
}
