//! Tables of the objects that callers refer to by handle. A handle is a key in a table, not a pointer, so an
//! invalid handle can't make the provider read invalid memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::{KspError, Result};

/// The next handle. All tables share this counter, so a handle is never reused, and is never valid for
/// another type of object.
static NEXT_HANDLE: AtomicUsize = AtomicUsize::new(1);

/// A table of the open objects of one type, by their handles.
pub struct Handles<T>(Mutex<BTreeMap<usize, Arc<T>>>);

impl<T> Handles<T> {
    /// Creates an empty table.
    pub const fn empty() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Adds an object, and returns its handle, which is never zero.
    pub fn insert(&self, object: T) -> usize {
        let handle = NEXT_HANDLE.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(handle, Arc::new(object));
        handle
    }

    /// Returns the object for a handle. The object stays usable even if another thread frees the handle.
    pub fn get(&self, handle: usize) -> Result<Arc<T>> {
        self.lock().get(&handle).cloned().ok_or(KspError::InvalidHandle)
    }

    /// Frees a handle, and returns its object. The object is returned so that it's dropped after the table is
    /// unlocked, because dropping a key may wait for a node.
    pub fn remove(&self, handle: usize) -> Result<Arc<T>> {
        self.lock().remove(&handle).ok_or(KspError::InvalidHandle)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, Arc<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handle_is_valid_only_in_its_table_until_it_is_freed() {
        let keys = Handles::empty();
        let providers = Handles::empty();
        let key = keys.insert("key");
        let provider = providers.insert("provider");
        assert_eq!(keys.get(provider), Err(KspError::InvalidHandle));
        assert_eq!(keys.get(0), Err(KspError::InvalidHandle));
        assert_eq!(keys.remove(key), Ok(Arc::new("key")));
        keys.insert("another");
        assert_eq!(keys.remove(key), Err(KspError::InvalidHandle));
    }
}
