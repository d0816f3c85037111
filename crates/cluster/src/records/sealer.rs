//! Encrypts a cluster's records, and binds each to the cluster, its key and its version.
//!
//! `format (1) | version (8, little-endian) | sealed`: the key for that is derived from the cluster's masking key. The
//! associated data are the format (except in format 1), the cluster's serial number, the record's version and its key.
//! So a record that was moved, changed or copied from another cluster can't be decrypted.
//!
//! An older version of a record under its own key can be decrypted. So every commit also writes the [`Fingerprint`] of
//! all records. It reveals records that were replaced, removed or added without the cluster's key.

use strongroom_crypto::mac::hmac;
use strongroom_crypto::seal::SealingKey;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::{Blob, Hash};
use strongroom_node::state::Revision;

const RECORDS: &str = "cluster records";
const HEADER: usize = 1 + 8;
/// The number of bytes that encryption adds to a record.
pub(crate) const OVERHEAD: usize = HEADER + SealingKey::OVERHEAD;

/// A decrypted record.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Opened {
    pub(crate) version: Revision,
    /// The format of the content.
    pub(crate) format: u8,
    pub(crate) plain: Blob,
}

/// Encrypts and decrypts a cluster's records.
pub(crate) struct RecordSealer {
    serial: String,
    seals: SealingKey,
    /// The keys of records that haven't been sealed again since the masking key was replaced.
    former: Vec<SealingKey>,
    marks: Blob,
}

impl RecordSealer {
    pub(crate) fn new(serial: &str, masking: &SealingKey) -> Self {
        Self {
            serial: serial.to_owned(),
            seals: masking.derive(RECORDS),
            former: Vec::new(),
            marks: masking.derive("cluster fingerprint").to_bytes(),
        }
    }

    /// Also opens the records of a former masking key.
    pub(crate) fn accept(&mut self, masking: &SealingKey) {
        self.former.push(masking.derive(RECORDS));
    }

    /// Encrypts a record for the store.
    pub(crate) fn seal(&self, key: &[u8], version: Revision, plain: &[u8]) -> Vec<u8> {
        let mut value = header(version);
        value.extend_from_slice(&self.seals.seal(&self.place(NEWEST, key, version), plain));
        value
    }

    /// Decrypts a record from the store.
    pub(crate) fn open(&self, key: &[u8], value: &[u8]) -> Result<Opened, Unreadable> {
        let (format, version, sealed) = split(value)?;
        let place = self.place(format, key, version);
        let plain =
            std::iter::once(&self.seals).chain(&self.former).find_map(|key| key.open(&place, sealed).ok());
        Ok(Opened { version, format, plain: plain.ok_or(Unreadable::Damaged)? })
    }

    /// Returns a record's part of the fingerprint. Computing it needs the cluster's key.
    pub(crate) fn mark(&self, key: &[u8], version: Revision) -> Mark {
        let mark = hmac(Hash::Sha256, &self.marks, &[&version.to_le_bytes(), key]);
        let mut out = [0; 32];
        out.copy_from_slice(&mark);
        Mark(out)
    }

    /// Returns the associated data. They are unambiguous, because serial numbers and versions have fixed lengths.
    fn place(&self, format: u8, key: &[u8], version: Revision) -> Vec<u8> {
        [bound(&format), self.serial.as_bytes(), &version.to_le_bytes(), key].concat()
    }
}

/// Returns the unencrypted beginning of a record in the store.
pub(crate) fn header(version: Revision) -> Vec<u8> {
    let mut header = vec![NEWEST];
    header.extend_from_slice(&version.to_le_bytes());
    header
}

/// Splits a record from the store into format, version and the rest.
pub(crate) fn split(value: &[u8]) -> Result<(u8, Revision, &[u8]), Unreadable> {
    match value.split_first_chunk::<HEADER>() {
        Some(([format @ 1..=NEWEST, version @ ..], rest)) => {
            Ok((*format, Revision::from_le_bytes(*version), rest))
        }
        Some(([format, ..], _)) => Err(Unreadable::Format(*format)),
        None => Err(Unreadable::Damaged),
    }
}

/// Returns the format as part of the associated data, which don't have it in format 1.
pub(crate) fn bound(format: &u8) -> &[u8] {
    if *format == 1 { &[] } else { std::slice::from_ref(format) }
}

/// A record's part of the fingerprint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark([u8; 32]);

/// A fingerprint of the keys and versions of all records. Updating it needs only the changed records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) count: u64,
    pub(crate) sum: [u8; 32],
}

impl Fingerprint {
    pub(crate) fn add(&mut self, mark: Mark) {
        self.count += 1;
        self.toggle(mark);
    }

    pub(crate) fn remove(&mut self, mark: Mark) {
        self.count -= 1;
        self.toggle(mark);
    }

    // Exclusive or: each record is there once at most, and nobody can choose marks to cancel out.
    fn toggle(&mut self, mark: Mark) {
        for (byte, with) in self.sum.iter_mut().zip(mark.0) {
            *byte ^= with;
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
            records.iter().for_each(|(key, version)| all.add(sealer.mark(key, *version)));
            all
        };
        let mut all = of(&[(b"a", 1), (b"b", 2)]);
        assert_eq!(all, of(&[(b"b", 2), (b"a", 1)]));
        assert_ne!(all, of(&[(b"a", 2), (b"b", 1)]));
        assert_ne!(all, of(&[(b"a", 1)]));
        all.remove(sealer.mark(b"a", 1));
        assert_eq!(all, of(&[(b"b", 2)]));
    }
}
