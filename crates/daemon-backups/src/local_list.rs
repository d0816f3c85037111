//! This machine's list of backups. Each backup has an *archive* with its content, and an *entry* with its
//! properties. An entry is stored as `backups/ID.json`, and is cached in memory.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use strongroom_daemon_control::BackupInfo;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{ARCHIVE_EXTENSION, HomeError, files};
use strongroom_os::files::read_regular;

use super::BackupError;
use super::archive_store::ArchiveStore;
use super::bucket::Bucket;
use super::entry::{Entry, EntryError};

/// The maximum size of an entry's file, in MiB.
const MAX_ENTRY_MIB: u64 = 1;

/// The entries and the archives of all backups that this machine knows.
pub(super) struct LocalList {
    directory: PathBuf,
    pub(super) archives: ArchiveStore,
    /// The entries, by backup ID. They are reference-counted because the scheduler and `strongroom status`
    /// list them several times a second.
    entries: Mutex<BTreeMap<String, Arc<BackupInfo>>>,
    /// The highest sequence number that has been assigned to a backup.
    last_number: AtomicU64,
    /// The IDs of the archives whose entries were missing or corrupt when the list was opened.
    pub(super) unlisted_archives: Vec<String>,
}

impl LocalList {
    /// Reads all entries, and deletes leftover temporary files. An unreadable entry is logged and left in
    /// place.
    pub(super) fn open(directory: &Path, bucket: Option<Bucket>) -> Result<Self, HomeError> {
        let mut entries = BTreeMap::new();
        let mut archive_ids = Vec::new();
        let mut later_format_ids = Vec::new();

        for file in fs::read_dir(directory).map_err(|error| HomeError::io("read", directory, error))? {
            let path = file.map_err(|error| HomeError::io("read", directory, error))?.path();
            let id = path.file_stem().and_then(OsStr::to_str).unwrap_or_default().to_owned();

            match path.extension().and_then(OsStr::to_str) {
                // Delete a temporary file, which a killed daemon has left behind.
                Some("new") => files::remove(&path).map_err(|error| HomeError::io("remove", &path, error))?,
                Some("json") => match read_entry(&path) {
                    Ok(info) => {
                        entries.insert(id, Arc::new(info));
                    }
                    Err(error) => {
                        tracing::warn!("{} is ignored: {error}", path.display());
                        if let EntryError::LaterFormat(_) = error {
                            later_format_ids.push(id);
                        }
                    }
                },
                Some(ARCHIVE_EXTENSION) => archive_ids.push(id),
                _ => {}
            }
        }

        // Keep only the archives whose entries are lost, which will be recreated. An entry that a later
        // version wrote isn't lost, and must not be overwritten.
        archive_ids.retain(|id| !entries.contains_key(id) && !later_format_ids.contains(id));
        let last_number = entries.values().map(|info| info.number).max().unwrap_or(0);

        Ok(Self {
            directory: directory.to_owned(),
            archives: ArchiveStore::new(directory, bucket),
            entries: Mutex::new(entries),
            last_number: AtomicU64::new(last_number),
            unlisted_archives: archive_ids,
        })
    }

    /// Returns all backups, oldest first. They are ordered by number, because the clock can be set back. The
    /// creation time only breaks ties, such as between entries from early versions, which stored no numbers.
    pub(super) fn list(&self) -> Vec<Arc<BackupInfo>> {
        let mut backups: Vec<_> = self.entries.lock().values().cloned().collect();
        backups.sort_by(|a, b| (a.number, a.created, &a.id).cmp(&(b.number, b.created, &b.id)));
        backups
    }

    /// Allocates the number of a new backup, which is higher than the numbers of all existing backups.
    pub(super) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(super) fn get(&self, id: &str) -> Option<BackupInfo> {
        self.entries.lock().get(id).map(|info| BackupInfo::clone(info))
    }

    /// Returns whether the list has an entry that equals `info` in all fields.
    pub(super) fn contains(&self, info: &BackupInfo) -> bool {
        self.entries.lock().get(&info.id).is_some_and(|listed| **listed == *info)
    }

    /// Adds or replaces an entry, first on disk and then in memory.
    pub(super) fn put(&self, info: BackupInfo) -> Result<(), BackupError> {
        self.last_number.fetch_max(info.number, Ordering::Relaxed);

        let path = self.entry_path(&info.id);
        let json =
            serde_json::to_vec_pretty(&Entry::from(&info)).expect("the keys of all maps in it are text");
        files::replace(&path, &json, files::PRIVATE).map_err(|error| FileError::Replace { path, error })?;

        self.entries.lock().insert(info.id.clone(), Arc::new(info));
        Ok(())
    }

    /// Removes a backup's entry from memory, without deleting any file.
    pub(super) fn unlist(&self, id: &str) {
        self.entries.lock().remove(id);
    }

    /// Removes all entries from memory, without deleting any file.
    pub(super) fn clear(&self) {
        self.entries.lock().clear();
    }

    /// Deletes this machine's files for a backup, after [`Self::unlist`].
    pub(super) fn remove_local(&self, id: &str) -> Result<(), BackupError> {
        self.archives.remove_local(id)?;
        self.remove_entry_file(id)
    }

    /// Deletes a backup's archive from the bucket and from this machine, and then its entry's file. Call this
    /// after [`Self::unlist`]. After a failure, the backup is listed again, so that the deletion is retried.
    pub(super) fn remove_everywhere(&self, info: &BackupInfo) -> Result<(), BackupError> {
        let result = self.archives.remove(&info.id).and_then(|()| self.remove_entry_file(&info.id));
        if result.is_err() {
            self.entries.lock().insert(info.id.clone(), Arc::new(info.clone()));
        }
        result
    }

    fn remove_entry_file(&self, id: &str) -> Result<(), BackupError> {
        let path = self.entry_path(id);
        files::remove(&path).map_err(|error| FileError::Change { path, error }.into())
    }

    fn entry_path(&self, id: &str) -> PathBuf {
        self.directory.join(id).with_extension("json")
    }
}

/// Reads an entry's file, and checks that the ID in the entry matches the file's name.
fn read_entry(path: &Path) -> Result<BackupInfo, EntryError> {
    let info = Entry::decode(&read_regular(path, MAX_ENTRY_MIB)?)?;
    if path.file_stem().and_then(OsStr::to_str) != Some(&info.id) {
        return Err(EntryError::OtherId);
    }
    Ok(info)
}
