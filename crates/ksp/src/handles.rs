//! The objects that callers refer to by a number. The provider never reads memory at a handle.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::{KspError, Result};

/// All tables share the counter, so a handle is never used twice, or valid for another kind of object.
static NEXT: AtomicUsize = AtomicUsize::new(1);

/// The objects of one kind.
pub struct Handles<T>(Mutex<BTreeMap<usize, Arc<T>>>);

impl<T> Handles<T> {
    /// Creates an empty table.
    pub const fn empty() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Adds an object, and returns its handle, which isn't zero.
    pub fn insert(&self, object: T) -> usize {
        let handle = NEXT.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(handle, Arc::new(object));
        handle
    }

    /// Returns an object. It stays usable if another thread frees its handle.
    pub fn get(&self, handle: usize) -> Result<Arc<T>> {
        self.lock().get(&handle).cloned().ok_or(KspError::InvalidHandle)
    }

    /// Frees a handle. It returns the object, because dropping that may wait for a node.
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
