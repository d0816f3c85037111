//! etcd in memory, for tests and the simulator.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;

use super::client::*;
use super::{Acknowledged, DaemonId, EtcdParts, EtcdStore, KeyCipher, Memo};
use crate::{Store, StoreError};

/// The greatest number of operations in a transaction, as in etcd.
const MAX_OPERATIONS: usize = 128;
/// The greatest size of a transaction, in bytes, as in etcd.
const MAX_BYTES: usize = 3 * 512 * 1024;
/// The number of records in a page. It's small, so that tests have several.
const PAGE: usize = 50;

/// The content of an etcd cluster. A clone is another cluster with the same content, as after a restore.
#[derive(Clone, Debug)]
pub struct EtcdContent {
    cluster: u64,
    revision: EtcdRevision,
    records: BTreeMap<Vec<u8>, (Vec<u8>, EtcdRevision)>,
    /// All changes that aren't deleted, with their revisions.
    events: Vec<EtcdEvent>,
    compacted: EtcdRevision,
}

impl Default for EtcdContent {
    fn default() -> Self {
        Self { cluster: 1, revision: 1, records: BTreeMap::new(), events: Vec::new(), compacted: 0 }
    }
}

impl EtcdContent {
    /// Carries out a transaction.
    ///
    /// # Errors
    ///
    /// [`EtcdError::Refused`] if it's too large.
    pub fn transact(&mut self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let Transaction { when, not_before, then, otherwise } = transaction;
        if [when.len(), then.len(), otherwise.len()].into_iter().any(|count| count > MAX_OPERATIONS) {
            return Err(EtcdError::Refused("too many operations in txn request".to_owned()));
        }
        let size = |operation: &Operation| match operation {
            Operation::Put(key, value) => key.len() + value.len(),
            _ => 0,
        };
        if then.iter().map(size).sum::<usize>() > MAX_BYTES {
            return Err(EtcdError::Refused("request is too large".to_owned()));
        }

        let changed = |key: &Vec<u8>| self.records.get(key).map_or(0, |(_, changed)| *changed);
        let succeeded = when.iter().all(|(key, expected)| changed(key) == *expected)
            && not_before.iter().all(|(key, earliest)| changed(key) >= *earliest);
        let operations = if succeeded { then } else { otherwise };

        let next = self.revision + 1;
        let mut records = Vec::new();
        let before = self.events.len();
        for operation in operations {
            match operation {
                Operation::Put(key, value) => {
                    self.records.insert(key.clone(), (value.clone(), next));
                    self.events.push(EtcdEvent {
                        key: key.clone(),
                        value: Some(value.clone()),
                        changed: next,
                    });
                }
                Operation::Delete(key) => self.delete(key, next),
                Operation::DeleteAll(prefix) => {
                    let keys: Vec<_> = self.under(prefix).map(|(key, _)| key.clone()).collect();
                    keys.iter().for_each(|key| self.delete(key, next));
                }
                Operation::Get(key) => {
                    records.extend(self.records.get(key).map(|found| record(key, found)));
                }
                Operation::GetAll(prefix) => {
                    records.extend(self.under(prefix).map(|(key, found)| record(key, found)));
                }
            }
        }
        if self.events.len() > before {
            self.revision = next;
        }
        Ok(TxnResponse { succeeded, cluster: self.cluster, revision: self.revision, records })
    }

    /// Returns a page of records. It has the present ones only, so `at` must be the present revision.
    ///
    /// # Errors
    ///
    /// [`EtcdError::Compacted`] if there was a change meanwhile.
    pub fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        if at != self.revision {
            return Err(EtcdError::Compacted);
        }
        let found = self.under(prefix).filter(|(key, _)| after.is_none_or(|after| key.as_slice() > after));
        Ok(found.map(|(key, found)| record(key, found)).take(PAGE).collect())
    }

    /// Returns the changes of records from a revision on; `None` if some are deleted.
    pub fn events(&self, prefix: &[u8], from: EtcdRevision) -> Option<Vec<EtcdEvent>> {
        if from <= self.compacted {
            return None;
        }
        let later = &self.events[self.events.partition_point(|event| event.changed < from)..];
        Some(later.iter().filter(|event| event.key.starts_with(prefix)).cloned().collect())
    }

    /// Deletes the history.
    pub fn compact(&mut self) {
        self.compacted = self.revision;
        self.events.clear();
    }

    /// Returns the present revision.
    pub const fn revision(&self) -> EtcdRevision {
        self.revision
    }

    fn under(&self, prefix: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &(Vec<u8>, EtcdRevision))> {
        self.records.range(prefix.to_vec()..).take_while(move |(key, _)| key.starts_with(prefix))
    }

    fn delete(&mut self, key: &[u8], changed: EtcdRevision) {
        if self.records.remove(key).is_some() {
            self.events.push(EtcdEvent { key: key.to_vec(), value: None, changed });
        }
    }
}

fn record(key: &[u8], (value, changed): &(Vec<u8>, EtcdRevision)) -> EtcdRecord {
    EtcdRecord { key: key.to_vec(), value: value.clone(), changed: *changed }
}

/// The beginning of the keys that a watcher wants to know of.
type PrefixWatcher = (Vec<u8>, Weak<dyn Watcher>);

/// etcd in memory. Changes reach the watchers at once.
pub struct MemoryEtcd {
    content: Mutex<EtcdContent>,
    /// Locked while changes are reported, so that they come in order.
    watches: Mutex<Vec<PrefixWatcher>>,
    began: Instant,
    /// What [`Self::pass`] has added to the time.
    passed: Mutex<Duration>,
}

impl Default for MemoryEtcd {
    fn default() -> Self {
        Self {
            content: Mutex::default(),
            watches: Mutex::default(),
            began: Instant::now(),
            passed: Mutex::default(),
        }
    }
}

impl MemoryEtcd {
    /// Lets time pass at once.
    pub fn pass(&self, time: Duration) {
        *self.passed.lock() += time;
    }

    /// Returns a snapshot.
    pub fn snapshot(&self) -> EtcdContent {
        self.content.lock().clone()
    }

    /// Restores a snapshot.
    pub fn restore(&self, snapshot: EtcdContent) {
        *self.content.lock() = snapshot;
    }

    /// Opens a store, as the machine with a number does.
    ///
    /// # Panics
    ///
    /// If another store with this number is open.
    pub fn store(self: &Arc<Self>, machine: u8) -> Arc<dyn Store> {
        let parts = EtcdParts {
            client: Arc::<Self>::clone(self),
            prefix: b"/test/".to_vec(),
            checkpoints: b"/checkpoints/".to_vec(),
            cipher: Arc::new(PlainKeys),
            daemon: DaemonId([machine; 16]),
            machine: format!("machine-{machine}"),
            place: vec![machine],
            memo: Box::new(MemoryMemo::default()),
        };
        Arc::new(EtcdStore::open(parts).expect("a new store"))
    }
}

impl EtcdClient for MemoryEtcd {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let mut watches = self.watches.lock();
        let (answer, events) = {
            let mut content = self.content.lock();
            let before = content.revision;
            let answer = content.transact(transaction)?;
            (answer, content.events(&[], before + 1).unwrap_or_default())
        };
        watches.retain(|(prefix, watcher)| {
            let Some(watcher) = watcher.upgrade() else { return false };
            let own: Vec<_> = events.iter().filter(|event| event.key.starts_with(prefix)).cloned().collect();
            if !own.is_empty() {
                watcher.changed(own);
            }
            true
        });
        Ok(answer)
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        self.content.lock().page(prefix, after, at)
    }

    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch {
        let mut watches = self.watches.lock();
        let missed = self.content.lock().events(prefix, from);
        match missed {
            Some(events) if !events.is_empty() => watcher.changed(events),
            Some(_) => {}
            None => watcher.lost(),
        }
        watches.push((prefix.to_vec(), Arc::downgrade(&watcher)));
        Box::new(watcher)
    }

    fn now(&self) -> Duration {
        self.began.elapsed() + *self.passed.lock()
    }

    fn clock(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
    }
}

/// Leaves keys as they are, so that tests can read them.
pub struct PlainKeys;

impl KeyCipher for PlainKeys {
    fn encrypt(&self, key: &[u8]) -> Vec<u8> {
        key.to_vec()
    }

    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        Some(encrypted.to_vec())
    }
}

/// A memo in memory. Its clones outlive the daemon, as a file would.
#[derive(Clone, Default)]
pub struct MemoryMemo(pub Arc<Mutex<Option<Acknowledged>>>);

impl Memo for MemoryMemo {
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError> {
        Ok(*self.0.lock())
    }

    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError> {
        *self.0.lock() = acknowledged;
        Ok(())
    }
}
