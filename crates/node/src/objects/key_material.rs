//! The key material of an object, as it is kept in memory and on disk: sealed.

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, read, v2, write};
use strongroom_model::{Attributes, Error, Result, ReturnCode};

/// Attributes that are key material, sealed under the cluster's masking key and bound to the object's unique id.
///
/// The first byte is the format of what is sealed. An object that changes keeps its key material as it is, whatever the
/// format, since only its key is needed to seal it again.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyMaterial(Vec<u8>);

impl KeyMaterial {
    pub(crate) fn seal(masking: &SealingKey, id: &[u8], secrets: Attributes) -> Self {
        if secrets.is_empty() {
            return Self::default();
        }
        let sealed = masking.seal(&[&[NEWEST], id].concat(), &write(&v2::KeyMaterial(secrets)));
        Self([&[NEWEST], &*sealed].concat())
    }

    /// The attributes.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if they were changed, or are another object's or another cluster's.
    pub(crate) fn open(&self, masking: &SealingKey, id: &[u8]) -> Result<Attributes> {
        let (format, plain) = match &*self.0 {
            [] => return Ok(Attributes::new()),
            // Format 1 has no byte of its own: this is the first one of what `SealingKey::seal` gives.
            [1, ..] => (1, masking.open(id, &self.0)?),
            [format, sealed @ ..] => (*format, masking.open(&[&[*format], id].concat(), sealed)?),
        };
        read(format, &plain)
            .map(|v2::KeyMaterial(secrets)| secrets)
            .map_err(|_| Error::new(ReturnCode::DEVICE_ERROR, "an object's key material can't be decoded"))
    }

    /// How many bytes it takes.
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

#[cfg(test)]
mod tests {
    use strongroom_model::{AttributeType, Blob};

    use super::*;

    fn masking() -> SealingKey {
        SealingKey::from_bytes(Blob::from([7; 32])).unwrap()
    }

    fn secrets() -> Attributes {
        Attributes::new().with(AttributeType::VALUE, [9; 16].as_slice())
    }

    #[test]
    fn key_material_opens_only_under_its_id_and_format() {
        let material = KeyMaterial::seal(&masking(), b"id", secrets());
        assert_eq!(material.open(&masking(), b"id").unwrap(), secrets());
        assert!(material.open(&masking(), b"other").is_err());
        assert!(material.open(&SealingKey::generate(), b"id").is_err());
        for at in 0..material.len() {
            let mut changed = material.clone();
            changed.0[at] ^= 3;
            assert!(changed.open(&masking(), b"id").is_err(), "byte {at}");
        }
        assert!(KeyMaterial::default().open(&masking(), b"id").unwrap().is_empty());
    }

    /// Sealed by Strongroom 0.1.
    #[test]
    fn key_material_of_format_1_opens() {
        let plain = [&[1, 0x11, 2, 16], [9; 16].as_slice()].concat();
        let material = KeyMaterial(masking().seal(b"id", &plain));
        assert_eq!(material.open(&masking(), b"id").unwrap(), secrets());
    }
}
