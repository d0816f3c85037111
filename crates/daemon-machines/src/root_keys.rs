//! Publishes which root keys are current, so that all machines learn of a rotation.
//!
//! etcd stores the *key ring*, which is the content of `keyring.json`: the IDs of the current keys, and the
//! previous keys encrypted under them. A rotation doesn't send the new keys through etcd. They could only be
//! encrypted under the previous keys, which protect nothing if the rotation was prompted by a leak.

use strongroom_daemon_home::{Home, KeyComparison, KeyRing};
use strongroom_store::etcd::{EtcdRecord, Operation, Transaction};

use super::stores::{ABSENT, keys, unconditional};
use super::{MachinesError, SharedStores, settings};

/// Reads the published key ring from the etcd that a data directory uses. This needs no root key. Returns
/// `None` if the data directory doesn't use etcd, if no ring is published, or after any error.
pub fn published_keys(home: &Home) -> Option<Vec<u8>> {
    let (settings, _) = settings::load(home).ok()??;
    let key = keys::build(&settings::key_prefix(&settings).ok()?, keys::KEY_RING, &[]);

    let client = settings::connect(&settings).ok()?;
    let mut response = client.transact(&unconditional(vec![Operation::Get(key)])).ok()?;
    response.records.pop().map(|record| record.value)
}

impl SharedStores {
    /// Returns whether the keys in `ring` are outdated, because another machine has rotated them. Uses etcd's
    /// most recent response, without a new request.
    pub fn are_outdated(&self, ring: &KeyRing) -> bool {
        let published = self.cached_key_ring.lock();
        published
            .as_ref()
            .is_some_and(|record| ring.compare_with_published(&record.value) == KeyComparison::Outdated)
    }

    /// Reads the published key ring from etcd, and caches it for [`Self::are_outdated`].
    pub fn read_keys(&self) -> Result<Option<EtcdRecord>, MachinesError> {
        let published = self.get(self.key(keys::KEY_RING, &[]))?;
        self.cached_key_ring.lock().clone_from(&published);
        Ok(published)
    }

    /// Publishes `ring` if it's newer than the ring in etcd. With `force`, also replaces a ring whose keys
    /// this machine doesn't know. Returns false if etcd ends up with a ring that makes `ring` outdated.
    pub fn publish_keys(&self, ring: &KeyRing, force: bool) -> Result<bool, MachinesError> {
        let published = self.read_keys()?;
        if let Some(record) = &published {
            match ring.compare_with_published(&record.value) {
                KeyComparison::Current => return Ok(true),
                KeyComparison::Outdated if !force => return Ok(false),
                KeyComparison::Outdated | KeyComparison::Newer => {}
            }
        }

        // Require that the record is unchanged, so that only one of two simultaneous rotations succeeds.
        let key = self.key(keys::KEY_RING, &[]);
        self.transact(Transaction {
            when: vec![(key.clone(), published.map_or(ABSENT, |record| record.mod_revision))],
            then: vec![Operation::Put(key, ring.to_file())],
            ..Transaction::default()
        })?;

        self.read_keys()?;
        Ok(!self.are_outdated(ring))
    }
}
