//! The object behind a key's handle.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use strongroom_model::Blob;

use crate::algorithm::Algorithm;
use crate::blob;
use crate::error::{KspError, Result};
use crate::flags::{self, NO_KEY_VALIDATION, OVERWRITE_KEY, WRITE_KEY_TO_LEGACY_STORE};
use crate::hsm::{Hsm, HsmKey};
use crate::key_properties::KeyProperties;
use crate::padding::Padding;

/// A key. It needs no provider, since callers may free that first. Any number of threads may sign with it.
pub struct Key {
    hsm: Arc<Hsm>,
    properties: Mutex<KeyProperties>,
    overwrites: bool,
    /// The key in the cluster, which exists once this one is finalized.
    finalized: OnceLock<HsmKey>,
}

impl Key {
    /// Returns a key that isn't in the cluster yet.
    pub(crate) fn new(hsm: Arc<Hsm>, algorithm: Algorithm, name: Option<String>, flags: u32) -> Self {
        let properties = Mutex::new(KeyProperties::new(algorithm, name, flags));
        Self { hsm, properties, overwrites: flags & OVERWRITE_KEY != 0, finalized: OnceLock::new() }
    }

    /// Returns a key that the cluster has.
    pub(crate) fn opened(hsm: Arc<Hsm>, key: HsmKey, name: String, flags: u32) -> Self {
        let mut properties = KeyProperties::new(key.description.algorithm, Some(name), flags);
        properties.finalize(&key.description);
        Self { hsm, properties: Mutex::new(properties), overwrites: false, finalized: key.into() }
    }

    /// Returns the value of a property.
    pub fn property(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        self.properties().get(name, flags)
    }

    /// Changes a property.
    pub fn set_property(&self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        self.properties().set(name, value, flags)
    }

    /// Generates the key in the cluster. After a failure, the caller can try again.
    pub fn finalize(&self, flags: u32) -> Result<()> {
        flags::check(flags, NO_KEY_VALIDATION | WRITE_KEY_TO_LEGACY_STORE)?;
        // The lock keeps another thread from generating a second key.
        let mut properties = self.properties();
        if self.finalized.get().is_some() {
            return Err(KspError::BadKeyState);
        }
        let key = self.hsm.generate(properties.generation(), properties.name.as_deref(), self.overwrites)?;
        properties.finalize(&self.finalized.get_or_init(|| key).description);
        Ok(())
    }

    /// Deletes a key with a name. Other keys end with their handle.
    pub fn delete(&self, flags: u32) -> Result<()> {
        flags::check(flags, 0)?;
        self.finalized.get().map_or(Ok(()), HsmKey::delete)
    }

    /// Returns the public key as a type of blob.
    pub fn export(&self, kind: &str, flags: u32) -> Result<Vec<u8>> {
        flags::check(flags, 0)?;
        blob::encode(self.in_cluster()?.public_key(), kind)
    }

    /// Returns the length of a signature in bytes, without a request.
    pub fn signature_len(&self) -> Result<u32> {
        let key = &self.in_cluster()?.description;
        Ok(key.algorithm.signature_len(key.bits))
    }

    /// Signs a digest.
    pub fn sign(&self, padding: &Padding, digest: &[u8]) -> Result<Blob> {
        let key = self.in_cluster()?;
        key.sign(padding.scheme(key.description.algorithm, digest)?, digest)
    }

    /// Verifies the signature of a digest.
    pub fn verify(&self, padding: &Padding, digest: &[u8], signature: &[u8]) -> Result<()> {
        let key = self.in_cluster()?;
        key.verify(padding.scheme(key.description.algorithm, digest)?, digest, signature)
    }

    fn in_cluster(&self) -> Result<&HsmKey> {
        self.finalized.get().ok_or(KspError::BadKeyState)
    }

    fn properties(&self) -> MutexGuard<'_, KeyProperties> {
        self.properties.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
