//! A cache of object information, so that functions such as `C_SignInit` can check a key without a request.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::sync::{Arc, RwLock};

use strongroom_model::{Handle, ObjectInfo};

use crate::sync::{HandleHasher, read, write};

/// The number of shards. Each has its own lock, so that threads with different objects rarely contend.
const SHARD_COUNT: usize = 16;
/// The maximum number of objects in a shard. Inserting into a full shard clears the shard first.
const MAX_SHARD_LEN: usize = 1024;

/// Object information by handle. An entry is valid only at the *revision* at which it was read. The revision
/// is the sequence number of the last change to the cluster's state.
///
/// An outdated entry can't grant access, because the node checks every request again.
#[derive(Default)]
pub(crate) struct ObjectCache {
    shards: [RwLock<Shard>; SHARD_COUNT],
}

type Shard = HashMap<Handle, Entry, BuildHasherDefault<HandleHasher>>;

struct Entry {
    revision: u64,
    info: Arc<ObjectInfo>,
}

impl ObjectCache {
    /// Returns an object's information, if it was cached at exactly this revision.
    pub(crate) fn get(&self, handle: Handle, revision: u64) -> Option<Arc<ObjectInfo>> {
        match read(self.shard(handle)).get(&handle) {
            Some(entry) if entry.revision == revision => Some(entry.info.clone()),
            _ => None,
        }
    }

    /// Caches an object's information at `revision`, and returns it in the `Arc` that the cache holds.
    pub(crate) fn insert(&self, info: ObjectInfo, revision: u64) -> Arc<ObjectInfo> {
        let info = Arc::new(info);
        let mut shard = write(self.shard(info.handle));
        if shard.len() >= MAX_SHARD_LEN {
            shard.clear();
        }

        shard.insert(info.handle, Entry { revision, info: info.clone() });
        info
    }

    /// Evicts an object, if it's cached.
    pub(crate) fn remove(&self, handle: Handle) {
        write(self.shard(handle)).remove(&handle);
    }

    /// Evicts the objects for which `keep` returns false.
    pub(crate) fn retain(&self, keep: impl Fn(Handle) -> bool) {
        for shard in &self.shards {
            write(shard).retain(|handle, _| keep(*handle));
        }
    }

    fn shard(&self, handle: Handle) -> &RwLock<Shard> {
        &self.shards[(handle.0 % SHARD_COUNT as u64) as usize]
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::{ObjectClass, Usage};

    use super::*;

    fn object(handle: u64) -> ObjectInfo {
        ObjectInfo {
            handle: Handle(handle),
            class: ObjectClass::Data,
            key_type: None,
            size: 0,
            usage: Usage::default(),
            token: true,
            private: false,
            always_authenticate: false,
            allowed_mechanisms: Vec::new(),
            subprime_bits: 0,
        }
    }

    #[test]
    fn another_revision_makes_an_entry_stale() {
        let known = ObjectCache::default();
        known.insert(object(5), 7);
        assert_eq!(known.get(Handle(5), 7).map(|info| info.handle), Some(Handle(5)));
        assert!(known.get(Handle(5), 8).is_none());
        known.remove(Handle(5));
        assert!(known.get(Handle(5), 7).is_none());
    }

    #[test]
    fn memory_is_bounded() {
        let known = ObjectCache::default();
        for handle in 0..100_000 {
            known.insert(object(handle), 0);
        }
        let kept: usize = known.shards.iter().map(|shard| read(shard).len()).sum();
        assert!(kept <= SHARD_COUNT * MAX_SHARD_LEN);
        known.retain(|handle| handle.0 < 99_999);
        assert!(known.get(Handle(99_999), 0).is_none());
        assert!(known.get(Handle(99_998), 0).is_some());
    }
}
