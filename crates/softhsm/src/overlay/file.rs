//! Stores the *overlay*, which holds Strongroom's changes to a token that SoftHSM wrote.
//!
//! The overlay is a map of keys to records. Its file, `strongroom.changes` in the token's directory, is an
//! append-only log of commits, so a replaced record stays in the file until the log is compacted.
//!
//! The file exists only while the overlay has changes. The daemons of several users can write the same file,
//! so each commit locks the token's directory and checks that the file is unchanged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use strongroom_os::files;
use strongroom_softhsm_files::TokenDirectory;
use strongroom_store::{FileStore, Revision, Store, StoreError, Write};

/// How many times a commit tries to lock the token's directory before it fails.
const MAX_LOCK_ATTEMPTS: usize = 1000;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(2);

/// The key of the fingerprint record, which holds a hash of SoftHSM's token as it was at the overlay's last
/// change.
pub(super) const FINGERPRINT_KEY: &[u8] = b"b";
/// The first byte of the key of a record with an SO PIN.
pub(super) const OFFICER_PIN_PREFIX: u8 = b's';
/// The first byte of the key of a record with a user PIN.
pub(super) const USER_PIN_PREFIX: u8 = b'u';

/// The records of an overlay, and the file that stores them.
pub(super) struct OverlayFile {
    pub(super) directory: TokenDirectory,
    /// The open log and its latest revision, or `None` while the file doesn't exist.
    store: Option<(FileStore, Revision)>,
    /// All current records by key, including the staged ones.
    pub(super) records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The records that exist only in memory until the next commit writes them.
    staged: Vec<Write>,
    /// Whether the log still contains a *retired* PIN record, which is one that has been replaced or deleted.
    pub(super) has_retired_pins: bool,
    /// The error of the last attempt to remove retired PIN records from the log, if the attempt failed.
    pub(super) compaction_error: Option<io::Error>,
}

impl OverlayFile {
    /// Loads the records of a token's overlay. There are none if the file doesn't exist.
    pub(super) fn open(directory: TokenDirectory) -> Result<Self, StoreError> {
        let path = directory.overlay_path();
        let mut file = Self {
            directory,
            store: None,
            records: BTreeMap::new(),
            staged: Vec::new(),
            has_retired_pins: false,
            compaction_error: None,
        };

        if path.exists() {
            let store = FileStore::open_with_history(&path, |replaced_key| {
                file.has_retired_pins |= is_pin_key(replaced_key);
            })?;
            let snapshot = store.load()?;
            file.records.extend(snapshot.records);
            file.store = Some((store, snapshot.revision));
        }
        Ok(file)
    }

    /// Returns whether the file is unchanged since this process last read or wrote it.
    pub(super) fn is_current(&self) -> bool {
        match &self.store {
            Some((store, _)) => store.is_current(),
            None => !self.directory.overlay_path().exists(),
        }
    }

    /// Adds a record in memory, unless a record with the same key exists. The next commit writes the record.
    pub(super) fn stage_if_absent(&mut self, write: Write) {
        if let Some(value) = &write.value
            && !self.records.contains_key(&write.key)
        {
            self.records.insert(write.key.clone(), value.clone());
            self.staged.push(write);
        }
    }

    /// Atomically stores the staged records and `writes`. Deletes the file if the overlay then has no
    /// changes.
    pub(super) fn commit(&mut self, writes: Vec<Write>) -> Result<(), StoreError> {
        if !self.directory.has_token() {
            return Err(StoreError::Replaced);
        }
        if !self.directory.is_writable() {
            return Err(StoreError::ReadOnly);
        }

        let path = self.directory.overlay_path();
        let _lock = self.lock_directory().map_err(|error| write_error(&path, error))?;
        if !self.is_current() {
            return Err(StoreError::Replaced);
        }

        if self.has_changes_after(&writes) {
            self.append_to_log(&path, &writes)?;
        } else if self.store.is_some() {
            fs::remove_file(&path).map_err(|error| write_error(&path, error))?;
            self.store = None;
        }
        self.staged.clear();
        self.apply_in_memory(writes);

        // Compact the log to remove retired PIN records. Until then, an old PIN can still decrypt the keys in
        // its record. A failure doesn't fail the commit, and the next commit tries again.
        if self.has_retired_pins {
            self.compaction_error = self.store.as_ref().and_then(|(store, _)| store.compact().err());
            self.has_retired_pins = self.compaction_error.is_some();
        }
        Ok(())
    }

    /// Locks the token's directory until the returned file is dropped.
    fn lock_directory(&self) -> io::Result<File> {
        let directory = files::open_directory(self.directory.path())?;
        for _ in 0..MAX_LOCK_ATTEMPTS {
            if files::try_lock(&directory)? {
                return Ok(directory);
            }
            thread::sleep(LOCK_RETRY_DELAY);
        }
        Err(io::Error::other("another process has locked the token"))
    }

    /// Returns whether any record other than the fingerprint would exist after `writes`.
    fn has_changes_after(&self, writes: &[Write]) -> bool {
        // For each written key, whether its last write is a deletion.
        let is_deleted: BTreeMap<_, _> =
            writes.iter().map(|write| (&write.key, write.value.is_none())).collect();

        let mut keys = self.records.keys().chain(is_deleted.keys().copied());
        keys.any(|key| key != FINGERPRINT_KEY && is_deleted.get(key) != Some(&true))
    }

    /// Appends the staged records and `writes` to the log. Creates the file if it doesn't exist.
    fn append_to_log(&mut self, path: &Path, writes: &[Write]) -> Result<(), StoreError> {
        let (store, revision) = match &mut self.store {
            Some(open_store) => open_store,
            None => {
                self.directory
                    .write_atomically(path, FileStore::EMPTY)
                    .map_err(|error| write_error(path, error))?;
                let empty_revision = 0;
                self.store.insert((FileStore::open(path)?, empty_revision))
            }
        };

        *revision = store.commit(*revision, &[self.staged.clone(), writes.to_vec()])?;
        Ok(())
    }

    fn apply_in_memory(&mut self, writes: Vec<Write>) {
        for Write { key, value } in writes {
            let is_pin = is_pin_key(&key);
            let previous = match value {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };

            // An empty PIN record holds no keys, so it can stay in the log and doesn't count as retired.
            if is_pin && previous.is_some_and(|record| !record.is_empty()) {
                self.has_retired_pins = true;
            }
        }
    }
}

/// Returns whether a key belongs to a PIN record.
pub(super) fn is_pin_key(key: &[u8]) -> bool {
    matches!(key, [OFFICER_PIN_PREFIX | USER_PIN_PREFIX, ..])
}

fn write_error(path: &Path, error: io::Error) -> StoreError {
    StoreError::io("write", path, error)
}
