//! The keys that a login decrypts, and the records for PINs that were set in SoftHSM mode. The records are
//! part of the *overlay*, the file with Strongroom's changes to a token that SoftHSM wrote.
//!
//! Two keys are involved. SoftHSM's *token key* encrypts SoftHSM's private objects, and the *overlay key*
//! encrypts the overlay's private objects. The overlay key is normally derived from the token key.
//!
//! A plain PIN record consists of the tentative flag (one byte, 0 or 1), the login epoch (8 bytes,
//! little-endian), the parameters of the password hash, a zero byte, and the keys, encrypted with the PIN.
//! Most records are then sealed (encrypted and authenticated) as a whole; see [`Pin::encode`].

use strongroom_crypto::digest::digest;
use strongroom_crypto::password;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Blob, Hash};

use crate::token_key::{SealedKey, TOKEN_KEY_LEN, TokenKey, derive_key};

/// The length of the overlay key, in bytes.
const OVERLAY_KEY_LEN: usize = 32;
/// The first byte of a PIN record that is sealed as a whole. A plain record starts with 0 or 1.
const SEALED_RECORD: u8 = 2;
/// The length of the tentative flag and the epoch at the start of a plain record.
const RECORD_HEADER_LEN: usize = 1 + size_of::<u64>();
/// Keys and PIN records are sealed without additional authenticated data.
const NO_AAD: &[u8] = &[];

/// The keys that a correct PIN decrypts: the overlay key, and usually SoftHSM's token key.
#[derive(Clone, Debug)]
pub struct Keys {
    /// The overlay key, followed by SoftHSM's token key if that is known.
    bytes: Blob,
    /// Whether the overlay key is derived from SoftHSM's token key. Otherwise it was generated at random, and
    /// exists only in PIN records.
    is_derived: bool,
}

/// A PIN that replaces SoftHSM's PIN for a role. The PIN itself isn't stored, only the [`Keys`] that it
/// encrypts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The role's login epoch, a number that changes with the PIN, so that earlier logins become invalid.
    pub(super) epoch: u64,
    /// Whether SoftHSM's PIN stays valid as well. This is set for a PIN that was migrated from the copy of a
    /// token that an earlier version of Strongroom made (commit a2c6157c), because SoftHSM's PIN may be newer
    /// than the copy.
    pub(super) is_tentative: bool,
    /// Whether the overlay key in `sealed_keys` is derived from SoftHSM's token key rather than generated.
    has_derived_keys: bool,
    /// The salt and cost of the PIN's password hash, as a PHC string whose output is zeroed.
    parameters: String,
    /// The bytes of the [`Keys`], encrypted with a key that is derived from the PIN's password hash.
    sealed_keys: Vec<u8>,
}

impl Keys {
    /// Generates a random overlay key, for use when SoftHSM's token key is unknown.
    pub fn generate() -> Self {
        Self { bytes: SealingKey::generate().to_bytes(), is_derived: false }
    }

    /// Derives the overlay key from SoftHSM's token key, and returns both keys.
    pub(super) fn from_token_key(token_key: &TokenKey) -> Self {
        let mut bytes = sealing_key(&token_key.0).derive("softhsm overlay").to_bytes();
        bytes.extend(&token_key.0);
        Self { bytes, is_derived: true }
    }

    /// Derives a subkey from the overlay key, for the purpose that `label` names.
    pub fn derive(&self, label: &str) -> SealingKey {
        sealing_key(&self.bytes[..OVERLAY_KEY_LEN]).derive(label)
    }

    /// Returns SoftHSM's token key, if it's known.
    pub(super) fn token_key(&self) -> Option<TokenKey> {
        match &self.bytes[OVERLAY_KEY_LEN..] {
            [] => None,
            key => Some(TokenKey(Blob::from(key))),
        }
    }

    pub(super) fn without_token_key(&self) -> Self {
        Self { bytes: Blob::from(&self.bytes[..OVERLAY_KEY_LEN]), ..*self }
    }
}

impl Pin {
    /// Encrypts `keys` for a PIN. Returns `None` if `hash` is malformed.
    ///
    /// The keys are encrypted with the PIN's password hash, because the daemon keeps only that hash and not
    /// the PIN. Anyone with the hash can decrypt the keys, so the record stores only its salt and cost.
    pub(super) fn seal(keys: &Keys, hash: &str, epoch: u64) -> Option<Self> {
        Some(Self {
            epoch,
            is_tentative: false,
            has_derived_keys: keys.is_derived,
            parameters: password::redact_output(hash)?,
            sealed_keys: key_from_hash(hash).seal(NO_AAD, &keys.bytes),
        })
    }

    /// Marks the PIN as tentative: SoftHSM's PIN stays valid too, until a login uses one of the two PINs.
    #[must_use]
    pub fn tentative(self) -> Self {
        Self { is_tentative: true, ..self }
    }

    /// Decrypts the keys. Returns `None` if `pin` is wrong.
    pub(super) fn open(&self, pin: &[u8]) -> Option<Keys> {
        let hash = password::recompute(password::normalize(pin), &self.parameters)?;
        let bytes = key_from_hash(&hash).open(NO_AAD, &self.sealed_keys).ok()?;

        if ![OVERLAY_KEY_LEN, OVERLAY_KEY_LEN + TOKEN_KEY_LEN].contains(&bytes.len()) {
            return None;
        }
        Some(Keys { bytes, is_derived: self.has_derived_keys })
    }

    /// Encodes the PIN as a record of the overlay.
    ///
    /// The record is sealed under `softhsm_key`, which is SoftHSM's encrypted token key for the same role.
    /// SoftHSM overwrites that value when it changes the role's PIN, and the record then can't be opened
    /// again. A record with a generated overlay key stays plain, because losing it would lose the overlay's
    /// objects.
    pub(super) fn encode(&self, softhsm_key: Option<&SealedKey>) -> Vec<u8> {
        let flag = [u8::from(self.is_tentative)];
        let epoch = self.epoch.to_le_bytes();
        let plain = [&flag[..], &epoch, self.parameters.as_bytes(), &[0], &self.sealed_keys].concat();

        if !self.has_derived_keys {
            return plain;
        }
        [&[SEALED_RECORD][..], &record_sealing_key(softhsm_key).seal(NO_AAD, &plain)].concat()
    }

    /// Decodes a record. Returns `None` if it's empty, malformed, or sealed under a different `softhsm_key`.
    pub(super) fn decode(record: &[u8], softhsm_key: Option<&SealedKey>) -> Option<Self> {
        let [SEALED_RECORD, sealed @ ..] = record else { return Self::decode_plain(record) };

        let plain = record_sealing_key(softhsm_key).open(NO_AAD, sealed).ok()?;
        // `encode` seals a record only if `has_derived_keys` is true.
        Some(Self { has_derived_keys: true, ..Self::decode_plain(&plain)? })
    }

    fn decode_plain(record: &[u8]) -> Option<Self> {
        let ([is_tentative @ (0 | 1), epoch @ ..], rest) = record.split_first_chunk::<RECORD_HEADER_LEN>()?
        else {
            return None;
        };

        let mut parts = rest.splitn(2, |byte| *byte == 0);
        let parameters = str::from_utf8(parts.next()?).ok()?.to_owned();
        let sealed_keys = parts.next()?.to_owned();

        Some(Self {
            epoch: u64::from_le_bytes(*epoch),
            is_tentative: *is_tentative != 0,
            // If `sealed_keys` is longer than an encrypted overlay key, it also contains SoftHSM's token key,
            // from which the overlay key was derived.
            has_derived_keys: sealed_keys.len() > OVERLAY_KEY_LEN + SealingKey::OVERHEAD,
            parameters,
            sealed_keys,
        })
    }
}

/// Returns whether a PIN record holds a generated overlay key, which can't be recovered from SoftHSM's files.
pub(super) fn has_generated_key(record: &[u8]) -> bool {
    Pin::decode_plain(record).is_some_and(|pin| !pin.has_derived_keys)
}

/// Decodes a PIN record that should be sealed, but is plain because format 1 of the overlay wrote it. Returns
/// `None` for any other record.
pub(super) fn decode_format_1(record: &[u8]) -> Option<Pin> {
    Pin::decode_plain(record).filter(|pin| pin.has_derived_keys)
}

/// Derives the key that seals a whole PIN record from SoftHSM's encrypted token key.
fn record_sealing_key(softhsm_key: Option<&SealedKey>) -> SealingKey {
    let input = softhsm_key.map_or(&[][..], |key| &key.0);

    // The prefix makes this hash differ from the plain SHA-256 hash of the same input. The plain hash can't
    // serve as a secret, because a part of it is stored in the record's lookup key.
    sealing_key(&digest(Hash::Sha256, &[b"strongroom PIN record\0", input]))
}

/// Derives the key that encrypts the [`Keys`] from a PIN's password hash.
///
/// In SoftHSM mode, the password hash is fast, which makes guessing cheap. SoftHSM's key derivation is
/// applied on top, so that guessing the PIN from this record costs at least as much as guessing it from
/// SoftHSM's files.
fn key_from_hash(hash: &str) -> SealingKey {
    // The salt's last byte adds to the number of rounds, so 255 selects SoftHSM's maximum.
    sealing_key(&derive_key(hash.as_bytes(), &[u8::MAX]))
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
        let keys = Keys::from_token_key(&TokenKey(Blob::from([9; TOKEN_KEY_LEN])));
        let hash = password::hash(b"1234", HashCost::Fast).unwrap();
        let record = Pin::seal(&keys, &hash, 7).unwrap().tentative().encode(Some(&encrypted_key(1)));

        let pin = Pin::decode(&record, Some(&encrypted_key(1))).unwrap();
        assert_eq!((pin.epoch, pin.is_tentative), (7, true));
        assert_eq!(pin.open(b"1234").unwrap().bytes, keys.bytes);
        assert!(pin.open(b"1235").is_none());
        assert!(!pin.parameters.contains(hash.rsplit('$').next().unwrap()));
        assert!(key_from_hash(&pin.parameters).open(&[], &pin.sealed_keys).is_err());
    }

    #[test]
    fn only_a_record_with_a_generated_key_outlives_softhsms_pin() {
        let hash = password::hash(b"1234", HashCost::Fast).unwrap();
        let derived = Keys::from_token_key(&TokenKey(Blob::from([9; TOKEN_KEY_LEN])));

        for (keys, outlives) in
            [(derived.without_token_key(), false), (derived, false), (Keys::generate(), true)]
        {
            let record = Pin::seal(&keys, &hash, 7).unwrap().encode(Some(&encrypted_key(1)));
            assert_eq!(Pin::decode(&record, Some(&encrypted_key(2))).is_some(), outlives);
            assert_eq!(has_generated_key(&record), outlives);
        }
    }
}
