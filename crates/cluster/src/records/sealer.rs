//! *Seals* a cluster's records: encrypts them, and binds each record to its cluster, its key and its version.
//! A record's version is the revision that last wrote it.
//!
//! ```text
//! format (1) | version (8, little-endian) | ciphertext
//! ```
//!
//! The encryption key is derived from the cluster's *masking key*, its top-level secret. The associated data
//! consists of the format (except in format 1), the cluster's serial number, the record's version and the
//! record's key. So a record that was moved, modified or copied from another cluster fails to decrypt.
//!
//! An older version of a record, put back under its own key, would still decrypt. To detect that, every
//! commit also writes a [`Fingerprint`] of all records, which reveals any record that was replaced, removed
//! or added without the cluster's key.

use strongroom_crypto::mac::hmac;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::{Blob, Hash};
use strongroom_node::state::Revision;
use strongroom_store::Write;

/// The label with which the encryption key for records is derived from a masking key.
const RECORD_KEY_LABEL: &str = "cluster records";
/// The length of a record's unencrypted header: its format and its version.
const HEADER_LEN: usize = 1 + 8;
/// The number of bytes that sealing adds to a record.
pub(crate) const OVERHEAD: usize = HEADER_LEN + SealingKey::OVERHEAD;

/// A decrypted record that hasn't been decoded yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Opened {
    pub(crate) version: Revision,
    /// The record format in which `plain` is encoded.
    pub(crate) format: u8,
    pub(crate) plain: Blob,
}

/// Encrypts and decrypts a cluster's records.
pub(crate) struct RecordSealer {
    serial: String,
    encryption_key: SealingKey,
    /// The keys for records that haven't been resealed since the masking key was rotated.
    previous_keys: Vec<SealingKey>,
    mac_key: Blob,
}

impl RecordSealer {
    pub(crate) fn new(serial: &str, masking_key: &SealingKey) -> Self {
        Self {
            serial: serial.to_owned(),
            encryption_key: masking_key.derive(RECORD_KEY_LABEL),
            previous_keys: Vec::new(),
            mac_key: masking_key.derive("cluster fingerprint").to_bytes(),
        }
    }

    /// Lets [`Self::open`] also decrypt records that were sealed under a previous masking key.
    pub(crate) fn add_previous_key(&mut self, masking_key: &SealingKey) {
        self.previous_keys.push(masking_key.derive(RECORD_KEY_LABEL));
    }

    /// Encrypts a record, and returns the value for the store.
    pub(crate) fn seal(&self, key: &[u8], version: Revision, plain: &[u8]) -> Vec<u8> {
        let mut value = encode_header(version);
        value
            .extend_from_slice(&self.encryption_key.seal(&self.associated_data(NEWEST, key, version), plain));
        value
    }

    /// Encrypts a record, and returns the write that stores it.
    pub(crate) fn seal_write(&self, key: &[u8], version: Revision, plain: &[u8]) -> Write {
        Write { key: key.to_owned(), value: Some(self.seal(key, version, plain)) }
    }

    /// Decrypts a value from the store, trying the current key first and then the previous keys.
    pub(crate) fn open(&self, key: &[u8], value: &[u8]) -> Result<Opened, Unreadable> {
        let (format, version, ciphertext) = split_header(value)?;
        let associated_data = self.associated_data(format, key, version);

        let plain = std::iter::once(&self.encryption_key)
            .chain(&self.previous_keys)
            .find_map(|candidate| candidate.open(&associated_data, ciphertext).ok())
            .ok_or(Unreadable::Damaged)?;
        Ok(Opened { version, format, plain })
    }

    /// Returns a record's contribution to the [`Fingerprint`].
    pub(crate) fn mac(&self, key: &[u8], version: Revision) -> RecordMac {
        let mut mac = [0; 32];
        mac.copy_from_slice(&hmac(Hash::Sha256, &self.mac_key, &[&version.to_le_bytes(), key]));
        RecordMac(mac)
    }

    /// Concatenates the associated data. The result is unambiguous, because serial numbers and versions have
    /// fixed lengths.
    fn associated_data(&self, format: u8, key: &[u8], version: Revision) -> Vec<u8> {
        [authenticated_format(&format), self.serial.as_bytes(), &version.to_le_bytes(), key].concat()
    }
}

/// Returns the unencrypted header of a new record.
pub(crate) fn encode_header(version: Revision) -> Vec<u8> {
    let mut header = vec![NEWEST];
    header.extend_from_slice(&version.to_le_bytes());
    header
}

/// Splits a value from the store into its format, its version and the remaining bytes.
pub(crate) fn split_header(value: &[u8]) -> Result<(u8, Revision, &[u8]), Unreadable> {
    match value.split_first_chunk::<HEADER_LEN>() {
        Some(([format @ 1..=NEWEST, version @ ..], rest)) => {
            Ok((*format, Revision::from_le_bytes(*version), rest))
        }
        Some(([format, ..], _)) => Err(Unreadable::Format(*format)),
        None => Err(Unreadable::Damaged),
    }
}

/// Returns the bytes that represent `format` in the associated data. They are empty for format 1, whose
/// associated data doesn't include the format.
pub(crate) fn authenticated_format(format: &u8) -> &[u8] {
    if *format == 1 { &[] } else { std::slice::from_ref(format) }
}

/// The HMAC of a record's key and version. Computing it requires the cluster's masking key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordMac([u8; 32]);

/// An incremental fingerprint of the keys and versions of all records: updating it needs only the changed
/// records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    /// The number of records.
    pub(crate) count: u64,
    /// The XOR of all records' MACs. XOR is sufficient, because each record occurs at most once, and an
    /// attacker without the key can't choose MACs that cancel out.
    pub(crate) sum: [u8; 32],
}

impl Fingerprint {
    pub(crate) fn add(&mut self, mac: RecordMac) {
        self.count += 1;
        self.xor(mac);
    }

    pub(crate) fn remove(&mut self, mac: RecordMac) {
        self.count -= 1;
        self.xor(mac);
    }

    /// Accounts for a change of the record `key` from the `old` to the `new` version. `old` is `None` if the
    /// record is created, and `new` is `None` if it is deleted.
    pub(crate) fn update(
        &mut self,
        sealer: &RecordSealer,
        key: &[u8],
        old: Option<Revision>,
        new: Option<Revision>,
    ) {
        if let Some(old) = old {
            self.remove(sealer.mac(key, old));
        }
        if let Some(new) = new {
            self.add(sealer.mac(key, new));
        }
    }

    fn xor(&mut self, mac: RecordMac) {
        for (sum_byte, mac_byte) in self.sum.iter_mut().zip(mac.0) {
            *sum_byte ^= mac_byte;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealer(serial: &str) -> RecordSealer {
        RecordSealer::new(serial, &SealingKey::from_bytes(Blob::from([5; 32])).unwrap())
    }

    #[test]
    fn a_record_opens_only_where_it_belongs() {
        let (sealer, other) = (sealer("0123456789abcdef"), sealer("fedcba9876543210"));
        let value = sealer.seal(b"o1", 7, b"content");
        assert_eq!(value.len(), b"content".len() + OVERHEAD);
        let opened = Opened { version: 7, format: NEWEST, plain: Blob::from(*b"content") };
        assert_eq!(sealer.open(b"o1", &value).unwrap(), opened);

        assert_eq!(sealer.open(b"o2", &value), Err(Unreadable::Damaged));
        assert_eq!(other.open(b"o1", &value), Err(Unreadable::Damaged));
        for at in 1..value.len() {
            let mut changed = value.clone();
            changed[at] ^= 1;
            assert_eq!(sealer.open(b"o1", &changed), Err(Unreadable::Damaged), "byte {at}");
        }
        for len in 0..value.len() {
            assert_eq!(sealer.open(b"o1", &value[..len]), Err(Unreadable::Damaged));
        }
        let mut later = value;
        later[0] = NEWEST + 1;
        assert_eq!(sealer.open(b"o1", &later), Err(Unreadable::Format(NEWEST + 1)));
        // Nor can a record be passed off as one of another format.
        later[0] = 1;
        assert_eq!(sealer.open(b"o1", &later), Err(Unreadable::Damaged));
    }

    #[test]
    fn the_fingerprint_tells_keys_and_versions() {
        let sealer = sealer("0123456789abcdef");
        let of = |records: &[(&[u8], u64)]| {
            let mut all = Fingerprint::default();
            for (key, version) in records {
                all.add(sealer.mac(key, *version));
            }
            all
        };
        let mut all = of(&[(b"a", 1), (b"b", 2)]);
        assert_eq!(all, of(&[(b"b", 2), (b"a", 1)]));
        assert_ne!(all, of(&[(b"a", 2), (b"b", 1)]));
        assert_ne!(all, of(&[(b"a", 1)]));
        all.remove(sealer.mac(b"a", 1));
        assert_eq!(all, of(&[(b"b", 2)]));
    }
}
