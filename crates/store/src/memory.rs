//! A store in memory, for tests and the simulator.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::write_set::plan;
use crate::{Revision, Snapshot, Store, StoreError, Write};

/// The failure of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// [`StoreError::Full`]: nothing is written, and the store continues.
    Full,
    /// [`StoreError::Io`]: the changes are lost, and the store is poisoned.
    Lost,
    /// [`StoreError::Io`], but the changes are durable; the store is poisoned. Callers must expect this of every I/O
    /// error.
    Unacknowledged,
}

/// A store in memory. It behaves like [`SledStore`](crate::SledStore), and its commits fail on request.
///
/// Its content stands for that of a disk, so it survives [`MemoryStore::restart`].
#[derive(Debug, Default)]
pub struct MemoryStore {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    revision: Revision,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    fault: Option<(u64, Fault)>,
    full: bool,
    poisoned: bool,
}

impl MemoryStore {
    /// Creates an empty store with revision 0.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a store with this content.
    pub fn holding(snapshot: Snapshot) -> Self {
        let Snapshot { revision, records } = snapshot;
        let inner = Inner { revision, records: records.into_iter().collect(), ..Inner::default() };
        Self { inner: Mutex::new(inner) }
    }

    /// Makes a commit fail, after `after` more successful ones.
    pub fn fail(&self, after: u64, fault: Fault) {
        self.lock().fault = Some((after, fault));
    }

    /// Sets whether the disk is full, so that every commit fails with [`StoreError::Full`].
    pub fn set_full(&self, full: bool) {
        self.lock().full = full;
    }

    /// Simulates a restart of the process: the records stay, and the store accepts calls again.
    pub fn restart(&self) {
        let mut inner = self.lock();
        inner.poisoned = false;
        inner.fault = None;
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Nothing panics while it holds the lock with the content half changed.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store for MemoryStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let inner = self.lock();
        if inner.poisoned {
            return Err(StoreError::Poisoned);
        }
        let records = inner.records.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        Ok(Snapshot { revision: inner.revision, records })
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let mut inner = self.lock();
        if inner.poisoned {
            return Err(StoreError::Poisoned);
        }
        let plan = plan(base, inner.revision, changes)?;
        if changes.is_empty() {
            return Ok(base);
        }
        let fault = inner.next_fault();
        if fault == Some(Fault::Full) {
            return Err(StoreError::Full { dir: PathBuf::from("memory"), needed: 1, free: 0 });
        }
        if fault != Some(Fault::Lost) {
            for (key, value) in plan {
                match value {
                    Some(value) => inner.records.insert(key.to_owned(), value.to_owned()),
                    None => inner.records.remove(key),
                };
            }
            inner.revision += changes.len() as u64;
        }
        if fault.is_some() {
            inner.poisoned = true;
            return Err(StoreError::io(
                "flush",
                Path::new("memory"),
                io::Error::other("a fault was asked for"),
            ));
        }
        Ok(inner.revision)
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.commit(base, &[writes])?;
        self.lock().revision = revision;
        Ok(())
    }
}

impl Inner {
    fn next_fault(&mut self) -> Option<Fault> {
        if self.full {
            return Some(Fault::Full);
        }
        let (after, fault) = self.fault.take()?;
        if after == 0 {
            return Some(fault);
        }
        self.fault = Some((after - 1, fault));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, value: &str) -> Vec<Write> {
        vec![Write { key: key.into(), value: Some(value.into()) }]
    }

    #[test]
    fn faults_come_when_told_and_a_restart_shows_what_is_durable() {
        let store = MemoryStore::new();
        store.fail(1, Fault::Unacknowledged);
        assert_eq!(store.commit(0, &[put("a", "1")]).ok(), Some(1));
        assert!(matches!(store.commit(1, &[put("a", "2")]), Err(StoreError::Io { .. })));
        assert!(matches!(store.commit(1, &[put("a", "3")]), Err(StoreError::Poisoned)));
        assert!(matches!(store.load(), Err(StoreError::Poisoned)));
        store.restart();
        assert_eq!(store.load().unwrap().records, [(b"a".to_vec(), b"2".to_vec())]);

        store.fail(0, Fault::Lost);
        assert!(matches!(store.commit(2, &[put("a", "4")]), Err(StoreError::Io { .. })));
        store.restart();
        assert_eq!(store.load().unwrap().revision, 2);
    }

    #[test]
    fn a_full_store_goes_on_when_there_is_space() {
        let store = MemoryStore::new();
        store.set_full(true);
        assert!(matches!(store.commit(0, &[put("a", "1")]), Err(StoreError::Full { .. })));
        assert_eq!(store.load().unwrap(), Snapshot::default());
        store.set_full(false);
        assert_eq!(store.commit(0, &[put("a", "1"), put("b", "1")]).ok(), Some(2));
    }
}
