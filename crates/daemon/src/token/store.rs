//! The store of a token, which may be read-only, or disappear while it's in use.

use strongroom_cluster::is_bookkeeping;
use strongroom_store::{FileStore, Revision, Snapshot, Store, StoreError, Write};

/// A file store that keeps the cluster's bookkeeping commits in memory, so that merely reading a token never
/// changes its files.
pub(crate) struct TokenStore {
    pub(crate) file: FileStore,
    pub(crate) is_writable: bool,
}

impl Store for TokenStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        self.file.load()
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        if changes.iter().flatten().all(|write| is_bookkeeping(&write.key)) {
            self.file.commit_in_memory(base, changes)
        } else if self.is_writable {
            self.file.commit(base, changes)
        } else {
            Err(StoreError::ReadOnly)
        }
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.file.copy(base, writes, revision)
    }
}
