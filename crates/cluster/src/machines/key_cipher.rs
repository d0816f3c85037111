//! Encrypts the keys under which records are stored in etcd, because those keys can contain user names.

use strongroom_crypto::seal::SealingKey;
use strongroom_store::etcd::KeyCipher;

/// A deterministic [`KeyCipher`] whose encryption key is derived from the data directory's root key.
pub struct RecordKeyCipher(SealingKey);

impl RecordKeyCipher {
    /// Derives the cipher from `root_key`. Machines that share clusters also share that key, so they get the
    /// same cipher.
    pub fn new(root_key: &SealingKey) -> Self {
        Self(root_key.derive("record keys in etcd"))
    }
}

impl KeyCipher for RecordKeyCipher {
    fn encrypt(&self, key: &[u8]) -> Vec<u8> {
        self.0.seal_name(key)
    }

    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        let associated_data = [];
        self.0.open(&associated_data, encrypted).ok().map(|key| key.to_vec())
    }
}
