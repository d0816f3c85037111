//! The keys that a PIN decrypts, and the records of PINs that were set in SoftHSM's place.

use strongroom_crypto::password;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;

use crate::sealed::{self, TokenKey};

const KEY_LEN: usize = 32;

/// What a PIN decrypts: the key of the overlay's private objects, followed by SoftHSM's key if that is known.
#[derive(Clone, Debug)]
pub struct Keys(Blob);

/// A PIN that takes the place of SoftHSM's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The user's epoch, which tickets contain.
    pub(super) epoch: u64,
    /// Whether it's from a copy by commit a2c6157c, so that SoftHSM's PIN may be the newer one.
    pub(super) is_tentative: bool,
    /// The password's hash without its output.
    parameters: String,
    sealed_keys: Vec<u8>,
}

impl Keys {
    /// Returns a new key for an overlay, without SoftHSM's.
    pub fn generate() -> Self {
        Self(SealingKey::generate().to_bytes())
    }

    pub(super) fn of_softhsm(key: &TokenKey) -> Self {
        let mut both = sealing_key(&key.0).derive("softhsm overlay").to_bytes();
        both.extend(&key.0);
        Self(both)
    }

    /// Derives a key for a purpose.
    pub fn derive(&self, label: &str) -> SealingKey {
        sealing_key(&self.0[..KEY_LEN]).derive(label)
    }

    pub(super) fn softhsm(&self) -> Option<TokenKey> {
        (self.0.len() > KEY_LEN).then(|| TokenKey(Blob::from(&self.0[KEY_LEN..])))
    }
}

impl Pin {
    /// Encrypts keys for the PIN that has this hash, which is all that a cluster knows of it. The hash itself
    /// isn't stored. Returns `None` if it's malformed.
    pub fn seal(keys: &Keys, hash: &str, epoch: u64) -> Option<Self> {
        let parameters = password::without_output(hash)?;
        Some(Self { epoch, is_tentative: false, parameters, sealed_keys: key_of(hash).seal(&[], &keys.0) })
    }

    /// Leaves SoftHSM's PIN valid, too, until somebody gives one of the two.
    #[must_use]
    pub fn tentative(self) -> Self {
        Self { is_tentative: true, ..self }
    }

    pub(super) fn open(&self, pin: &[u8]) -> Option<Keys> {
        let hash = password::recompute(password::typed(pin), &self.parameters)?;
        let keys = key_of(&hash).open(&[], &self.sealed_keys).ok()?;
        [KEY_LEN, 2 * KEY_LEN].contains(&keys.len()).then_some(Keys(keys))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let epoch = self.epoch.to_le_bytes();
        [&[u8::from(self.is_tentative)][..], &epoch, self.parameters.as_bytes(), &[0], &self.sealed_keys]
            .concat()
    }

    pub(super) fn decode(record: &[u8]) -> Option<Self> {
        let ([is_tentative, epoch @ ..], rest) = record.split_first_chunk::<9>()?;
        let mut parts = rest.splitn(2, |byte| *byte == 0);
        Some(Self {
            epoch: u64::from_le_bytes(*epoch),
            is_tentative: *is_tentative != 0,
            parameters: str::from_utf8(parts.next()?).ok()?.to_owned(),
            sealed_keys: parts.next()?.to_owned(),
        })
    }
}

/// A token's hashes are fast. With SoftHSM's most rounds on top, a guess costs no less than on its own files.
fn key_of(hash: &str) -> SealingKey {
    sealing_key(&sealed::derive(hash.as_bytes(), &[u8::MAX]))
}

fn sealing_key(bytes: &[u8]) -> SealingKey {
    SealingKey::from_bytes(Blob::from(bytes)).expect("all of these keys have 32 bytes")
}

#[cfg(test)]
mod tests {
    use strongroom_crypto::password::HashCost;

    use super::*;

    #[test]
    fn record_opens_only_with_its_pin_and_lacks_the_hash() {
        let keys = Keys::of_softhsm(&TokenKey(Blob::from([9; KEY_LEN])));
        let hash = password::hash(b"1234", HashCost::Fast).unwrap();
        let record = Pin::seal(&keys, &hash, 7).unwrap().tentative().encode();

        let pin = Pin::decode(&record).unwrap();
        assert_eq!((pin.epoch, pin.is_tentative), (7, true));
        assert_eq!(pin.open(b"1234").unwrap().0, keys.0);
        assert!(pin.open(b"1235").is_none());
        assert!(!String::from_utf8_lossy(&record).contains(hash.rsplit('$').next().unwrap()));
        assert!(key_of(&pin.parameters).open(&[], &pin.sealed_keys).is_err());
    }
}
