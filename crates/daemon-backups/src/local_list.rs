//! The list of backups in a home directory. Each has an image ([`Images`]) and a file with its properties.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use strongroom_daemon_control::BackupInfo;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{HomeError, files};
use strongroom_os::files::read_regular;

use super::BackupError;
use super::archive_store::Images;
use super::bucket::Bucket;
use super::entry::{Entry, EntryError};

/// The size of the largest entry.
const MAX_ENTRY_MIB: u64 = 1;

/// The backups that this machine knows.
pub(super) struct LocalList {
    folder: PathBuf,
    pub(super) images: Images,
    /// The entries are shared, because the schedule and `status` list them several times a second.
    entries: Mutex<BTreeMap<String, Arc<BackupInfo>>>,
    last_number: AtomicU64,
    /// The IDs of the images whose entries were missing or damaged at the start.
    pub(super) unlisted: Vec<String>,
}

impl LocalList {
    /// Reads all entries. Logs those that can't be read, and leaves them as they are.
    pub(super) fn open(folder: &Path, bucket: Option<Bucket>) -> Result<Self, HomeError> {
        let unreadable = |error| HomeError::io("read", folder, error);
        let mut entries = BTreeMap::new();
        let mut unlisted = Vec::new();
        let mut of_later_formats = Vec::new();
        for entry in fs::read_dir(folder).map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            let id = path.file_stem().and_then(OsStr::to_str).unwrap_or_default().to_owned();
            match path.extension().and_then(OsStr::to_str) {
                // What was being written when the daemon was killed.
                Some("new") => files::remove(&path).map_err(|error| HomeError::io("remove", &path, error))?,
                Some("json") => match read_entry(&path) {
                    Ok(info) => {
                        entries.insert(info.id.clone(), Arc::new(info));
                    }
                    Err(problem) => {
                        tracing::warn!("{} is ignored: {problem}", path.display());
                        if let EntryError::LaterFormat(_) = problem {
                            of_later_formats.push(id);
                        }
                    }
                },
                Some("image") => unlisted.push(id),
                _ => {}
            }
        }
        unlisted.retain(|id| !entries.contains_key(id) && !of_later_formats.contains(id));

        let images = Images::new(folder, bucket);
        let last = entries.values().map(|info| info.number).max().unwrap_or(0);
        Ok(Self {
            folder: folder.to_owned(),
            images,
            entries: Mutex::new(entries),
            last_number: AtomicU64::new(last),
            unlisted,
        })
    }

    /// Returns all backups, the oldest first. Their numbers decide, because the clock can be set back.
    /// Earlier versions stored no numbers.
    pub(super) fn list(&self) -> Vec<Arc<BackupInfo>> {
        let mut all: Vec<_> = self.entries.lock().values().cloned().collect();
        all.sort_by(|a, b| (a.number, a.created, &a.id).cmp(&(b.number, b.created, &b.id)));
        all
    }

    /// Returns a number that is higher than those of all other backups.
    pub(super) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(super) fn get(&self, id: &str) -> Option<BackupInfo> {
        self.entries.lock().get(id).map(|info| BackupInfo::clone(info))
    }

    /// Returns whether the list has a backup with exactly these properties.
    pub(super) fn has(&self, info: &BackupInfo) -> bool {
        self.entries.lock().get(&info.id).is_some_and(|known| **known == *info)
    }

    /// Writes the properties of a backup.
    pub(super) fn put(&self, info: BackupInfo) -> Result<(), BackupError> {
        self.last_number.fetch_max(info.number, Ordering::Relaxed);
        let path = self.entry_path(&info.id);
        let text =
            serde_json::to_vec_pretty(&Entry::from(&info)).expect("the keys of all maps in it are text");
        files::replace(&path, &text, files::PRIVATE).map_err(|error| FileError::Replace { path, error })?;
        self.entries.lock().insert(info.id.clone(), Arc::new(info));
        Ok(())
    }

    /// Takes a backup off the list, and leaves its files.
    pub(super) fn forget(&self, id: &str) {
        self.entries.lock().remove(id);
    }

    pub(super) fn forget_all(&self) {
        self.entries.lock().clear();
    }

    /// Removes this machine's files of a forgotten backup.
    pub(super) fn remove_here(&self, id: &str) -> Result<(), BackupError> {
        self.images.remove_here(id)?;
        self.remove_entry(id)
    }

    /// Removes the image of a forgotten backup, also from a bucket, and then its entry. After a failure, the
    /// list has the backup again, so that the deletion is repeated.
    pub(super) fn remove_everywhere(&self, info: &BackupInfo) -> Result<(), BackupError> {
        self.images.remove(&info.id).and_then(|()| self.remove_entry(&info.id)).inspect_err(|_| {
            self.entries.lock().insert(info.id.clone(), Arc::new(info.clone()));
        })
    }

    fn remove_entry(&self, id: &str) -> Result<(), BackupError> {
        let path = self.entry_path(id);
        files::remove(&path).map_err(|error| FileError::Change { path, error }.into())
    }

    fn entry_path(&self, id: &str) -> PathBuf {
        self.folder.join(id).with_extension("json")
    }
}

fn read_entry(path: &Path) -> Result<BackupInfo, EntryError> {
    let text = read_regular(path, MAX_ENTRY_MIB)?;
    let info = Entry::read(&text)?;
    if path.file_stem().and_then(OsStr::to_str) == Some(&info.id) {
        Ok(info)
    } else {
        Err(EntryError::OtherId)
    }
}
