//! What the store needs of etcd. `crates/etcd` has the real connection, [`MemoryEtcd`](super::MemoryEtcd) one for tests.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The revision of etcd as a whole. It counts transactions, also those of other clusters.
pub type EtcdRevision = i64;

/// A connection to etcd.
pub trait EtcdClient: Send + Sync {
    /// Carries out a transaction, completely or not at all. Its reads are linearizable.
    ///
    /// # Errors
    ///
    /// See [`EtcdError`].
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError>;

    /// Returns the next records whose keys begin with `prefix`, as they were at a revision, in the order of their keys.
    /// `after` is the last key of the previous page. The page after the last is empty.
    ///
    /// # Errors
    ///
    /// See [`EtcdError`].
    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError>;

    /// Reports all changes of such records from a revision on, in order, until the result is dropped.
    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch;

    /// Returns the time since some moment. It goes on while the machine sleeps.
    fn now(&self) -> Duration;

    /// Returns the time in seconds since 1970.
    fn clock(&self) -> u64;

    /// Waits until a signal has another count than `seen`, for `limit` at most.
    fn rest(&self, signal: &Signal, seen: u64, limit: Duration) {
        signal.wait(seen, limit);
    }
}

/// Ends a watch when it's dropped.
pub type Watch = Box<dyn Any + Send + Sync>;

/// Receives the changes of a watch.
pub trait Watcher: Send + Sync {
    /// Receives changes. Those of one transaction have the same revision, and can come in several calls.
    fn changed(&self, events: Vec<EtcdEvent>);

    /// Reports that changes are missing, because etcd no longer has them. No others follow.
    fn lost(&self);
}

/// A transaction.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// Keys, and the revisions that must have changed them last; 0 for a record that mustn't exist.
    pub when: Vec<(Vec<u8>, EtcdRevision)>,
    /// Keys, and the earliest revisions that may have changed them last.
    pub not_before: Vec<(Vec<u8>, EtcdRevision)>,
    /// The operations if all of these conditions hold.
    pub then: Vec<Operation>,
    /// The operations if not.
    pub otherwise: Vec<Operation>,
}

/// An operation of a transaction.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Writes a record.
    Put(Vec<u8>, Vec<u8>),
    /// Deletes a record, if it exists.
    Delete(Vec<u8>),
    /// Deletes all records whose keys begin so.
    DeleteAll(Vec<u8>),
    /// Reads a record.
    Get(Vec<u8>),
    /// Reads all records whose keys begin so. There must be few.
    GetAll(Vec<u8>),
}

/// The answer to a transaction.
#[derive(Clone, Debug)]
pub struct TxnResponse {
    /// Whether the conditions held.
    pub succeeded: bool,
    /// The id of the etcd cluster.
    pub cluster: u64,
    /// The revision of etcd after the transaction.
    pub revision: EtcdRevision,
    /// All records that the transaction read.
    pub records: Vec<EtcdRecord>,
}

impl TxnResponse {
    /// Returns a record that the transaction read.
    pub fn record(&self, key: &[u8]) -> Option<&EtcdRecord> {
        self.records.iter().find(|record| record.key == key)
    }

    /// Returns the revision that last changed a record that the transaction read; 0 if there is no record.
    pub fn changed(&self, key: &[u8]) -> EtcdRevision {
        self.record(key).map_or(0, |record| record.changed)
    }
}

/// A record in etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdRecord {
    /// Its key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
    /// The revision that changed it last.
    pub changed: EtcdRevision,
}

/// The change of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdEvent {
    /// Its key.
    pub key: Vec<u8>,
    /// Its new value; `None` if it was deleted.
    pub value: Option<Vec<u8>>,
    /// The revision that changed it.
    pub changed: EtcdRevision,
}

/// An error of etcd.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// There is no answer. The transaction may have been carried out, or may still be.
    #[error("{0}")]
    NoAnswer(String),
    /// etcd refused the request, and did nothing.
    #[error("{0}")]
    Refused(String),
    /// etcd's database is full.
    #[error("its database is full")]
    Full,
    /// etcd no longer has the records at this revision.
    #[error("it has deleted the history that was asked for")]
    Compacted,
}

/// Wakes threads that wait for news.
#[derive(Debug, Default)]
pub struct Signal {
    count: Mutex<u64>,
    changed: Condvar,
}

impl Signal {
    /// Returns how often there was news.
    pub fn count(&self) -> u64 {
        *self.count.lock()
    }

    /// Wakes all that wait.
    pub fn notify(&self) {
        *self.count.lock() += 1;
        self.changed.notify_all();
    }

    /// Waits until the count isn't `seen` any more, for `limit` at most.
    pub fn wait(&self, seen: u64, limit: Duration) {
        let mut count = self.count.lock();
        self.changed.wait_while_for(&mut count, |count| *count == seen, limit);
    }
}
