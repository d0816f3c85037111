//! Detects that the files of an open store were removed, replaced or overwritten. Writes to the open
//! descriptors would still succeed, but the next start would open different files, and lose those writes.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use strongroom_os::files;

use super::{Inner, SledStore};
use crate::disk::data_file;
use crate::{Revision, StoreError};

/// The size of sled's segments, in bytes. sled truncates its data file only to a multiple of this size.
const SEGMENT_SIZE: u64 = 512 * 1024;

/// A weak handle for monitoring a [`SledStore`]. It doesn't keep the store open.
#[derive(Clone, Debug)]
pub struct StoreWatch {
    dir: PathBuf,
    inner: Weak<Mutex<Inner>>,
    acknowledged: Arc<AtomicU64>,
}

impl SledStore {
    /// Returns a handle for monitoring this store.
    pub fn watch(&self) -> StoreWatch {
        StoreWatch {
            dir: self.dir.clone(),
            inner: Arc::downgrade(&self.inner),
            acknowledged: Arc::clone(&self.acknowledged),
        }
    }
}

impl StoreWatch {
    /// Returns the last acknowledged revision. This works even after the store was closed.
    pub fn revision(&self) -> Revision {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Checks that the store has reached at least the revision `acknowledged`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Behind`] if the store's revision is lower.
    pub fn check_revision(&self, acknowledged: Revision) -> Result<(), StoreError> {
        if self.revision() < acknowledged {
            return Err(StoreError::behind(&self.dir, self.revision(), acknowledged));
        }
        Ok(())
    }

    /// Returns the path of a store file that was removed or replaced. Returns `None` if the files are intact,
    /// or the store is closed.
    pub fn detached_file(&self) -> Option<PathBuf> {
        let inner = self.inner.upgrade()?;
        let checked = inner.lock().ok()?.check_files(&self.dir);
        let Err(StoreError::Detached { file }) = checked else { return None };
        Some(file)
    }
}

impl Inner {
    /// Checks that the next start would open the files that this store writes. If the data file may have been
    /// overwritten, this reopens the database to verify its content.
    pub(super) fn check_files(&mut self, dir: &Path) -> Result<(), StoreError> {
        let path = data_file(dir);
        let found = match files::status(&path) {
            Ok(found) if found.identity == self.data_status.identity && !self.is_overwritten => found,
            _ => return Err(StoreError::Detached { file: path }),
        };
        self.marker.check_file()?;

        // A file that is overwritten in place, as by `cp`, keeps its identity. The only hint is that it has
        // shrunk to a length to which sled wouldn't truncate it. That is no proof, because sled may have
        // truncated the file and then appended to it. So reopen the database, which verifies the content.
        let may_be_overwritten =
            found.len < self.data_status.len && (found.len == 0 || !found.len.is_multiple_of(SEGMENT_SIZE));
        self.data_status = found;
        if !may_be_overwritten || self.is_poisoned {
            return Ok(());
        }

        let reopened = self.reopen(dir);
        if matches!(reopened, Err(StoreError::Damaged { .. })) {
            self.is_overwritten = true;
            return Err(StoreError::Detached { file: path });
        }
        reopened
    }
}
