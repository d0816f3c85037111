//! Notices that the files of an open store were removed or replaced. Writes to the open descriptors would
//! still succeed, and the next start would lose them.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use strongroom_os::files;

use super::{Inner, SledStore};
use crate::{Revision, StoreError};

/// The size of sled's segments, in bytes. sled shortens its file only to a multiple of it.
const SEGMENT: u64 = 512 * 1024;

/// A view of a store that doesn't keep the store open.
#[derive(Clone, Debug)]
pub struct StoreWatch {
    dir: PathBuf,
    inner: Weak<Mutex<Inner>>,
    acknowledged: Arc<AtomicU64>,
}

impl SledStore {
    /// Returns a view of the store.
    pub fn watch(&self) -> StoreWatch {
        StoreWatch {
            dir: self.dir.clone(),
            inner: Arc::downgrade(&self.inner),
            acknowledged: Arc::clone(&self.acknowledged),
        }
    }
}

impl StoreWatch {
    /// Returns the last acknowledged revision, also after the store was closed.
    pub fn revision(&self) -> Revision {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Checks that the store had at least the revision `acknowledged`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Behind`].
    pub fn check_revision(&self, acknowledged: Revision) -> Result<(), StoreError> {
        if self.revision() < acknowledged {
            return Err(StoreError::behind(&self.dir, self.revision(), acknowledged));
        }
        Ok(())
    }

    /// Returns a file that was removed or replaced, if the store is still open.
    pub fn detached_file(&self) -> Option<PathBuf> {
        let inner = self.inner.upgrade()?;
        let checked = inner.lock().ok()?.check_files(&self.dir);
        let Err(StoreError::Detached { file }) = checked else { return None };
        Some(file)
    }
}

impl Inner {
    /// Checks that the next start would open the files that this store writes.
    pub(super) fn check_files(&mut self, dir: &Path) -> Result<(), StoreError> {
        let path = dir.join("db");
        let found = match files::status(&path) {
            Ok(found) if found.identity == self.data_status.identity && !self.is_overwritten => found,
            _ => return Err(StoreError::Detached { file: path }),
        };
        self.marker.check_file()?;

        // `cp` writes into the same file. Only its content can tell a shorter copy from the work of sled's
        // cleaner, which may have shortened the file and then written more.
        let is_cut =
            found.len < self.data_status.len && (found.len == 0 || !found.len.is_multiple_of(SEGMENT));
        self.data_status = found;
        if is_cut && !self.poisoned {
            let reopened = self.reopen(dir);
            self.is_overwritten = matches!(reopened, Err(StoreError::Damaged { .. }));
            if self.is_overwritten {
                return Err(StoreError::Detached { file: path });
            }
            reopened?;
        }
        Ok(())
    }
}
