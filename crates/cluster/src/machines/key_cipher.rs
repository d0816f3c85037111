//! Encrypts the keys under which records are stored in etcd, because those keys can contain user names.

use strongroom_crypto::seal::SealingKey;
use strongroom_store::etcd::KeyCipher;

/// A deterministic [`KeyCipher`] whose encryption key is derived from the home directory's root key.
pub struct RecordKeyCipher(SealingKey);

impl RecordKeyCipher {
    /// Derives the cipher from `root`. All machines of an installation get the same cipher.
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
