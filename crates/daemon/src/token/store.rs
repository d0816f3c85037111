//! The store of a token in SoftHSM mode. Its file may be read-only, or disappear while it's in use.

use strongroom_cluster::is_bookkeeping;
use strongroom_store::{FileStore, Revision, Snapshot, Store, StoreError, Write};

/// A file store that doesn't write the cluster's bookkeeping commits, such as those at startup and at
/// logouts. They are kept in memory, so that merely reading a token never changes its files.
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
