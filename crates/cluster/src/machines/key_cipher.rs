//! Encrypts the keys of records in etcd, which can contain names of users.

use strongroom_crypto::seal::SealingKey;
use strongroom_store::etcd::KeyCipher;

/// Encrypts keys with a key that is derived from the home directory's root key.
pub struct RecordKeyCipher(SealingKey);

impl RecordKeyCipher {
    /// Derives the key.
    pub fn new(root: &SealingKey) -> Self {
        Self(root.derive("record keys in etcd"))
    }
}

impl KeyCipher for RecordKeyCipher {
    fn encrypt(&self, key: &[u8]) -> Vec<u8> {
        self.0.seal_name(key)
    }

    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        self.0.open(&[], encrypted).ok().map(|key| key.to_vec())
    }
}
