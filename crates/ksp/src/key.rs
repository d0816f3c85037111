//! The object that an `NCRYPT_KEY_HANDLE` refers to.
//!
//! Windows creates a key in three steps: the caller creates the object, sets its properties, and *finalizes*
//! it, which generates the key pair. A key without a name is *ephemeral*, and lasts only as long as its
//! handle.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use strongroom_model::Blob;

use crate::algorithm::Algorithm;
use crate::blob;
use crate::error::{KspError, Result};
use crate::flags::{self, NO_KEY_VALIDATION, OVERWRITE_KEY, WRITE_KEY_TO_LEGACY_STORE};
use crate::hsm::{Hsm, HsmKey};
use crate::key_properties::KeyProperties;
use crate::padding::Padding;

/// A key that a caller has opened or created. Any number of threads may sign with it.
///
/// The key doesn't refer to its provider, because a caller may free the provider first.
pub struct Key {
    hsm: Arc<Hsm>,
    properties: Mutex<KeyProperties>,
    /// Whether finalizing replaces an existing key with the same name.
    overwrites: bool,
    /// The key in the cluster, which is set once this key is finalized.
    finalized: OnceLock<HsmKey>,
}

impl Key {
    /// Creates a key that isn't in the cluster until [`Self::finalize`] is called.
    pub(crate) fn new(hsm: Arc<Hsm>, algorithm: Algorithm, name: Option<String>, flags: u32) -> Self {
        let properties = Mutex::new(KeyProperties::new(algorithm, name, flags));
        Self { hsm, properties, overwrites: flags & OVERWRITE_KEY != 0, finalized: OnceLock::new() }
    }

    /// Wraps a key that already exists in the cluster.
    pub(crate) fn from_existing(hsm: Arc<Hsm>, key: HsmKey, name: String, flags: u32) -> Self {
        let mut properties = KeyProperties::new(key.description.algorithm, Some(name), flags);
        properties.finalize(&key.description);
        Self { hsm, properties: Mutex::new(properties), overwrites: false, finalized: key.into() }
    }

    /// Returns the value of a property, encoded as Windows expects it.
    pub fn property(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        self.properties().get(name, flags)
    }

    /// Sets a property. The length, usage and export policy can be set only before the key is finalized.
    pub fn set_property(&self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        self.properties().set(name, value, flags)
    }

    /// Generates the key in the cluster. If that fails, the caller can try again.
    pub fn finalize(&self, flags: u32) -> Result<()> {
        flags::check(flags, NO_KEY_VALIDATION | WRITE_KEY_TO_LEGACY_STORE)?;

        // The lock is held until the end, so that another thread can't generate a second key meanwhile.
        let mut properties = self.properties();
        if self.finalized.get().is_some() {
            return Err(KspError::BadKeyState);
        }

        let key =
            self.hsm.generate(properties.key_pair_request(), properties.name.as_deref(), self.overwrites)?;
        let key = self.finalized.get_or_init(|| key);
        properties.finalize(&key.description);
        Ok(())
    }

    /// Deletes a named key from the cluster. An ephemeral key is deleted when its handle is freed.
    pub fn delete(&self, flags: u32) -> Result<()> {
        flags::check(flags, flags::NONE)?;
        self.finalized.get().map_or(Ok(()), HsmKey::delete)
    }

    /// Exports the public key as a blob of the given type, such as `RSAPUBLICBLOB`.
    pub fn export(&self, blob_type: &str, flags: u32) -> Result<Vec<u8>> {
        flags::check(flags, flags::NONE)?;
        blob::encode(self.finalized_key()?.public_key(), blob_type)
    }

    /// Returns the length of a signature in bytes, without contacting the cluster.
    pub fn signature_len(&self) -> Result<u32> {
        let key = &self.finalized_key()?.description;
        Ok(key.algorithm.signature_len(key.bits))
    }

    /// Signs a digest in the cluster.
    pub fn sign(&self, padding: &Padding, digest: &[u8]) -> Result<Blob> {
        let key = self.finalized_key()?;
        key.sign(padding.scheme(key.description.algorithm, digest)?, digest)
    }

    /// Verifies the signature of a digest in the cluster.
    pub fn verify(&self, padding: &Padding, digest: &[u8], signature: &[u8]) -> Result<()> {
        let key = self.finalized_key()?;
        key.verify(padding.scheme(key.description.algorithm, digest)?, digest, signature)
    }

    fn finalized_key(&self) -> Result<&HsmKey> {
        self.finalized.get().ok_or(KspError::BadKeyState)
    }

    fn properties(&self) -> MutexGuard<'_, KeyProperties> {
        self.properties.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
