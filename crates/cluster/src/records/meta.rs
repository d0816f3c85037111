//! A cluster's meta record. It is the only record that is encrypted with the data directory's root key, and
//! it holds the *masking key*, which decrypts all other records.
//!
//! ```text
//! format (1) | version (8, little-endian) | ID of the root key (16) | ciphertext
//! ```

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::PreviousKeys;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::{Blob, Error, NodeId, Profile};
use strongroom_node::state::Revision;

use super::codec::Persistent;
use super::keys::META;
use super::load::UNKNOWN_NAME;
use super::sealer::{RecordSealer, authenticated_format, encode_header, split_header};
use crate::ClusterError;

/// The length of the ID that identifies a root key, in bytes.
const ROOT_ID_LEN: usize = 16;

/// The content of the meta record: the masking keys, and the properties that the cluster was created with.
#[derive(Clone, Debug)]
pub(crate) struct Meta {
    pub(crate) name: String,
    /// The store's serial number, as 16 hexadecimal digits. Every record is bound to it, and each restore
    /// generates a new one, so that no record can be moved into another store.
    pub(crate) serial: String,
    /// The serial number that the token reports, if it differs from `serial`. A cluster that is restored in
    /// place of the original keeps the original's number here.
    pub(crate) token_serial: Option<String>,
    /// The profile at the cluster's creation. The policy has the current profile.
    pub(crate) profile: Profile,
    /// The nodes at the cluster's creation. [`Members`](crate::records::members::Members) has the current
    /// nodes.
    pub(crate) nodes: Vec<NodeId>,
    /// The version of the list of nodes at the cluster's creation.
    pub(crate) epoch: u64,
    /// The current masking key.
    pub(crate) masking: Blob,
    /// The keys from before a rotation of the masking key, as far as records or logins still need them.
    pub(crate) previous: PreviousKeys,
}

/// The meta record of an open cluster, in both its decrypted and its stored form.
pub(crate) struct OpenMeta {
    pub(crate) meta: Meta,
    /// The version of `meta`. If another daemon has re-encrypted the record under a root key that this daemon
    /// doesn't have, `stored` has a later version.
    version: Revision,
    /// The encrypted record, as it is in the store.
    pub(crate) stored: Vec<u8>,
    /// The root key under which `meta` was encrypted.
    pub(crate) root_key: SealingKey,
}

impl OpenMeta {
    /// Decrypts the stored record with whichever of the `root_keys` it is encrypted under.
    pub(crate) fn open(root_keys: &[&SealingKey], stored: &[u8]) -> Result<Self, ClusterError> {
        for root_key in root_keys {
            match Meta::open(root_key, stored) {
                Ok((version, meta)) => {
                    return Ok(Self {
                        meta,
                        version,
                        stored: stored.to_owned(),
                        root_key: clone_key(root_key),
                    });
                }
                Err(ClusterError::OtherRoot) => {}
                Err(error) => return Err(error),
            }
        }
        Err(ClusterError::OtherRoot)
    }

    /// Encrypts a new version of the record under `root_key`.
    pub(crate) fn seal(meta: Meta, root_key: &SealingKey, version: Revision) -> Self {
        Self { stored: meta.seal(root_key, version), meta, version, root_key: clone_key(root_key) }
    }

    /// Tries to decrypt the stored record with `root_key`. On success, adopts the decrypted content and the
    /// key, and returns `true`. Otherwise nothing changes.
    pub(crate) fn try_adopt_root_key(&mut self, root_key: &SealingKey) -> bool {
        let Ok(opened) = Self::open(&[root_key], &self.stored) else { return false };

        // Reject another cluster's record or an older version, which an attacker with write access to etcd
        // may have substituted.
        if opened.meta.serial != self.meta.serial || opened.version < self.version {
            return false;
        }

        *self = opened;
        true
    }

    /// Returns whether `self.meta` is the version in the store, so that `self.root_key` is the current root
    /// key.
    pub(crate) fn is_current(&self) -> bool {
        Meta::open(&self.root_key, &self.stored).is_ok_and(|(version, _)| version == self.version)
    }

    /// Adopts a record that another daemon has written. If that daemon used a root key that this daemon
    /// doesn't have, decrypting fails, and only `stored` is updated.
    pub(crate) fn update_from_store(&mut self, stored: &[u8]) {
        self.stored = stored.to_owned();
        self.try_adopt_root_key(&clone_key(&self.root_key));
    }
}

impl Meta {
    /// Returns the sealer for all other records of the cluster.
    pub(crate) fn sealer(&self) -> Result<RecordSealer, Error> {
        let mut sealer = RecordSealer::new(&self.serial, &SealingKey::from_bytes(self.masking.clone())?);
        for previous in &self.previous.masking {
            sealer.add_previous_key(&SealingKey::from_bytes(previous.key.clone())?);
        }
        Ok(sealer)
    }

    /// Encrypts the record into its stored form.
    pub(crate) fn seal(&self, root_key: &SealingKey, version: Revision) -> Vec<u8> {
        let mut stored = encode_header(version);
        stored.extend_from_slice(&root_id(root_key));
        stored.extend_from_slice(&meta_key(root_key).seal(&associated_data(NEWEST, version), &self.encode()));
        stored
    }

    /// Decrypts the stored record, and returns it with its version.
    pub(crate) fn open(root_key: &SealingKey, stored: &[u8]) -> Result<(Revision, Self), ClusterError> {
        let (format, version, rest) = split_header(stored).map_err(unreadable_error)?;
        let (id, ciphertext) = rest.split_first_chunk::<ROOT_ID_LEN>().ok_or_else(corruption_error)?;
        if *id != root_id(root_key) {
            return Err(ClusterError::OtherRoot);
        }

        let plain = meta_key(root_key)
            .open(&associated_data(format, version), ciphertext)
            .map_err(|_| corruption_error())?;
        Ok((version, Self::decode(format, &plain).map_err(unreadable_error)?))
    }
}

fn clone_key(key: &SealingKey) -> SealingKey {
    SealingKey::from_bytes(key.to_bytes()).expect("these are the bytes of a key")
}

/// Derives the key that encrypts the meta record.
fn meta_key(root_key: &SealingKey) -> SealingKey {
    root_key.derive("cluster meta")
}

/// Derives an ID that identifies a root key without revealing it. The ID lets [`Meta::open`] distinguish a
/// wrong root key from a corrupt record.
fn root_id(root_key: &SealingKey) -> [u8; ROOT_ID_LEN] {
    let mut id = [0; ROOT_ID_LEN];
    id.copy_from_slice(&root_key.derive("root key id").to_bytes()[..ROOT_ID_LEN]);
    id
}

fn associated_data(format: u8, version: Revision) -> Vec<u8> {
    [authenticated_format(&format), META, &version.to_le_bytes()].concat()
}

fn unreadable_error(error: Unreadable) -> ClusterError {
    match error {
        Unreadable::Format(found) => ClusterError::Format { found, known: NEWEST },
        Unreadable::Damaged => corruption_error(),
    }
}

fn corruption_error() -> ClusterError {
    let what = "its own record can't be read".to_owned();
    ClusterError::Damaged { cluster: UNKNOWN_NAME.to_owned(), what }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta() -> Meta {
        Meta {
            name: "default".to_owned(),
            serial: "0123456789abcdef".to_owned(),
            token_serial: None,
            profile: Profile::Standard,
            nodes: vec![NodeId(0), NodeId(1)],
            epoch: 1,
            masking: Blob::from([9; 32]),
            previous: PreviousKeys::default(),
        }
    }

    #[test]
    fn another_root_key_is_told_from_damage() {
        let root_key = SealingKey::generate();
        let value = meta().seal(&root_key, 3);
        let (version, opened) = Meta::open(&root_key, &value).unwrap();
        assert_eq!((version, opened.name.as_str()), (3, "default"));
        assert_eq!(opened.masking, Blob::from([9; 32]));

        assert!(matches!(Meta::open(&SealingKey::generate(), &value), Err(ClusterError::OtherRoot)));
        for at in [1, 8, value.len() - 1] {
            let mut changed = value.clone();
            changed[at] ^= 1;
            assert!(matches!(Meta::open(&root_key, &changed), Err(ClusterError::Damaged { .. })));
        }
        for len in 0..value.len() {
            assert!(Meta::open(&root_key, &value[..len]).is_err());
        }
    }
}
