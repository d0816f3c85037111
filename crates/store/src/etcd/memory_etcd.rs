//! An in-memory model of etcd, for tests and the simulator.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;

use super::client::*;
use super::{Acknowledged, CheckpointMarker, DaemonId, EtcdParts, EtcdStore, KeyCipher};
use crate::{Store, StoreError};

/// The maximum number of operations in a transaction, which is etcd's default.
const MAX_OPERATIONS: usize = 128;
/// The maximum size of a transaction in bytes, which is etcd's default.
const MAX_TRANSACTION_SIZE: usize = 3 * 512 * 1024;
/// The number of records in a page. It is small, so that tests exercise paging.
const PAGE_SIZE: usize = 50;

/// The keys and the history of an etcd cluster. A clone serves as a snapshot that can be restored later.
#[derive(Clone, Debug)]
pub struct EtcdContent {
    cluster_id: u64,
    revision: EtcdRevision,
    /// The value of each key, and the revision that last modified it.
    records: BTreeMap<Vec<u8>, (Vec<u8>, EtcdRevision)>,
    /// All changes since the last compaction, in order.
    events: Vec<EtcdEvent>,
    /// The revision of the last compaction.
    compacted: EtcdRevision,
}

impl Default for EtcdContent {
    fn default() -> Self {
        Self { cluster_id: 1, revision: 1, records: BTreeMap::new(), events: Vec::new(), compacted: 0 }
    }
}

impl EtcdContent {
    /// Executes a transaction.
    ///
    /// # Errors
    ///
    /// [`EtcdError::Rejected`] if the transaction exceeds etcd's limits.
    pub fn transact(&mut self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        check_limits(transaction)?;

        let Transaction { when, not_before, then, otherwise } = transaction;
        let succeeded = when.iter().all(|(key, expected)| self.mod_revision(key) == *expected)
            && not_before.iter().all(|(key, earliest)| self.mod_revision(key) >= *earliest);
        let operations = if succeeded { then } else { otherwise };

        let events_before = self.events.len();
        let mut records = Vec::new();
        for operation in operations {
            self.execute(operation, &mut records);
        }

        // Only a transaction that has changed something creates a new revision.
        if self.events.len() > events_before {
            self.revision += 1;
        }
        Ok(TxnResponse { succeeded, cluster: self.cluster_id, revision: self.revision, records })
    }

    /// Returns a page of records, like [`EtcdClient::page`]. Old values aren't kept, so `at` must be the
    /// current revision.
    ///
    /// # Errors
    ///
    /// [`EtcdError::Compacted`] if there has been a change since the revision `at`.
    pub fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        if at != self.revision {
            return Err(EtcdError::Compacted);
        }

        let remaining =
            self.with_prefix(prefix).filter(|(key, _)| after.is_none_or(|after| key.as_slice() > after));
        Ok(remaining.map(|(key, entry)| to_record(key, entry)).take(PAGE_SIZE).collect())
    }

    /// Returns the changes to keys with `prefix`, starting at the revision `from`. Returns `None` if that
    /// revision has been compacted.
    pub fn events(&self, prefix: &[u8], from: EtcdRevision) -> Option<Vec<EtcdEvent>> {
        if from <= self.compacted {
            return None;
        }

        // `events` is sorted by revision, because each transaction appends its changes.
        let later = &self.events[self.events.partition_point(|event| event.mod_revision < from)..];
        Some(later.iter().filter(|event| event.key.starts_with(prefix)).cloned().collect())
    }

    /// Deletes the history up to the current revision.
    pub fn compact(&mut self) {
        self.compacted = self.revision;
        self.events.clear();
    }

    /// Returns the current revision.
    pub const fn revision(&self) -> EtcdRevision {
        self.revision
    }

    /// Executes one operation. Writes are assigned the next revision, and the results of reads are appended
    /// to `records`.
    fn execute(&mut self, operation: &Operation, records: &mut Vec<EtcdRecord>) {
        let mod_revision = self.revision + 1;
        match operation {
            Operation::Put(key, value) => {
                self.records.insert(key.clone(), (value.clone(), mod_revision));
                self.events.push(EtcdEvent { key: key.clone(), value: Some(value.clone()), mod_revision });
            }
            Operation::Delete(key) => self.delete(key, mod_revision),
            Operation::DeleteAll(prefix) => {
                let keys: Vec<_> = self.with_prefix(prefix).map(|(key, _)| key.clone()).collect();
                for key in keys {
                    self.delete(&key, mod_revision);
                }
            }
            Operation::Get(key) => records.extend(self.records.get(key).map(|entry| to_record(key, entry))),
            Operation::GetAll(prefix) => {
                records.extend(self.with_prefix(prefix).map(|(key, entry)| to_record(key, entry)));
            }
        }
    }

    /// Returns the revision that last modified `key`, or 0 if the key doesn't exist.
    fn mod_revision(&self, key: &[u8]) -> EtcdRevision {
        self.records.get(key).map_or(ABSENT, |(_, mod_revision)| *mod_revision)
    }

    fn with_prefix(&self, prefix: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &(Vec<u8>, EtcdRevision))> {
        self.records.range(prefix.to_vec()..).take_while(move |(key, _)| key.starts_with(prefix))
    }

    fn delete(&mut self, key: &[u8], mod_revision: EtcdRevision) {
        if self.records.remove(key).is_some() {
            self.events.push(EtcdEvent { key: key.to_vec(), value: None, mod_revision });
        }
    }
}

/// Rejects a transaction that etcd would reject as too large, with etcd's message.
fn check_limits(Transaction { when, then, otherwise, .. }: &Transaction) -> Result<(), EtcdError> {
    if [when.len(), then.len(), otherwise.len()].into_iter().any(|count| count > MAX_OPERATIONS) {
        return Err(EtcdError::Rejected("too many operations in txn request".to_owned()));
    }

    let sizes = then.iter().map(|operation| match operation {
        Operation::Put(key, value) => key.len() + value.len(),
        _ => 0,
    });
    if sizes.sum::<usize>() > MAX_TRANSACTION_SIZE {
        return Err(EtcdError::Rejected("request is too large".to_owned()));
    }
    Ok(())
}

fn to_record(key: &[u8], (value, mod_revision): &(Vec<u8>, EtcdRevision)) -> EtcdRecord {
    EtcdRecord { key: key.to_vec(), value: value.clone(), mod_revision: *mod_revision }
}

/// A watcher, with the prefix of the keys that it watches.
type PrefixWatcher = (Vec<u8>, Weak<dyn Watcher>);

/// An [`EtcdClient`] whose content is in memory. Watchers receive each change before its transaction returns.
pub struct MemoryEtcd {
    content: Mutex<EtcdContent>,
    /// Locked while events are delivered, so that watchers receive them in order.
    watches: Mutex<Vec<PrefixWatcher>>,
    created_at: Instant,
    /// The total time that [`Self::advance_clock`] has skipped.
    skipped: Mutex<Duration>,
}

impl Default for MemoryEtcd {
    fn default() -> Self {
        Self {
            content: Mutex::default(),
            watches: Mutex::default(),
            created_at: Instant::now(),
            skipped: Mutex::default(),
        }
    }
}

impl MemoryEtcd {
    /// Advances the monotonic clock by `time`, without waiting.
    pub fn advance_clock(&self, time: Duration) {
        *self.skipped.lock() += time;
    }

    /// Returns a copy of the current content.
    pub fn snapshot(&self) -> EtcdContent {
        self.content.lock().clone()
    }

    /// Replaces the content with an earlier [`Self::snapshot`].
    pub fn restore(&self, snapshot: EtcdContent) {
        *self.content.lock() = snapshot;
    }

    /// Opens a store in this etcd. Calls with different `machine` numbers act as different daemons that share
    /// the same store.
    ///
    /// # Panics
    ///
    /// Panics if the store can't be opened.
    pub fn store(self: &Arc<Self>, machine: u8) -> Arc<dyn Store> {
        let parts = EtcdParts {
            client: Arc::<Self>::clone(self),
            prefix: b"/test/".to_vec(),
            checkpoints: b"/checkpoints/".to_vec(),
            cipher: Arc::new(PlainKeys),
            daemon: DaemonId([machine; 16]),
            machine: format!("machine-{machine}"),
            place: vec![machine],
            marker: Box::new(MemoryMarker::default()),
        };
        Arc::new(EtcdStore::open(parts).expect("a new store"))
    }
}

impl EtcdClient for MemoryEtcd {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let mut watches = self.watches.lock();
        let (response, events) = {
            let mut content = self.content.lock();
            let previous_revision = content.revision;
            let response = content.transact(transaction)?;
            (response, content.events(&[], previous_revision + 1).unwrap_or_default())
        };

        watches.retain(|(_, watcher)| watcher.strong_count() > 0);
        for (prefix, watcher) in watches.iter() {
            let matching: Vec<_> =
                events.iter().filter(|event| event.key.starts_with(prefix)).cloned().collect();
            if !matching.is_empty()
                && let Some(watcher) = watcher.upgrade()
            {
                watcher.on_events(matching);
            }
        }
        Ok(response)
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
            Some(events) if !events.is_empty() => watcher.on_events(events),
            Some(_) => {}
            None => watcher.on_compacted(),
        }

        // The returned guard holds the strong reference, so dropping it cancels the watch.
        watches.push((prefix.to_vec(), Arc::downgrade(&watcher)));
        Box::new(watcher)
    }

    fn now(&self) -> Duration {
        self.created_at.elapsed() + *self.skipped.lock()
    }

    fn unix_time(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
    }
}

/// A [`KeyCipher`] that doesn't encrypt, so that tests can read the keys.
pub struct PlainKeys;

impl KeyCipher for PlainKeys {
    fn encrypt(&self, key: &[u8]) -> Vec<u8> {
        key.to_vec()
    }

    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        Some(encrypted.to_vec())
    }
}

/// A [`CheckpointMarker`] in memory. Clones share their content, so a test can pass the same marker to a
/// restarted daemon, as if it were a file.
#[derive(Clone, Default)]
pub struct MemoryMarker(pub Arc<Mutex<Option<Acknowledged>>>);

impl CheckpointMarker for MemoryMarker {
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError> {
        Ok(*self.0.lock())
    }

    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError> {
        *self.0.lock() = acknowledged;
        Ok(())
    }
}
