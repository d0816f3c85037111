//! The store of a token, which may be read-only, or disappear while it's in use.

use std::sync::atomic::{AtomicBool, Ordering};

use strongroom_cluster::is_bookkeeping;
use strongroom_store::{FileStore, Revision, Snapshot, Store, StoreError, Write};

/// Keeps in memory what a cluster commits although nobody changes the token, if the file can't take it.
pub(crate) struct TokenStore {
    pub(crate) file: FileStore,
    pub(crate) is_writable: bool,
    /// While this is set, a read-only token keeps all changes in memory.
    pub(crate) is_importing: AtomicBool,
}

impl Store for TokenStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        self.file.load()
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let written =
            if self.is_writable { self.file.commit(base, changes) } else { Err(StoreError::ReadOnly) };
        let may_be_lost = || {
            changes.iter().flatten().all(|write| is_bookkeeping(&write.key))
                || !self.is_writable && self.is_importing.load(Ordering::Relaxed)
        };
        match written {
            Err(StoreError::ReadOnly | StoreError::Replaced) if may_be_lost() => {
                self.file.commit_in_memory(base, changes)
            }
            written => written,
        }
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.file.copy(base, writes, revision)
    }
}
