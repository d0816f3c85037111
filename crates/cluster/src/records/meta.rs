//! A cluster's meta record. It is the only record that is encrypted with the home directory's root key, and
//! it holds the masking key, which decrypts all other records.

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::PreviousKeys;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::{Blob, Error, NodeId, Profile};
use strongroom_node::state::Revision;

use super::codec::Persistent;
use super::keys::META;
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
    /// The token's serial number, if a restore in place has kept the one from the backup.
    pub(crate) token_serial: Option<String>,
    /// The profile at the cluster's creation. The policy has the current profile.
    pub(crate) profile: Profile,
    /// The nodes at the cluster's creation. [`Members`](crate::records::members::Members) has the current
    /// nodes.
    pub(crate) nodes: Vec<NodeId>,
    /// The membership epoch at the cluster's creation.
    pub(crate) epoch: u64,
    /// The current masking key.
    pub(crate) masking: Blob,
    /// What is still needed of previous masking keys.
    pub(crate) previous: PreviousKeys,
}

/// The meta record of an open cluster, in both its decrypted and its stored form.
pub(crate) struct OpenMeta {
    pub(crate) meta: Meta,
    /// The version of `meta`. `stored` has a later version if another daemon has resealed the record under a
    /// root key that this daemon doesn't have.
    version: Revision,
    /// The encrypted record, as it is in the store.
    pub(crate) stored: Vec<u8>,
    /// The root key under which `meta` was sealed.
    pub(crate) root: SealingKey,
}

impl OpenMeta {
    /// Decrypts the stored record with whichever of the keys in `roots` has sealed it.
    pub(crate) fn open(roots: &[&SealingKey], stored: &[u8]) -> Result<Self, ClusterError> {
        for root in roots {
            match Meta::open(root, stored) {
                Ok((version, meta)) => {
                    return Ok(Self { meta, version, stored: stored.to_owned(), root: clone_key(root) });
                }
                Err(ClusterError::OtherRoot) => {}
                Err(error) => return Err(error),
            }
        }
        Err(ClusterError::OtherRoot)
    }

    /// Encrypts a new version of the record under `root`.
    pub(crate) fn seal(meta: Meta, root: &SealingKey, version: Revision) -> Self {
        Self { stored: meta.seal(root, version), meta, version, root: clone_key(root) }
    }

    /// Tries to decrypt the stored record with `root`. On success, adopts the decrypted content and the key,
    /// and returns `true`.
    pub(crate) fn try_root_key(&mut self, root: &SealingKey) -> bool {
        let Ok(opened) = Self::open(&[root], &self.stored) else { return false };

        // An attacker with write access to etcd may have substituted an older record, or another cluster's
        // record.
        if opened.meta.serial != self.meta.serial || opened.version < self.version {
            return false;
        }

        *self = opened;
        true
    }

    /// Returns whether `self.meta` is the version in the store, so that `self.root` is the current root key.
    pub(crate) fn is_current(&self) -> bool {
        Meta::open(&self.root, &self.stored).is_ok_and(|(version, _)| version == self.version)
    }

    /// Takes over a record that another daemon has written. If that daemon used a root key that this daemon
    /// doesn't have, only the stored form is updated.
    pub(crate) fn update_from_store(&mut self, stored: &[u8]) {
        self.stored = stored.to_owned();
        self.try_root_key(&clone_key(&self.root));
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

    /// Encrypts the record into its stored form: `format | version | ID of the root key | ciphertext`.
    pub(crate) fn seal(&self, root: &SealingKey, version: Revision) -> Vec<u8> {
        let mut stored = encode_header(version);
        stored.extend_from_slice(&root_id(root));
        stored.extend_from_slice(&meta_key(root).seal(&associated_data(NEWEST, version), &self.encode()));
        stored
    }

    /// Decrypts the stored record, and returns it with its version.
    pub(crate) fn open(root: &SealingKey, stored: &[u8]) -> Result<(Revision, Self), ClusterError> {
        let (format, version, rest) = split_header(stored).map_err(unreadable_error)?;
        let (id, ciphertext) = rest.split_first_chunk::<ROOT_ID_LEN>().ok_or_else(damaged)?;
        if *id != root_id(root) {
            return Err(ClusterError::OtherRoot);
        }

        let plain =
            meta_key(root).open(&associated_data(format, version), ciphertext).map_err(|_| damaged())?;
        Ok((version, Self::decode(format, &plain).map_err(unreadable_error)?))
    }
}

fn clone_key(key: &SealingKey) -> SealingKey {
    SealingKey::from_bytes(key.to_bytes()).expect("these are the bytes of a key")
}

/// Derives the key that encrypts the meta record.
fn meta_key(root: &SealingKey) -> SealingKey {
    root.derive("cluster meta")
}

/// Derives an ID that identifies a root key without revealing it. The ID lets [`Meta::open`] distinguish a
/// wrong root key from a corrupt record.
fn root_id(root: &SealingKey) -> [u8; ROOT_ID_LEN] {
    let mut id = [0; ROOT_ID_LEN];
    id.copy_from_slice(&root.derive("root key id").to_bytes()[..ROOT_ID_LEN]);
    id
}

fn associated_data(format: u8, version: Revision) -> Vec<u8> {
    [authenticated_format(&format), META, &version.to_le_bytes()].concat()
}

fn unreadable_error(error: Unreadable) -> ClusterError {
    match error {
        Unreadable::Format(found) => ClusterError::Format { found, known: NEWEST },
        Unreadable::Damaged => damaged(),
    }
}

fn damaged() -> ClusterError {
    ClusterError::Damaged { cluster: "?".to_owned(), what: "its own record can't be read".to_owned() }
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
        let root = SealingKey::generate();
        let value = meta().seal(&root, 3);
        let (version, opened) = Meta::open(&root, &value).unwrap();
        assert_eq!((version, opened.name.as_str()), (3, "default"));
        assert_eq!(opened.masking, Blob::from([9; 32]));

        assert!(matches!(Meta::open(&SealingKey::generate(), &value), Err(ClusterError::OtherRoot)));
        for at in [1, 8, value.len() - 1] {
            let mut changed = value.clone();
            changed[at] ^= 1;
            assert!(matches!(Meta::open(&root, &changed), Err(ClusterError::Damaged { .. })));
        }
        for len in 0..value.len() {
            assert!(Meta::open(&root, &value[..len]).is_err());
        }
    }
}
