//! A store that keeps its records in memory.

#[cfg(any(test, feature = "testing"))]
mod faults;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[cfg(any(test, feature = "testing"))]
pub use self::faults::Fault;
use crate::write_set::{WriteSet, validate_commit};
use crate::{Revision, Snapshot, Store, StoreError, Write};

/// A store in memory, with the same revisions and limits as [`SledStore`](crate::SledStore).
///
/// The daemon uses it for tokens whose durable state is kept elsewhere, such as in SoftHSM's files. Tests
/// also use it in place of a disk, and can make its commits fail with the `testing` feature.
#[derive(Debug, Default)]
pub struct MemoryStore {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    revision: Revision,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    #[cfg(any(test, feature = "testing"))]
    faults: faults::Faults,
}

impl MemoryStore {
    /// Creates an empty store with revision 0.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a store with the records and the revision of `snapshot`.
    pub fn from_snapshot(snapshot: Snapshot) -> Self {
        let inner = Inner {
            revision: snapshot.revision,
            records: snapshot.records.into_iter().collect(),
            #[cfg(any(test, feature = "testing"))]
            faults: faults::Faults::default(),
        };
        Self { inner: Mutex::new(inner) }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // A poisoned mutex is safe to use, because no code panics while the content is partly changed.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store for MemoryStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let inner = self.lock();
        #[cfg(any(test, feature = "testing"))]
        inner.faults.check_not_poisoned()?;

        let records = inner.records.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        Ok(Snapshot { revision: inner.revision, records })
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let mut inner = self.lock();
        #[cfg(any(test, feature = "testing"))]
        inner.faults.check_not_poisoned()?;

        let write_set = validate_commit(base, inner.revision, changes)?;
        if changes.is_empty() {
            return Ok(base);
        }

        let revision = base + changes.len() as u64;
        #[cfg(any(test, feature = "testing"))]
        inner.inject_fault(&write_set, revision)?;
        inner.apply(&write_set, revision);
        Ok(revision)
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.commit(base, &[writes])?;
        self.lock().revision = revision;
        Ok(())
    }
}

impl Inner {
    fn apply(&mut self, write_set: &WriteSet<'_>, revision: Revision) {
        for (&key, value) in write_set {
            match value {
                Some(value) => self.records.insert(key.to_vec(), value.to_vec()),
                None => self.records.remove(key),
            };
        }
        self.revision = revision;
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
