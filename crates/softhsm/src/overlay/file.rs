//! The file of an overlay. It exists only while there are changes, and each user's daemon can write it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::Duration;
use std::{io, thread};

use strongroom_os::files;
use strongroom_softhsm_files::TokenDirectory;
use strongroom_store::{FileStore, Revision, Store, StoreError, Write};

/// How often a commit tries to lock the token, and the pause after each attempt.
const LOCK_ATTEMPTS: usize = 1000;
const LOCK_PAUSE: Duration = Duration::from_millis(2);

/// The key of the record with SoftHSM's fingerprint at the last change.
pub(super) const BASE: &[u8] = b"b";
/// The first byte of the key of the SO's PIN record, and of the user's.
pub(super) const OFFICER_PIN: u8 = b's';
pub(super) const USER_PIN: u8 = b'u';

pub(super) struct OverlayFile {
    pub(super) directory: TokenDirectory,
    store: Option<(FileStore, Revision)>,
    pub(super) records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Records that the next commit writes.
    deferred: Vec<Write>,
    /// Whether the log still has a PIN record that was replaced or deleted.
    pub(super) has_retired_pins: bool,
    /// Why the last commit couldn't remove those records from the log.
    pub(super) compaction_error: Option<io::Error>,
}

impl OverlayFile {
    pub(super) fn open(directory: TokenDirectory) -> Result<Self, StoreError> {
        let path = directory.overlay();
        let mut file = Self {
            directory,
            store: None,
            records: BTreeMap::new(),
            deferred: Vec::new(),
            has_retired_pins: false,
            compaction_error: None,
        };

        if path.exists() {
            let store = FileStore::open_with_history(&path, |key| file.has_retired_pins |= is_pin_key(key))?;
            let snapshot = store.load()?;
            file.records.extend(snapshot.records);
            file.store = Some((store, snapshot.revision));
        }
        Ok(file)
    }

    pub(super) fn is_current(&self) -> bool {
        self.store
            .as_ref()
            .map_or_else(|| !self.directory.overlay().exists(), |(store, _)| store.is_current())
    }

    /// Adds a record in memory, unless its key has one.
    pub(super) fn assume(&mut self, write: Write) {
        if let Some(value) = write.value.clone().filter(|_| !self.records.contains_key(&write.key)) {
            self.records.insert(write.key.clone(), value);
            self.deferred.push(write);
        }
    }

    pub(super) fn commit(&mut self, writes: Vec<Write>) -> Result<(), StoreError> {
        if !self.directory.has_token() {
            return Err(StoreError::Replaced);
        }
        if !self.directory.is_writable() {
            return Err(StoreError::ReadOnly);
        }
        let path = self.directory.overlay();
        let failed = |error| StoreError::io("write", &path, error);
        let _lock = self.lock().map_err(failed)?;
        if !self.is_current() {
            return Err(StoreError::Replaced);
        }

        let new: BTreeMap<_, _> = writes.iter().map(|write| (&write.key, write.value.is_some())).collect();
        let mut keys = self.records.keys().chain(new.keys().copied());
        if keys.any(|key| key != BASE && new.get(key) != Some(&false)) {
            let (store, revision) = match &mut self.store {
                Some(opened) => opened,
                None => {
                    self.directory.add_file(&path, FileStore::EMPTY).map_err(failed)?;
                    self.store.insert((FileStore::open(&path)?, 0))
                }
            };
            *revision = store.commit(*revision, &[self.deferred.clone(), writes.clone()])?;
        } else if self.store.is_some() {
            fs::remove_file(&path).map_err(failed)?;
            self.store = None;
        }

        self.deferred.clear();
        for Write { key, value } in writes {
            let is_pin = is_pin_key(&key);
            let old = match value {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };
            self.has_retired_pins |= is_pin && old.is_some_and(|old| !old.is_empty());
        }

        if self.has_retired_pins {
            self.compaction_error = self.store.as_ref().and_then(|(store, _)| store.compact().err());
            self.has_retired_pins = self.compaction_error.is_some();
        }
        Ok(())
    }

    fn lock(&self) -> io::Result<File> {
        let folder = files::open_folder(self.directory.path())?;
        for _ in 0..LOCK_ATTEMPTS {
            if files::try_lock(&folder)? {
                return Ok(folder);
            }
            thread::sleep(LOCK_PAUSE);
        }
        Err(io::Error::other("another process has locked the token"))
    }
}

/// Returns whether a key is that of a PIN record.
pub(super) fn is_pin_key(key: &[u8]) -> bool {
    matches!(key, [OFFICER_PIN | USER_PIN, ..])
}
