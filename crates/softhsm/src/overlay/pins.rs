//! The keys that a PIN decrypts, and the records of PINs that were set in SoftHSM's place.

use strongroom_crypto::digest::digest;
use strongroom_crypto::password;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Blob, Hash};

use crate::token_key::{self, SealedKey, TokenKey};

const KEY_LEN: usize = 32;
/// The first byte of a record that is sealed as a whole. A plain record begins with 0 or 1.
const SEALED_RECORD: u8 = 2;

/// What a PIN decrypts: the key of the overlay's private objects, followed by SoftHSM's key if that is known.
#[derive(Clone, Debug)]
pub struct Keys {
    bytes: Blob,
    /// Whether the keys follow from SoftHSM's key. Otherwise only PIN records have them.
    is_derived: bool,
}

/// A PIN that takes the place of SoftHSM's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The user's epoch, which tickets contain.
    pub(super) epoch: u64,
    /// Whether it's from a copy by commit a2c6157c, so that SoftHSM's PIN may be the newer one.
    pub(super) is_tentative: bool,
    has_derived_keys: bool,
    /// The password's hash without its output.
    parameters: String,
    sealed_keys: Vec<u8>,
}

impl Keys {
    /// Returns a new key for an overlay, without SoftHSM's.
    pub fn generate() -> Self {
        Self { bytes: SealingKey::generate().to_bytes(), is_derived: false }
    }

    pub(super) fn of_softhsm(key: &TokenKey) -> Self {
        let mut bytes = sealing_key(&key.0).derive("softhsm overlay").to_bytes();
        bytes.extend(&key.0);
        Self { bytes, is_derived: true }
    }

    /// Derives a key for a purpose.
    pub fn derive(&self, label: &str) -> SealingKey {
        sealing_key(&self.bytes[..KEY_LEN]).derive(label)
    }

    pub(super) fn softhsm(&self) -> Option<TokenKey> {
        match &self.bytes[KEY_LEN..] {
            [] => None,
            key => Some(TokenKey(Blob::from(key))),
        }
    }

    pub(super) fn without_softhsm(&self) -> Self {
        Self { bytes: Blob::from(&self.bytes[..KEY_LEN]), ..*self }
    }
}

impl Pin {
    /// Encrypts keys for the PIN that has this hash, which is all that a cluster knows of it. The hash itself
    /// isn't stored. Returns `None` if it's malformed.
    pub(super) fn seal(keys: &Keys, hash: &str, epoch: u64) -> Option<Self> {
        Some(Self {
            epoch,
            is_tentative: false,
            has_derived_keys: keys.is_derived,
            parameters: password::without_output(hash)?,
            sealed_keys: key_of(hash).seal(&[], &keys.bytes),
        })
    }

    /// Leaves SoftHSM's PIN valid, too, until somebody gives one of the two.
    #[must_use]
    pub fn tentative(self) -> Self {
        Self { is_tentative: true, ..self }
    }

    pub(super) fn open(&self, pin: &[u8]) -> Option<Keys> {
        let hash = password::recompute(password::typed(pin), &self.parameters)?;
        let bytes = key_of(&hash).open(&[], &self.sealed_keys).ok()?;
        if ![KEY_LEN, 2 * KEY_LEN].contains(&bytes.len()) {
            return None;
        }
        Some(Keys { bytes, is_derived: self.has_derived_keys })
    }

    /// Returns the record. `replaced` is SoftHSM's encrypted key for the same role.
    ///
    /// The record is sealed under that value, so nobody can open it once SoftHSM has changed the role's PIN.
    /// A record with a generated key stays plain, because the overlay's objects would be lost with it.
    pub(super) fn encode(&self, replaced: Option<&SealedKey>) -> Vec<u8> {
        let flag = [u8::from(self.is_tentative)];
        let epoch = self.epoch.to_le_bytes();
        let plain = [&flag[..], &epoch, self.parameters.as_bytes(), &[0], &self.sealed_keys].concat();

        if !self.has_derived_keys {
            return plain;
        }
        [&[SEALED_RECORD][..], &record_key(replaced).seal(&[], &plain)].concat()
    }

    pub(super) fn decode(record: &[u8], replaced: Option<&SealedKey>) -> Option<Self> {
        let [SEALED_RECORD, sealed @ ..] = record else { return Self::decode_plain(record) };

        let pin = Self::decode_plain(&record_key(replaced).open(&[], sealed).ok()?)?;
        Some(Self { has_derived_keys: true, ..pin })
    }

    fn decode_plain(record: &[u8]) -> Option<Self> {
        let ([is_tentative @ (0 | 1), epoch @ ..], rest) = record.split_first_chunk::<9>()? else {
            return None;
        };
        let mut parts = rest.splitn(2, |byte| *byte == 0);
        let parameters = str::from_utf8(parts.next()?).ok()?.to_owned();
        let sealed_keys = parts.next()?.to_owned();

        Some(Self {
            epoch: u64::from_le_bytes(*epoch),
            is_tentative: *is_tentative != 0,
            has_derived_keys: sealed_keys.len() > KEY_LEN + SealingKey::OVERHEAD,
            parameters,
            sealed_keys,
        })
    }
}

/// Returns whether a record has a generated key, which SoftHSM's files can't give again.
pub(super) fn has_generated_key(record: &[u8]) -> bool {
    Pin::decode_plain(record).is_some_and(|pin| !pin.has_derived_keys)
}

/// Returns the PIN in a record that format 1 has left unsealed.
pub(super) fn unsealed(record: &[u8]) -> Option<Pin> {
    Pin::decode_plain(record).filter(|pin| pin.has_derived_keys)
}

/// The record's name has a part of the plain hash of the same value, so this hash needs a prefix.
fn record_key(replaced: Option<&SealedKey>) -> SealingKey {
    let replaced = replaced.map_or(&[][..], |key| &key.0);
    sealing_key(&digest(Hash::Sha256, &[b"strongroom PIN record\0", replaced]))
}

/// A token's hashes are fast. With SoftHSM's most rounds on top, a guess costs no less than on its own files.
fn key_of(hash: &str) -> SealingKey {
    sealing_key(&token_key::derive(hash.as_bytes(), &[u8::MAX]))
}

fn sealing_key(bytes: &[u8]) -> SealingKey {
    SealingKey::from_bytes(Blob::from(bytes)).expect("all of these keys have 32 bytes")
}

#[cfg(test)]
mod tests {
    use strongroom_crypto::password::HashCost;

    use super::*;

    fn encrypted_key(byte: u8) -> SealedKey {
        SealedKey(Blob::from([byte; 72]))
    }

    #[test]
    fn record_opens_only_with_its_pin_and_lacks_the_hash() {
        let keys = Keys::of_softhsm(&TokenKey(Blob::from([9; KEY_LEN])));
        let hash = password::hash(b"1234", HashCost::Fast).unwrap();
        let record = Pin::seal(&keys, &hash, 7).unwrap().tentative().encode(Some(&encrypted_key(1)));

        let pin = Pin::decode(&record, Some(&encrypted_key(1))).unwrap();
        assert_eq!((pin.epoch, pin.is_tentative), (7, true));
        assert_eq!(pin.open(b"1234").unwrap().bytes, keys.bytes);
        assert!(pin.open(b"1235").is_none());
        assert!(!pin.parameters.contains(hash.rsplit('$').next().unwrap()));
        assert!(key_of(&pin.parameters).open(&[], &pin.sealed_keys).is_err());
    }

    #[test]
    fn only_a_record_with_a_generated_key_outlives_softhsms_pin() {
        let hash = password::hash(b"1234", HashCost::Fast).unwrap();
        let derived = Keys::of_softhsm(&TokenKey(Blob::from([9; KEY_LEN])));

        for (keys, outlives) in
            [(derived.without_softhsm(), false), (derived, false), (Keys::generate(), true)]
        {
            let record = Pin::seal(&keys, &hash, 7).unwrap().encode(Some(&encrypted_key(1)));
            assert_eq!(Pin::decode(&record, Some(&encrypted_key(2))).is_some(), outlives);
            assert_eq!(has_generated_key(&record), outlives);
        }
    }
}
