//! Tells all machines which root keys are the present ones. etcd has the content of `keyring.json`: their
//! IDs, and the former keys sealed under them. The present keys never pass through etcd, because after a leak
//! the former ones protect nothing.

use strongroom_daemon_home::{Home, KeyRing, KeyComparison};
use strongroom_store::etcd::{EtcdRecord, Operation, Transaction};

use super::{MachinesError, SharedStores, settings};

/// The key in etcd, after the installation's prefix.
pub(super) const KEY_RING: &str = "e";

/// Returns the key ring in the etcd of a home directory. This needs no root key.
pub fn published_keys(home: &Home) -> Option<Vec<u8>> {
    let (settings, _) = settings::load(home).ok()??;
    let key = format!("/{}/{KEY_RING}", settings::prefix(&settings).ok()?).into_bytes();
    let transaction = Transaction { then: vec![Operation::Get(key)], ..Transaction::default() };
    let mut answer = settings::connect(&settings).ok()?.transact(&transaction).ok()?;
    answer.records.pop().map(|record| record.value)
}

impl SharedStores {
    /// Returns whether another machine had replaced these keys when etcd last answered.
    pub fn are_outdated(&self, keys: &KeyRing) -> bool {
        self.key_ring.lock().as_ref().is_some_and(|found| keys.compare_with_published(&found.value) == KeyComparison::Outdated)
    }

    /// Asks etcd for the key ring.
    pub fn read_keys(&self) -> Result<Option<EtcdRecord>, MachinesError> {
        let then = vec![Operation::Get(self.key(KEY_RING, &[]))];
        let found = self.transact(Transaction { then, ..Transaction::default() })?.records.pop();
        self.key_ring.lock().clone_from(&found);
        Ok(found)
    }

    /// Publishes these keys if they are newer than those in etcd. With `force`, also in place of unknown
    /// ones. Returns whether they are the present ones then.
    pub fn publish_keys(&self, keys: &KeyRing, force: bool) -> Result<bool, MachinesError> {
        let key = self.key(KEY_RING, &[]);
        let found = self.read_keys()?;
        match found.as_ref().map_or(KeyComparison::Newer, |found| keys.compare_with_published(&found.value)) {
            KeyComparison::Current => return Ok(true),
            KeyComparison::Outdated if !force => return Ok(false),
            KeyComparison::Outdated | KeyComparison::Newer => {}
        }
        // Of two machines that rotate at once, only one succeeds.
        self.transact(Transaction {
            when: vec![(key.clone(), found.map_or(0, |found| found.changed))],
            then: vec![Operation::Put(key, keys.to_file())],
            ..Transaction::default()
        })?;
        self.read_keys().map(|_| !self.are_outdated(keys))
    }
}
