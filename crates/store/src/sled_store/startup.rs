//! Opens a store if its files belong together, and replaces a commit marker that doesn't.

use std::fs::{self, File};
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use strongroom_os::files;

use super::{Entry, Index, Inner, Records, SledStore};
use crate::commit_marker::CommitMarker;
use crate::database::Database;
use crate::fingerprint::State;
use crate::trial::Trial;
use crate::{Revision, StoreError, disk};

/// More bytes other than zero than the data file has before the first commit.
const MAX_UNUSED: usize = 1024;

/// The result of [`SledStore::accept`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The revision that the store has.
    pub revision: Revision,
    /// The revision in the former commit marker, if that was readable. A higher one means lost changes.
    pub acknowledged: Option<Revision>,
    /// A copy of the data file as it was found; `None` if the marker was right and nothing has changed.
    pub copy: Option<PathBuf>,
}

/// What opening keeps of a store's copy.
#[derive(Default)]
struct Content {
    index: Index,
    records: Records,
}

impl SledStore {
    /// Opens the store in `dir`, and verifies all of it. Creates the store if there is none.
    ///
    /// A new directory has mode 0700. While the store is open, no other process can open it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Locked`] if another process has opened it. [`StoreError::Behind`] and
    /// [`StoreError::Damaged`] if the content isn't the last acknowledged state. No file has changed then.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        disk::create_dir(dir)?;
        let (dir, lock, trial) = examine(dir)?;
        let marker_path = CommitMarker::path_for(&dir);
        let marker = CommitMarker::open(&marker_path)?;
        match &marker {
            Some(marker) => marker.check(&trial.state, &dir)?,
            None if trial.state == State::default() => check_unused(&dir.join("db"))?,
            None => {
                let what = format!("it's missing, but the store holds revision {}", trial.state.revision);
                return Err(StoreError::damaged(&marker_path, what));
            }
        }

        let database = open_tried(&dir, &trial)?;
        let data = open_durable(&dir.join("db"))?;
        disk::sync_dir(&dir)?;
        if let Some(parent) = dir.parent() {
            disk::sync_dir(parent)?;
        }
        let marker = match marker {
            Some(mut marker) => marker.accept(&trial.state, &dir).map(|()| marker)?,
            None => CommitMarker::create(&marker_path, &trial.state)?,
        };

        let acknowledged = Arc::new(AtomicU64::new(trial.state.revision));
        let inner = Inner {
            database: Some(database),
            poisoned: false,
            data_status: files::status_of(&data)
                .map_err(|error| StoreError::io("stat", &dir.join("db"), error))?,
            is_overwritten: false,
            data,
            marker,
            state: trial.state,
            index: trial.records.index,
            verified: Some(trial.records.records),
            #[cfg(test)]
            hooks: super::tests::Hooks::default(),
        };
        Ok(Self { dir, inner: Arc::new(Mutex::new(inner)), acknowledged, _lock: lock })
    }

    /// Makes the state in `dir` the acknowledged one, whatever its commit marker says.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the store has no complete commit, [`StoreError::Locked`] while it's open.
    pub fn accept(dir: &Path) -> Result<Accepted, StoreError> {
        let (dir, _lock, Trial { state, .. }) = examine(dir)?;
        let marker_path = CommitMarker::path_for(&dir);
        let marker = match CommitMarker::open(&marker_path) {
            Err(StoreError::Damaged { .. }) => None,
            marker => marker?,
        };
        let acknowledged = marker.as_ref().map(CommitMarker::revision);
        if marker.is_some_and(|marker| marker.check(&state, &dir).is_ok()) {
            return Ok(Accepted { revision: state.revision, acknowledged, copy: None });
        }
        let data = dir.join("db");
        if state == State::default() {
            if let Some(acknowledged) = acknowledged {
                return Err(StoreError::behind(&dir, 0, acknowledged));
            }
            check_unused(&data)?;
        }
        // Later commits may lie behind a damaged place, and the next opening erases them.
        let copy = copy_before_accept(&dir, Self::times_accepted(&dir) + 1);
        if let Err(error) = fs::copy(&data, &copy).and_then(|_| files::flush_file(&copy)) {
            let _ = fs::remove_file(&copy);
            return Err(StoreError::io("copy", &data, error));
        }
        disk::sync_dir(&dir)?;
        CommitMarker::create(&marker_path, &state)?;
        Ok(Accepted { revision: state.revision, acknowledged, copy: Some(copy) })
    }

    /// Returns how often [`Self::accept`] has changed the store in `dir`.
    pub fn times_accepted(dir: &Path) -> usize {
        (1..usize::MAX).take_while(|number| copy_before_accept(dir, *number).exists()).count()
    }
}

fn copy_before_accept(dir: &Path, number: usize) -> PathBuf {
    dir.join(format!("db.before-accept-{number}"))
}

/// Locks a store, and reads a copy of it. Returns its canonical path, the lock, and what the copy contained.
fn examine(dir: &Path) -> Result<(PathBuf, File, Trial<Content>), StoreError> {
    let dir = files::canonical(dir).map_err(|error| StoreError::io("open", dir, error))?;
    let lock = disk::lock(&dir)?;
    Database::wait_until_closed(&dir)?;
    disk::settle(&dir.join("db"))?;
    let trial = Trial::<Content>::run(&dir, |content, key, value, hash| {
        content.index.insert(key[..].into(), Entry::new(hash, &value));
        content.records.push((key, value));
    })?;
    Ok((dir, lock, trial))
}

/// Opens the database whose copy has passed. The same bytes give the same records, so this compares only
/// the state.
pub(super) fn open_tried<T: Default>(dir: &Path, trial: &Trial<T>) -> Result<Database, StoreError> {
    trial.repair(dir)?;
    let database = Database::open(dir)?;
    if database.state()?.as_ref() != Some(&trial.state) {
        return Err(StoreError::damaged(&dir.join("db"), "it changed while it was opened"));
    }
    Ok(database)
}

/// Checks that a data file without a readable commit never had one. Damage at its start looks the same.
fn check_unused(data: &Path) -> Result<(), StoreError> {
    if disk::len(data)? == 0 {
        return Ok(());
    }
    let failed = |error| StoreError::io("read", data, error);
    let mut used = 0;
    for byte in BufReader::new(File::open(data).map_err(failed)?).bytes() {
        used += usize::from(byte.map_err(failed)? != 0);
        if used > MAX_UNUSED {
            return Err(StoreError::damaged(data, "it has content, but no readable commit"));
        }
    }
    Ok(())
}

/// Opens sled's data file a second time, and flushes it: an earlier process may have been killed before it
/// did.
fn open_durable(path: &Path) -> Result<File, StoreError> {
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .map_err(|error| StoreError::io("open", path, error))?;
    files::flush(&file, path).map_err(|error| StoreError::io("flush", path, error))?;
    Ok(file)
}
