//! Simulates a full disk for fault plans, by failing the commits of stores.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use strongroom_store::{Revision, Snapshot, Store, StoreError, Write};

/// The number of bytes that the simulated error claims to need.
const NEEDED_BYTES: u64 = 1024 * 1024;

/// Whether the disk is simulated to be full. All clusters of a daemon share this state.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    pub(crate) is_full: AtomicBool,
}

/// A store whose commits fail while the disk is simulated to be full.
struct LimitedStore {
    store: Arc<dyn Store>,
    /// The store's path, for the error.
    dir: PathBuf,
    disk_space: Arc<DiskSpace>,
}

impl DiskSpace {
    /// Wraps the store at `path`, so that its commits fail while the disk is simulated to be full.
    pub(in crate::manager) fn wrap_store(
        self: &Arc<Self>,
        store: Arc<dyn Store>,
        path: &Path,
    ) -> Arc<dyn Store> {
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
            return Err(StoreError::Full { dir: self.dir.clone(), needed: NEEDED_BYTES, free: 0 });
        }
        self.store.commit(base, changes)
    }
}
