//! Stores committed state: the trait [`Store`], and its implementations with sled and [`etcd`].
//!
//! A store has records (key and value) and a revision. A change is on the disk before [`Store::commit`] returns.
//! [`Store::load`] returns exactly the committed state, or an error: never an older state, and never a part of a
//! commit. `docs/internals/storage.md` explains how.

#![forbid(unsafe_code)]

mod commit_marker;
mod database;
mod disk;
mod error;
pub mod etcd;
mod file_store;
mod fingerprint;
mod follower;
mod layout;
mod memory;
mod records;
mod sled_store;
mod trial;
mod write_set;

pub use error::{StoreError, StoreErrorKind};
pub use etcd::{Commit, News, SharedStore};
pub use file_store::FileStore;
pub use follower::StoreFollower;
pub use memory::{Fault, MemoryStore};
pub use records::{Attempt, Export, Exportable, RecordSet, Records, RecordsError};
pub use sled_store::{Accepted, SledStore, StoreWatch};

/// The number of changes that a store has accepted.
pub type Revision = u64;

/// The greatest length of a key, in bytes. The shortest key has one.
pub const MAX_KEY: usize = 256;
/// The greatest length of a value, in bytes.
pub const MAX_VALUE: usize = 500 * 1024;
/// The greatest size of a commit, in bytes: the keys and values of all its changes.
pub const MAX_COMMIT: usize = 64 * 1024 * 1024;

/// A write of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// The key: 1 to [`MAX_KEY`] bytes.
    pub key: Vec<u8>,
    /// The new value, at most [`MAX_VALUE`] bytes. `None` deletes the record, if it exists.
    pub value: Option<Vec<u8>>,
}

/// The complete content of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The revision.
    pub revision: Revision,
    /// The key and the value of each record, sorted by key.
    pub records: Vec<(Vec<u8>, Vec<u8>)>,
}

/// A store for committed state.
pub trait Store: Send + Sync {
    /// Returns all records, after verifying them.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the records aren't those that were committed; [`StoreError::Poisoned`] after an error
    /// that left the content of the disk unknown; [`StoreError::Full`] if there is too little space even for reading.
    fn load(&self) -> Result<Snapshot, StoreError>;

    /// Applies changes in their order, and makes them durable with one flush. Returns the new revision: `base` plus the
    /// number of changes.
    ///
    /// If the process dies meanwhile, the disk has all changes of the call or none.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] if `base` isn't the store's revision, [`StoreError::TooLarge`],
    /// [`StoreError::Full`] and [`StoreError::Detached`]: nothing has changed. After any other error, nobody
    /// knows whether the changes are durable. The store is then poisoned, and must be opened again.
    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError>;

    /// Applies writes as [`Self::commit`] does, but the store then has the revision `revision`. This is for copies of other stores.
    ///
    /// # Errors
    ///
    /// As [`Self::commit`].
    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError>;

    /// Returns the part for several daemons; `None` if only this process can use the store.
    fn shared(&self) -> Option<&dyn SharedStore> {
        None
    }

    /// Returns the size of the commits into which bulk writes are split. Larger ones are allowed.
    fn batch_limit(&self) -> BatchLimit {
        // sled applies a batch under a lock of the whole process, so the commits of all other stores wait.
        BatchLimit { records: 1024, bytes: 256 * 1024 }
    }
}

/// A size of commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimit {
    /// The number of records.
    pub records: usize,
    /// The size of their keys and values, in bytes.
    pub bytes: usize,
}

impl BatchLimit {
    /// Splits writes into commits of at most this size. A larger write gets a commit of its own.
    pub fn split(self, writes: impl IntoIterator<Item = Write>) -> impl Iterator<Item = Vec<Write>> {
        let len = |write: &Write| write.key.len() + write.value.as_ref().map_or(0, Vec::len);
        let mut writes = writes.into_iter().peekable();
        std::iter::from_fn(move || {
            let mut batch = vec![writes.next()?];
            let mut size = len(&batch[0]);
            while let Some(write) =
                writes.next_if(|write| batch.len() < self.records && size + len(write) <= self.bytes)
            {
                size += len(&write);
                batch.push(write);
            }
            Some(batch)
        })
    }
}
