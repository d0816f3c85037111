//! The store in the data directory, built on the embedded database sled 0.34.
//!
//! An acknowledged commit must survive a power failure, and lost data must be noticed. Both guarantees come
//! from this module, not from the database's own flush. The module calls `fsync` on the data file, and
//! verifies the content against the *commit marker*, a separate file with the last acknowledged state.
//! `docs/internals/storage.md` describes the protocol.
//!
//! sled's *cleaner* is a background thread that compacts the data file. If it runs out of disk space, sled
//! rejects all further calls, and the database must be reopened.

use std::collections::HashMap;
use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use sled::Batch;
use strongroom_os::files;

use crate::commit_marker::CommitMarker;
use crate::database::Database;
use crate::disk::{self, data_file};
use crate::fingerprint::{Hash, State, hash_record};
use crate::layout::{STATE_KEY, entry_key, part_count, parts};
use crate::trial::Trial;
use crate::write_set::{WriteSet, validate_commit};
use crate::{Revision, Snapshot, Store, StoreError, Write};

mod startup;
#[cfg(test)]
mod tests;
mod watch;

pub use startup::Accepted;
pub use watch::StoreWatch;

/// A durable store in a directory of its own, built on sled.
///
/// The store's commit marker is next to the directory, in `NAME.witness`. A store that has commits can't be
/// opened without its marker.
#[derive(Debug)]
pub struct SledStore {
    dir: PathBuf,
    inner: Arc<Mutex<Inner>>,
    /// The last acknowledged revision, for a [`StoreWatch`].
    acknowledged: Arc<AtomicU64>,
    // Fields are dropped in order, so this lock is released after the database has been closed.
    _lock: File,
}

struct Inner {
    /// `None` while the disk is too full to reopen the database, and permanently once the store is poisoned.
    database: Option<Database>,
    /// Whether an error has left the content of the disk unknown, so that the store rejects all calls.
    is_poisoned: bool,
    /// A second descriptor of sled's data file, through which this store calls `fsync` and sees its errors.
    data_handle: File,
    /// The identity of the data file, and its length when it was last checked.
    data_status: files::Status,
    /// Whether another program has written into the data file.
    is_overwritten: bool,
    marker: CommitMarker,
    state: State,
    index: Index,
    /// The records that were verified during opening. They are cached for the first load, unless a commit
    /// comes first.
    verified_records: Option<Records>,
    #[cfg(test)]
    hooks: tests::Hooks,
}

type Records = Vec<(Vec<u8>, Vec<u8>)>;
/// The index entry of each record, by key.
type Index = HashMap<Box<[u8]>, IndexEntry>;

/// What a commit must know about a record to replace it without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IndexEntry {
    hash: Hash,
    /// The number of sled entries that the record's value is split into.
    parts: u16,
}

impl IndexEntry {
    fn new(hash: Hash, value: &[u8]) -> Self {
        Self { hash, parts: part_count(value.len()) as u16 }
    }
}

impl Store for SledStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let mut inner = self.lock()?;
        if let Some(records) = inner.verified_records.take() {
            return Ok(inner.snapshot(records));
        }

        match inner.ensure_ready(&self.dir) {
            Err(full @ StoreError::Full { .. }) => return inner.load_copy(&self.dir).ok_or(full),
            result => result?,
        }

        let mut records = Vec::with_capacity(inner.index.len());
        let scanned = inner.database()?.scan(|key, value, _| records.push((key, value)));
        match scanned {
            Ok(state) if state == inner.state => Ok(inner.snapshot(records)),
            Ok(_) => Err(inner.poison(state_mismatch_error(&self.dir))),
            Err(full @ StoreError::Full { .. }) => inner.load_copy(&self.dir).ok_or(full),
            Err(error) => Err(inner.poison(error)),
        }
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        self.write(base, changes, base + changes.len() as u64)
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.write(base, &[writes], revision).map(drop)
    }
}

impl SledStore {
    fn lock(&self) -> Result<MutexGuard<'_, Inner>, StoreError> {
        self.inner.lock().map_err(|_| StoreError::Poisoned)
    }

    /// Commits `changes` durably, sets the store's revision to `revision`, and returns the resulting
    /// revision.
    fn write(
        &self,
        base: Revision,
        changes: &[Vec<Write>],
        revision: Revision,
    ) -> Result<Revision, StoreError> {
        let mut inner = self.lock()?;
        inner.verified_records = None;
        inner.check_files(&self.dir)?;
        if inner.is_poisoned {
            return Err(StoreError::Poisoned);
        }

        let write_set = validate_commit(base, inner.state.revision, changes)?;
        if changes.is_empty() {
            return Ok(base);
        }
        let size = write_set.iter().map(|(key, value)| key.len() + value.map_or(0, <[u8]>::len)).sum();
        disk::check_space(&self.dir, size)?;

        inner.ensure_ready(&self.dir)?;
        let prepared = inner.prepare(&write_set, revision);
        if let Err(error) = inner.write_durably(prepared.batch, &prepared.state, &self.dir) {
            return Err(inner.poison(error));
        }

        // Update the state in memory only now that the commit is durable.
        for (key, entry) in prepared.entries {
            match entry {
                Some(entry) => inner.index.insert(key.into(), entry),
                None => inner.index.remove(key),
            };
        }
        inner.state = prepared.state;
        // Record the file's new length, against which the next commit checks for a truncation.
        inner.data_status = files::status_of(&inner.data_handle).unwrap_or(inner.data_status);
        self.acknowledged.store(inner.state.revision, Ordering::Relaxed);
        Ok(inner.state.revision)
    }
}

/// A commit that is ready to be written.
struct PreparedCommit<'a> {
    batch: Batch,
    /// The new index entry of each written record, or `None` if the record is deleted.
    entries: Vec<(&'a [u8], Option<IndexEntry>)>,
    /// The state after the commit.
    state: State,
}

impl Inner {
    /// Checks that sled still works. If sled's cleaner has run out of disk space and space is available
    /// again, this reopens the database.
    ///
    /// The caller holds the lock, so no commit is in progress, and the reopened database must have exactly
    /// the state that this process wrote.
    fn ensure_ready(&mut self, dir: &Path) -> Result<(), StoreError> {
        if self.is_poisoned {
            return Err(StoreError::Poisoned);
        }

        if let Some(database) = &self.database {
            match database.flush() {
                Ok(()) => return Ok(()),
                Err(StoreError::Full { .. }) => {}
                Err(error) => return Err(self.poison(error)),
            }
        }

        // Reopening is pointless until sled has room for its background work again. With a size of 0,
        // `check_space` requires only that room (`RESERVED_SPACE`).
        let commit_size = 0;
        disk::check_space(dir, commit_size)?;
        tracing::warn!(dir = %dir.display(), "sled's cleaner ran out of space; opening the store again");
        self.reopen(dir)
    }

    /// Closes the database, and reopens it if the data file has the state that this process wrote.
    fn reopen(&mut self, dir: &Path) -> Result<(), StoreError> {
        self.database = None;
        Database::wait_until_closed(dir)?;

        let database = match self.verify_and_open(dir) {
            Ok(database) => database,
            Err(error @ StoreError::Full { .. }) => return Err(error),
            Err(error) => return Err(self.poison(error)),
        };

        self.flush_data(dir).map_err(|error| self.poison(StoreError::io("flush", dir, error)))?;
        self.database = Some(database);
        Ok(())
    }

    /// Opens the database after checking, on a copy, that it has the state that this process wrote.
    fn verify_and_open(&self, dir: &Path) -> Result<Database, StoreError> {
        // Only the state is needed, so the records are discarded.
        let trial = Trial::run(dir, |(), _, _, _| ())?;
        if trial.state != self.state {
            return Err(state_mismatch_error(dir));
        }
        startup::open_verified(dir, &trial)
    }

    /// Reads the records from a copy of the data file. This keeps backups possible after the database has
    /// stopped because the disk is full. Returns `None` if the copy can't be read, or has a different state.
    fn load_copy(&mut self, dir: &Path) -> Option<Snapshot> {
        // File locks are mandatory on Windows, so the database must be closed before its data file can be
        // copied. A timeout is ignored, because other systems can copy the file anyway.
        self.close();
        let _ = Database::wait_until_closed(dir);

        let trial = Trial::<Records>::run(dir, |records, key, value, _| records.push((key, value))).ok()?;
        if trial.state != self.state {
            return None;
        }
        Some(self.snapshot(trial.records))
    }

    fn snapshot(&self, mut records: Records) -> Snapshot {
        records.sort_unstable();
        Snapshot { revision: self.state.revision, records }
    }

    fn database(&self) -> Result<&Database, StoreError> {
        self.database.as_ref().ok_or(StoreError::Poisoned)
    }

    /// Computes the sled batch, the index entries and the new state for a commit, without changing anything.
    fn prepare<'a>(&self, write_set: &WriteSet<'a>, revision: Revision) -> PreparedCommit<'a> {
        let mut batch = Batch::default();
        let mut entries = Vec::with_capacity(write_set.len());
        let mut state = State {
            generation: self.state.generation + 1,
            revision,
            previous: self.state.digest(),
            ..self.state.clone()
        };

        for (key, value) in write_set {
            let old = self.index.get(*key);
            let new = value.map(|value| IndexEntry::new(hash_record(key, value), value));
            if let Some(old) = old {
                state.sum.subtract(&old.hash);
                state.count -= 1;
            }
            if let Some(new) = &new {
                state.sum.add(&new.hash);
                state.count += 1;
            }

            // Write the parts of the new value, and remove any further parts that the old value had.
            for (part, bytes) in value.map(parts).into_iter().flatten().enumerate() {
                batch.insert(entry_key(key, part), bytes);
            }
            let new_parts = new.map_or(0, |new| new.parts);
            let old_parts = old.map_or(0, |old| old.parts);
            for part in new_parts..old_parts {
                batch.remove(entry_key(key, part.into()));
            }
            entries.push((*key, new));
        }

        batch.insert(STATE_KEY, state.encode());
        PreparedCommit { batch, entries, state }
    }

    /// Makes a batch durable: first the data, then the commit marker.
    fn write_durably(&mut self, batch: Batch, state: &State, dir: &Path) -> Result<(), StoreError> {
        self.database()?.write(batch)?;
        self.flush_data(dir).map_err(|error| StoreError::io("flush", &data_file(dir), error))?;
        self.marker.record(state)
    }

    /// Calls `fsync` on the data file. The database must already have written its buffers to the file.
    fn flush_data(&mut self, dir: &Path) -> io::Result<()> {
        #[cfg(test)]
        self.hooks.before_flush(&self.marker)?;
        files::flush(&self.data_handle, dir)
    }

    /// Stops the store permanently, because the content of the disk is unknown. A failed flush is never
    /// retried: the kernel may have dropped the pages that it couldn't write.
    fn poison(&mut self, error: StoreError) -> StoreError {
        tracing::error!(%error, "the store no longer accepts writes");
        self.is_poisoned = true;
        // Close the database, because its cleaner would otherwise keep writing to the disk.
        self.close();
        error
    }

    /// Closes the database in another thread, because closing can hang on a broken disk.
    fn close(&mut self) {
        if let Some(database) = self.database.take() {
            std::thread::spawn(move || drop(database));
        }
    }
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inner")
            .field("revision", &self.state.revision)
            .field("records", &self.state.count)
            .field("poisoned", &self.is_poisoned)
            .finish_non_exhaustive()
    }
}

/// Returns the error for a database whose state differs from the last commit of this process.
fn state_mismatch_error(dir: &Path) -> StoreError {
    StoreError::damaged(dir, "the data on disk isn't what this process wrote")
}
