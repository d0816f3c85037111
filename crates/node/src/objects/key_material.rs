//! The sealed (encrypted and authenticated) form in which an object's key material is kept, both in memory
//! and on disk.

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, read, v2, write};
use strongroom_model::{Attributes, Error, Result, ReturnCode};

/// The only format whose key material has no format byte of its own. Its first byte is 1 nevertheless,
/// because the output of `SealingKey::seal` starts with that byte.
const LEGACY_FORMAT: u8 = 1;

/// An object's secret attributes, sealed under the cluster's masking key and bound to the object's unique ID.
///
/// The layout is one byte for the storage format, followed by the sealed attributes. An object without secret
/// attributes has no bytes at all.
///
/// When other attributes of an object change, the key material stays as it is, even in an older format. It's
/// resealed only for a new masking key.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyMaterial(Vec<u8>);

impl KeyMaterial {
    /// Seals the secret attributes of the object with the unique ID `id`, in the newest format.
    pub(crate) fn seal(masking_key: &SealingKey, id: &[u8], secrets: Attributes) -> Self {
        if secrets.is_empty() {
            return Self::default();
        }

        let sealed = masking_key.seal(&associated_data(NEWEST, id), &write(&v2::KeyMaterial(secrets)));
        Self([&[NEWEST], &*sealed].concat())
    }

    /// Unseals the secret attributes of the object with the unique ID `id`.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the key material was modified, or belongs to another object or another cluster.
    pub(crate) fn open(&self, masking_key: &SealingKey, id: &[u8]) -> Result<Attributes> {
        let (format, plaintext) = match &*self.0 {
            [] => return Ok(Attributes::new()),
            // The first byte is part of the sealed data, and the associated data is only the ID.
            [LEGACY_FORMAT, ..] => (LEGACY_FORMAT, masking_key.open(id, &self.0)?),
            [format, sealed @ ..] => (*format, masking_key.open(&associated_data(*format, id), sealed)?),
        };

        read(format, &plaintext)
            .map(|v2::KeyMaterial(secrets)| secrets)
            .map_err(|_| Error::new(ReturnCode::DEVICE_ERROR, "an object's key material can't be decoded"))
    }

    /// Returns the size of the sealed key material in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl From<Vec<u8>> for KeyMaterial {
    fn from(stored: Vec<u8>) -> Self {
        Self(stored)
    }
}

/// Returns the associated data that binds sealed key material to its format and to its object.
fn associated_data(format: u8, id: &[u8]) -> Vec<u8> {
    [&[format], id].concat()
}

#[cfg(test)]
mod tests {
    use strongroom_model::{AttributeType, Blob};

    use super::*;

    fn masking_key() -> SealingKey {
        SealingKey::from_bytes(Blob::from([7; 32])).unwrap()
    }

    fn secrets() -> Attributes {
        Attributes::new().with(AttributeType::VALUE, [9; 16].as_slice())
    }

    #[test]
    fn key_material_opens_only_under_its_id_and_format() {
        let material = KeyMaterial::seal(&masking_key(), b"id", secrets());
        assert_eq!(material.open(&masking_key(), b"id").unwrap(), secrets());
        assert!(material.open(&masking_key(), b"other").is_err());
        assert!(material.open(&SealingKey::generate(), b"id").is_err());
        for at in 0..material.len() {
            let mut changed = material.clone();
            changed.0[at] ^= 3;
            assert!(changed.open(&masking_key(), b"id").is_err(), "byte {at}");
        }
        assert!(KeyMaterial::default().open(&masking_key(), b"id").unwrap().is_empty());
    }

    /// Sealed by Strongroom 0.1.
    #[test]
    fn key_material_of_format_1_opens() {
        let plain = [&[1, 0x11, 2, 16], [9; 16].as_slice()].concat();
        let material = KeyMaterial(masking_key().seal(b"id", &plain));
        assert_eq!(material.open(&masking_key(), b"id").unwrap(), secrets());
    }
}
