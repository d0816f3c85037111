//! Storage for committed state: the [`Store`] trait, and its implementations in sled, in [`etcd`], in a
//! single file and in memory.
//!
//! A store holds records (key-value pairs) and a revision. A *change* is a list of writes, and advances the
//! revision by one. A *commit* applies several changes atomically, and they are on disk before
//! [`Store::commit`] returns. [`Store::load`] returns exactly the committed state or an error, never an older
//! state or a partial commit. `docs/internals/storage.md` explains how these guarantees are met.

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
pub use etcd::{Commit, Events, SharedStore};
pub use file_store::FileStore;
pub use follower::StoreFollower;
#[cfg(any(test, feature = "testing"))]
pub use memory::Fault;
pub use memory::MemoryStore;
pub use records::{Attempt, Export, Exportable, RecordSet, Records, RecordsError};
pub use sled_store::{Accepted, SledStore, StoreWatch};
pub use write_set::check_size;

/// The number of changes that a store has accepted.
pub type Revision = u64;

/// The maximum length of a key, in bytes. Keys must not be empty.
pub const MAX_KEY: usize = 256;
/// The maximum length of a value, in bytes.
pub const MAX_VALUE: usize = 500 * 1024;
/// The maximum size of a commit in bytes, counting the keys and values of all its changes.
pub const MAX_COMMIT: usize = 64 * 1024 * 1024;

/// A write of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// The key: 1 to [`MAX_KEY`] bytes.
    pub key: Vec<u8>,
    /// The new value, at most [`MAX_VALUE`] bytes. `None` deletes the record, if it exists.
    pub value: Option<Vec<u8>>,
}

impl Write {
    /// Returns the combined length of the key and the value, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }
}

/// The complete content of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The store's revision when the records were read.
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
    /// - [`StoreError::Damaged`] if the records differ from the committed ones.
    /// - [`StoreError::Poisoned`] after an earlier error that left the content of the disk unknown.
    /// - [`StoreError::Full`] if there is too little disk space even for reading.
    fn load(&self) -> Result<Snapshot, StoreError>;

    /// Applies `changes` in order, and makes them durable with one flush. Returns the new revision, which is
    /// `base` plus the number of changes.
    ///
    /// The commit is atomic: if the process dies during the call, the disk has either all changes or none.
    ///
    /// # Errors
    ///
    /// Nothing has changed after [`StoreError::Conflict`] (`base` isn't the store's revision),
    /// [`StoreError::TooLarge`], [`StoreError::Full`] or [`StoreError::Detached`]. After any other error it
    /// is unknown whether the changes are durable, so the store rejects all calls until it is reopened.
    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError>;

    /// Commits `writes` like [`Self::commit`], but sets the store's revision to `revision`. This lets a copy
    /// of another store continue at the original's revision.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::commit`].
    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError>;

    /// Returns the interface for coordinating with other daemons, or `None` if only this process can use the
    /// store.
    fn shared(&self) -> Option<&dyn SharedStore> {
        None
    }

    /// Returns the size of the commits into which callers should split bulk writes. The store also accepts
    /// larger commits.
    fn batch_limit(&self) -> BatchLimit {
        // The default is small, because sled holds a process-wide lock while it applies a batch. A large
        // batch would block all other stores.
        BatchLimit { records: 1024, bytes: 256 * 1024 }
    }
}

/// The preferred maximum size of one commit. See [`Store::batch_limit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimit {
    /// The maximum number of records.
    pub records: usize,
    /// The maximum combined size of the keys and values, in bytes.
    pub bytes: usize,
}

impl BatchLimit {
    /// Splits `writes` into batches within this limit. A write that exceeds the limit gets a batch of its
    /// own.
    pub fn split(self, writes: impl IntoIterator<Item = Write>) -> impl Iterator<Item = Vec<Write>> {
        let mut writes = writes.into_iter().peekable();

        std::iter::from_fn(move || {
            let mut batch = vec![writes.next()?];
            let mut size = batch[0].size();
            while batch.len() < self.records
                && let Some(write) = writes.next_if(|write| size + write.size() <= self.bytes)
            {
                size += write.size();
                batch.push(write);
            }
            Some(batch)
        })
    }
}
