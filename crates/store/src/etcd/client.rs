//! The interface to etcd that the store is built on. `crates/etcd` implements it with a real connection, and
//! `memory_etcd.rs` implements it for tests.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// A revision of the whole etcd cluster. It counts all transactions that write, including those of other
/// stores.
pub type EtcdRevision = i64;

/// The revision that etcd's conditions use for a key that doesn't exist.
pub(super) const ABSENT: EtcdRevision = 0;

/// A connection to etcd. It also provides the clocks, so that the simulator can control time.
pub trait EtcdClient: Send + Sync {
    /// Executes a transaction atomically. Its reads are linearizable.
    ///
    /// # Errors
    ///
    /// After [`EtcdError::NoResponse`] the outcome is unknown. The first transaction that exceeds etcd's
    /// space quota may be executed although it returns [`EtcdError::Full`]. After any other error, nothing
    /// was written.
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError>;

    /// Returns the next page of the records whose keys start with `prefix`, sorted by key, as they were at
    /// the revision `at`. `after` is the last key of the previous page. An empty page marks the end.
    ///
    /// # Errors
    ///
    /// [`EtcdError::Compacted`] if etcd no longer has the revision `at`, or any other [`EtcdError`].
    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError>;

    /// Reports all changes to keys that start with `prefix` to `watcher`, in order, starting at the revision
    /// `from`. The watch runs until the returned value is dropped.
    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch;

    /// Returns the time of a monotonic clock that keeps running while the machine is suspended.
    fn now(&self) -> Duration;

    /// Returns the wall-clock time, in seconds since 1970.
    fn unix_time(&self) -> u64;

    /// Calls [`Signal::wait`]. The simulator overrides this method, so that the wait uses simulated time.
    fn wait_for_signal(&self, signal: &Signal, seen_count: u64, timeout: Duration) {
        signal.wait(seen_count, timeout);
    }
}

/// A guard that cancels a watch when it is dropped.
pub type Watch = Box<dyn Any + Send + Sync>;

/// Receives the events of a watch.
pub trait Watcher: Send + Sync {
    /// Receives the next events. The events of one transaction have the same revision, but can be split
    /// across several calls.
    fn on_events(&self, events: Vec<EtcdEvent>);

    /// Called if etcd has compacted events that the watch hadn't delivered. No further events follow.
    fn on_compacted(&self);
}

/// An etcd transaction, which runs one of two lists of operations depending on its conditions.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// Requires that each key was last modified at exactly the given revision. Revision 0 requires that the
    /// key doesn't exist.
    pub when: Vec<(Vec<u8>, EtcdRevision)>,
    /// Requires that each key was last modified at the given revision or later.
    pub not_before: Vec<(Vec<u8>, EtcdRevision)>,
    /// The operations to run if all conditions hold.
    pub then: Vec<Operation>,
    /// The operations to run if any condition fails.
    pub otherwise: Vec<Operation>,
}

/// An operation within a transaction.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Sets a key to a value.
    Put(Vec<u8>, Vec<u8>),
    /// Deletes a key, if it exists.
    Delete(Vec<u8>),
    /// Deletes all keys with this prefix.
    DeleteAll(Vec<u8>),
    /// Reads one key.
    Get(Vec<u8>),
    /// Reads all keys with this prefix. The result isn't paged, so there must be only a few such keys.
    GetAll(Vec<u8>),
}

/// etcd's response to a transaction.
#[derive(Clone, Debug)]
pub struct TxnResponse {
    /// Whether the conditions held.
    pub succeeded: bool,
    /// The ID of the etcd cluster.
    pub cluster: u64,
    /// The etcd revision after the transaction.
    pub revision: EtcdRevision,
    /// All records that the transaction read.
    pub records: Vec<EtcdRecord>,
}

impl TxnResponse {
    /// Returns the record `key`, if the transaction read it and it exists.
    pub fn record(&self, key: &[u8]) -> Option<&EtcdRecord> {
        self.records.iter().find(|record| record.key == key)
    }

    /// Returns the revision that last modified the record `key`, or 0 if the response has no such record.
    pub fn mod_revision(&self, key: &[u8]) -> EtcdRevision {
        self.record(key).map_or(ABSENT, |record| record.mod_revision)
    }
}

/// A key-value pair in etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdRecord {
    /// The full key, including any prefix.
    pub key: Vec<u8>,
    /// The stored value.
    pub value: Vec<u8>,
    /// The etcd revision that last modified the key.
    pub mod_revision: EtcdRevision,
}

/// A change to a key, as reported by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdEvent {
    /// The full key, including any prefix.
    pub key: Vec<u8>,
    /// The new value, or `None` if the key was deleted.
    pub value: Option<Vec<u8>>,
    /// The etcd revision of the change.
    pub mod_revision: EtcdRevision,
}

/// The failure of a request to etcd.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// No response arrived. The transaction may have been executed, or may still be executed later.
    #[error("{0}")]
    NoResponse(String),
    /// etcd rejected the request without executing it.
    #[error("{0}")]
    Rejected(String),
    /// etcd's database is full.
    #[error("its database is full")]
    Full,
    /// etcd has compacted its history, and no longer has the requested revision.
    #[error("it has already compacted the requested history")]
    Compacted,
}

/// A counter of notifications that threads can wait on.
///
/// A thread reads the count before it checks its condition, and passes that count to [`Self::wait`]. So it
/// can't miss a notification that arrives between the check and the wait.
#[derive(Debug, Default)]
pub struct Signal {
    count: Mutex<u64>,
    notified: Condvar,
}

impl Signal {
    /// Returns the number of notifications so far.
    pub fn count(&self) -> u64 {
        *self.count.lock()
    }

    /// Increments the count, and wakes all waiting threads.
    pub fn notify(&self) {
        *self.count.lock() += 1;
        self.notified.notify_all();
    }

    /// Waits until the count differs from `seen_count`, or until `timeout` has passed.
    pub fn wait(&self, seen_count: u64, timeout: Duration) {
        let mut count = self.count.lock();
        self.notified.wait_while_for(&mut count, |count| *count == seen_count, timeout);
    }
}
