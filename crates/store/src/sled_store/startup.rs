//! Opens a store after verifying it, and lets an operator accept a store that fails the verification.
//!
//! The *commit marker* is a file next to the store that records the last acknowledged state. Opening first
//! reads a temporary copy of the store (a [`Trial`]), and compares its state with the marker. The real files
//! are opened only if the two match.

use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use strongroom_os::files;

use super::{Index, IndexEntry, Inner, Records, SledStore};
use crate::commit_marker::CommitMarker;
use crate::database::Database;
use crate::disk::{self, data_file};
use crate::fingerprint::State;
use crate::trial::Trial;
use crate::{Revision, StoreError};

/// An upper bound for the number of nonzero bytes in a data file that has never had a commit.
const MAX_NONZERO_BYTES_IN_NEW_FILE: usize = 1024;

/// The result of [`SledStore::accept`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The store's revision.
    pub revision: Revision,
    /// The revision in the previous commit marker, if the marker was readable. If it is higher than
    /// `revision`, acknowledged changes were lost.
    pub acknowledged: Option<Revision>,
    /// The path of a backup copy of the data file, or `None` if the marker already matched and nothing was
    /// changed.
    pub copy: Option<PathBuf>,
}

/// The records and their index, collected while the store's copy is verified.
#[derive(Default)]
struct Content {
    index: Index,
    records: Records,
}

impl SledStore {
    /// Opens the store in `dir`, and verifies all its records. Creates the store if it doesn't exist.
    ///
    /// A new directory has mode 0700. While the store is open, no other process can open it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Locked`] if another process has opened the store. [`StoreError::Behind`] or
    /// [`StoreError::Damaged`] if the content isn't the last acknowledged state, in which case no file is
    /// changed.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        disk::create_dir(dir)?;
        let (dir, lock, trial) = lock_and_verify(dir)?;

        let marker_path = CommitMarker::path_for(&dir);
        let marker = CommitMarker::open(&marker_path)?;
        match &marker {
            Some(marker) => marker.check(&trial.state, &dir)?,
            None if trial.state == State::default() => check_unused(&data_file(&dir))?,
            None => {
                let what = format!("it's missing, but the store holds revision {}", trial.state.revision);
                return Err(StoreError::damaged(&marker_path, what));
            }
        }

        let database = open_verified(&dir, &trial)?;
        let data = open_durable(&data_file(&dir))?;
        disk::sync_dir(&dir)?;
        if let Some(parent) = dir.parent() {
            disk::sync_dir(parent)?;
        }

        let marker = match marker {
            Some(mut marker) => {
                marker.accept(&trial.state, &dir)?;
                marker
            }
            None => CommitMarker::create(&marker_path, &trial.state)?,
        };

        let acknowledged = Arc::new(AtomicU64::new(trial.state.revision));
        let inner = Inner {
            database: Some(database),
            is_poisoned: false,
            data_status: files::status_of(&data)
                .map_err(|error| StoreError::io("stat", &data_file(&dir), error))?,
            is_overwritten: false,
            data_handle: data,
            marker,
            state: trial.state,
            index: trial.records.index,
            verified_records: Some(trial.records.records),
            #[cfg(test)]
            hooks: super::tests::Hooks::default(),
        };
        Ok(Self { dir, inner: Arc::new(Mutex::new(inner)), acknowledged, _lock: lock })
    }

    /// Makes the current content of `dir` the acknowledged state, by replacing a commit marker that doesn't
    /// match.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the store has no complete commit, or [`StoreError::Locked`] while it is
    /// open.
    pub fn accept(dir: &Path) -> Result<Accepted, StoreError> {
        let (dir, _lock, Trial { state, .. }) = lock_and_verify(dir)?;
        let marker_path = CommitMarker::path_for(&dir);
        let marker = match CommitMarker::open(&marker_path) {
            Err(StoreError::Damaged { .. }) => None,
            marker => marker?,
        };

        let acknowledged = marker.as_ref().map(CommitMarker::revision);
        if marker.is_some_and(|marker| marker.check(&state, &dir).is_ok()) {
            return Ok(Accepted { revision: state.revision, acknowledged, copy: None });
        }

        if state == State::default() {
            if let Some(acknowledged) = acknowledged {
                return Err(StoreError::behind(&dir, 0, acknowledged));
            }
            check_unused(&data_file(&dir))?;
        }

        // Back up the data file first. Its log may contain later commits after a corrupt region, and sled
        // would erase them when the store is next opened.
        let copy = back_up_data_file(&dir)?;
        CommitMarker::create(&marker_path, &state)?;
        Ok(Accepted { revision: state.revision, acknowledged, copy: Some(copy) })
    }

    /// Returns how many times [`Self::accept`] has changed the store in `dir`. Each change has left a
    /// numbered backup of the data file.
    pub fn times_accepted(dir: &Path) -> usize {
        (1..usize::MAX).take_while(|number| data_backup_path(dir, *number).exists()).count()
    }
}

/// Durably copies the data file to the next unused backup path, and returns that path.
fn back_up_data_file(dir: &Path) -> Result<PathBuf, StoreError> {
    let data = data_file(dir);
    let copy = data_backup_path(dir, SledStore::times_accepted(dir) + 1);
    if let Err(error) = fs::copy(&data, &copy).and_then(|_| files::flush_file(&copy)) {
        let _ = fs::remove_file(&copy);
        return Err(StoreError::io("copy", &data, error));
    }

    disk::sync_dir(dir)?;
    Ok(copy)
}

fn data_backup_path(dir: &Path, number: usize) -> PathBuf {
    dir.join(format!("db.before-accept-{number}"))
}

/// Locks a store, and verifies a copy of it. Returns the store's canonical path, the lock, and the copy's
/// content.
fn lock_and_verify(dir: &Path) -> Result<(PathBuf, File, Trial<Content>), StoreError> {
    let dir = files::canonical(dir).map_err(|error| StoreError::io("open", dir, error))?;
    let lock = disk::lock(&dir)?;
    Database::wait_until_closed(&dir)?;
    disk::sync_and_evict(&data_file(&dir))?;

    let trial = Trial::<Content>::run(&dir, |content, key, value, hash| {
        content.index.insert(key[..].into(), IndexEntry::new(hash, &value));
        content.records.push((key, value));
    })?;
    Ok((dir, lock, trial))
}

/// Opens the real database after `trial` has verified its copy. The records aren't verified again, because
/// the files are identical. Only the state is compared, in case the files have changed since the copy.
pub(super) fn open_verified<T: Default>(dir: &Path, trial: &Trial<T>) -> Result<Database, StoreError> {
    trial.repair(dir)?;
    let database = Database::open(dir)?;
    if database.state()?.as_ref() != Some(&trial.state) {
        return Err(StoreError::damaged(&data_file(dir), "it changed while it was opened"));
    }
    Ok(database)
}

/// Checks that a data file that opens as an empty database has really never had a commit. A file whose log is
/// corrupt at the very start also opens as empty, but it contains far more nonzero bytes.
fn check_unused(data: &Path) -> Result<(), StoreError> {
    if disk::file_len(data)? == 0 {
        return Ok(());
    }

    let read_error = |error| StoreError::io("read", data, error);
    let mut nonzero_bytes = 0;
    for byte in BufReader::new(File::open(data).map_err(read_error)?).bytes() {
        nonzero_bytes += usize::from(byte.map_err(read_error)? != 0);
        if nonzero_bytes > MAX_NONZERO_BYTES_IN_NEW_FILE {
            return Err(StoreError::damaged(data, "it has content, but no readable commit"));
        }
    }
    Ok(())
}

/// Opens a second descriptor of sled's data file. It also flushes the file, because an earlier process may
/// have been killed between a write and its flush.
fn open_durable(path: &Path) -> Result<File, StoreError> {
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .map_err(|error| StoreError::io("open", path, error))?;
    files::flush(&file, path).map_err(|error| StoreError::io("flush", path, error))?;
    Ok(file)
}
