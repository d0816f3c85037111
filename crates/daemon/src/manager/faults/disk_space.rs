//! A disk that is full because a fault plan says so.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use strongroom_store::{Revision, Snapshot, Store, StoreError, Write};

/// The space that a full disk lacks, in bytes, for the message.
const NEEDED: u64 = 1024 * 1024;

/// Whether the disk is full for changes. All clusters of a daemon share it.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    pub(crate) is_full: AtomicBool,
}

/// A store on that disk.
struct LimitedStore {
    store: Arc<dyn Store>,
    dir: PathBuf,
    disk_space: Arc<DiskSpace>,
}

impl DiskSpace {
    /// Puts a store on this disk.
    pub(in crate::manager) fn limit(self: &Arc<Self>, store: Arc<dyn Store>, path: &Path) -> Arc<dyn Store> {
        Arc::new(LimitedStore { store, dir: path.to_owned(), disk_space: Arc::clone(self) })
    }
}

impl Store for LimitedStore {
    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.store.copy(base, writes, revision)
    }

    fn load(&self) -> Result<Snapshot, StoreError> {
        self.store.load()
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        if self.disk_space.is_full.load(Ordering::Relaxed) {
            return Err(StoreError::Full { dir: self.dir.clone(), needed: NEEDED, free: 0 });
        }
        self.store.commit(base, changes)
    }
}
