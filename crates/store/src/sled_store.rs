//! The store on sled 0.34.
//!
//! sled's flush doesn't make data durable, and sled doesn't detect lost data. `docs/internals/storage.md` has the rules that this
//! module follows instead.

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
use crate::disk;
use crate::fingerprint::{Hash, State, hash_record};
use crate::layout::{STATE_KEY, entry_key, part_count, parts};
use crate::trial::Trial;
use crate::write_set::{Plan, plan};
use crate::{Revision, Snapshot, Store, StoreError, Write};

mod startup;
#[cfg(test)]
mod tests;
mod watch;

pub use startup::Accepted;
pub use watch::StoreWatch;

/// A store on sled, in a directory of its own.
///
/// Its commit marker is beside the directory, in `NAME.witness`. A store without its marker can't be opened.
#[derive(Debug)]
pub struct SledStore {
    dir: PathBuf,
    inner: Arc<Mutex<Inner>>,
    /// The last acknowledged revision, for a [`StoreWatch`].
    acknowledged: Arc<AtomicU64>,
    // Released last: fields are dropped in order.
    _lock: File,
}

struct Inner {
    /// `None` until there is space to open it again, and for good once the store is poisoned.
    database: Option<Database>,
    poisoned: bool,
    /// A second descriptor of sled's data file. Flushing it makes the data durable, and reports errors.
    data: File,
    /// The identity of the data file, and its length when it was last checked.
    data_status: files::Status,
    /// Whether another program has written into the data file.
    is_overwritten: bool,
    marker: CommitMarker,
    state: State,
    index: Index,
    /// The records that opening has verified, until the first load takes them or a commit outdates them.
    verified: Option<Records>,
    #[cfg(test)]
    hooks: tests::Hooks,
}

type Records = Vec<(Vec<u8>, Vec<u8>)>;
type Index = HashMap<Box<[u8]>, Entry>;

/// The properties of a record that a commit needs in order to replace it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    hash: Hash,
    parts: u16,
}

impl Entry {
    fn new(hash: Hash, value: &[u8]) -> Self {
        Self { hash, parts: part_count(value.len()) as u16 }
    }
}

impl Store for SledStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let mut inner = self.lock()?;
        if let Some(records) = inner.verified.take() {
            return Ok(inner.snapshot(records));
        }
        let mut records = Vec::with_capacity(inner.index.len());
        match inner.ready(&self.dir) {
            Err(full @ StoreError::Full { .. }) => return inner.load_copy(&self.dir).ok_or(full),
            ready => ready?,
        }
        let found = inner.database()?.scan(|key, value, _| records.push((key, value)));
        match found {
            Ok(state) if state == inner.state => Ok(inner.snapshot(records)),
            Ok(_) => Err(inner.poison(not_ours(&self.dir))),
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

    /// Makes changes durable. Returns the revision that the store then has.
    fn write(
        &self,
        base: Revision,
        changes: &[Vec<Write>],
        revision: Revision,
    ) -> Result<Revision, StoreError> {
        let mut inner = self.lock()?;
        inner.verified = None;
        inner.check_files(&self.dir)?;
        if inner.poisoned {
            return Err(StoreError::Poisoned);
        }
        let plan = plan(base, inner.state.revision, changes)?;
        if changes.is_empty() {
            return Ok(base);
        }
        let size = plan.iter().map(|(key, value)| key.len() + value.map_or(0, <[u8]>::len)).sum();
        disk::check_space(&self.dir, size)?;

        inner.ready(&self.dir)?;
        let prepared = inner.prepare(&plan, revision);
        if let Err(error) = inner.write(prepared.batch, &prepared.state, &self.dir) {
            return Err(inner.poison(error));
        }
        for (key, entry) in prepared.entries {
            match entry {
                Some(entry) => inner.index.insert(key.into(), entry),
                None => inner.index.remove(key),
            };
        }
        inner.state = prepared.state;
        inner.data_status = files::status_of(&inner.data).unwrap_or(inner.data_status);
        self.acknowledged.store(inner.state.revision, Ordering::Relaxed);
        Ok(inner.state.revision)
    }
}

/// The writes and the new state of a commit.
struct Prepared<'a> {
    batch: Batch,
    /// The new entries of the index; `None` for deleted records.
    entries: Vec<(&'a [u8], Option<Entry>)>,
    /// The state after the commit.
    state: State,
}

impl Inner {
    /// Checks that sled still works. Opens the database again if sled's cleaner ran out of space and there is some now.
    ///
    /// The caller holds the lock, so there is no other commit, and the database must have exactly the state that this
    /// process wrote.
    fn ready(&mut self, dir: &Path) -> Result<(), StoreError> {
        if self.poisoned {
            return Err(StoreError::Poisoned);
        }
        let settled = self.database.as_ref().map(Database::settle);
        match settled {
            Some(Ok(())) => return Ok(()),
            Some(Err(error)) if !matches!(error, StoreError::Full { .. }) => return Err(self.poison(error)),
            _ => {}
        }
        disk::check_space(dir, 0)?;
        tracing::warn!(dir = %dir.display(), "sled's cleaner ran out of space; opening the store again");
        self.reopen(dir)
    }

    /// Closes the database, and opens it again if its file has the state that this process wrote.
    fn reopen(&mut self, dir: &Path) -> Result<(), StoreError> {
        self.database = None;
        Database::wait_until_closed(dir)?;
        let reopened = Trial::run(dir, |(), _, _, _| ()).and_then(|trial| {
            if trial.state == self.state { startup::open_tried(dir, &trial) } else { Err(not_ours(dir)) }
        });
        match reopened {
            Ok(database) => {
                self.flush_data(dir).map_err(|error| self.poison(StoreError::io("flush", dir, error)))?;
                self.database = Some(database);
                Ok(())
            }
            Err(error @ StoreError::Full { .. }) => Err(error),
            Err(error) => Err(self.poison(error)),
        }
    }

    /// Reads the records after the database has stopped for lack of space, so that a backup is still possible.
    fn load_copy(&mut self, dir: &Path) -> Option<Snapshot> {
        // Locks are mandatory on Windows, so nobody can copy the data file of an open database. Other systems
        // can copy it even if closing takes too long.
        self.close();
        let _ = Database::wait_until_closed(dir);
        let trial = Trial::<Vec<_>>::run(dir, |all, key, value, _| all.push((key, value)));
        Some(self.snapshot(trial.ok().filter(|trial| trial.state == self.state)?.records))
    }

    fn snapshot(&self, mut records: Records) -> Snapshot {
        records.sort_unstable();
        Snapshot { revision: self.state.revision, records }
    }

    fn database(&self) -> Result<&Database, StoreError> {
        self.database.as_ref().ok_or(StoreError::Poisoned)
    }

    fn prepare<'a>(&self, plan: &Plan<'a>, revision: Revision) -> Prepared<'a> {
        let mut batch = Batch::default();
        let mut entries = Vec::with_capacity(plan.len());
        let mut state = State {
            generation: self.state.generation + 1,
            revision,
            previous: self.state.digest(),
            ..self.state.clone()
        };
        for (key, value) in plan {
            let old = self.index.get(*key);
            let new = value.map(|value| Entry::new(hash_record(key, value), value));
            if let Some(old) = old {
                state.sum.subtract(&old.hash);
                state.count -= 1;
            }
            if let Some(new) = &new {
                state.sum.add(&new.hash);
                state.count += 1;
            }
            for (part, bytes) in value.map(parts).into_iter().flatten().enumerate() {
                batch.insert(entry_key(key, part), bytes);
            }
            for part in new.map_or(0, |new| new.parts)..old.map_or(0, |old| old.parts) {
                batch.remove(entry_key(key, part.into()));
            }
            entries.push((*key, new));
        }
        batch.insert(STATE_KEY, state.encode());
        Prepared { batch, entries, state }
    }

    /// Makes a batch durable: first the data, then the commit marker.
    fn write(&mut self, batch: Batch, state: &State, dir: &Path) -> Result<(), StoreError> {
        self.database()?.write(batch)?;
        self.flush_data(dir).map_err(|error| StoreError::io("flush", &dir.join("db"), error))?;
        self.marker.record(state)
    }

    /// Makes the data durable: after the database has emptied its buffers, its files still need an `fsync`.
    fn flush_data(&mut self, dir: &Path) -> io::Result<()> {
        #[cfg(test)]
        self.hooks.before_flush(&self.marker)?;
        files::flush(&self.data, dir)
    }

    /// Stops the store for good, because the content of the disk is unknown. A failed flush is never repeated: the
    /// kernel may have dropped the pages that it couldn't write.
    fn poison(&mut self, error: StoreError) -> StoreError {
        tracing::error!(%error, "the store no longer accepts writes");
        self.poisoned = true;
        // An open database would still move pages.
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
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

fn not_ours(dir: &Path) -> StoreError {
    StoreError::damaged(dir, "what is read isn't what this process wrote")
}
