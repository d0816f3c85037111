//! The first record of a cluster, encrypted with the home directory's root key. It has the key that decrypts all other
//! records.

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::v2::FormerKeys;
use strongroom_formats::{NEWEST, Unreadable};
use strongroom_model::{Blob, Error, NodeId, Profile};
use strongroom_node::state::Revision;

use crate::ClusterError;
use crate::records::codec::Persistent;
use crate::records::keys::META;
use crate::records::sealer::{RecordSealer, bound, header, split};

const ROOT_ID: usize = 16;

/// The properties that a cluster was created with.
#[derive(Clone, Debug)]
pub(crate) struct Meta {
    pub(crate) name: String,
    /// 16 hexadecimal digits. Each restore generates new ones, so that no record fits into another store.
    pub(crate) serial: String,
    /// The token's serial number, if a restore in place has kept it.
    pub(crate) token_serial: Option<String>,
    /// The profile at the creation; the policy has the present one.
    pub(crate) profile: Profile,
    /// The nodes at the creation; [`Members`](crate::records::members::Members) has the present ones.
    pub(crate) nodes: Vec<NodeId>,
    /// The epoch of the list of nodes at the creation.
    pub(crate) epoch: u64,
    /// The masking key.
    pub(crate) masking: Blob,
    pub(crate) former: FormerKeys,
}

/// What an open cluster knows of the record.
pub(crate) struct OpenMeta {
    pub(crate) meta: Meta,
    /// The version of `meta`. The store has a later one if this daemon lacks its root key.
    version: Revision,
    /// The record as it is in the store.
    pub(crate) stored: Vec<u8>,
    /// The last root key that has sealed it, of those that this daemon has given the cluster.
    pub(crate) root: SealingKey,
}

impl OpenMeta {
    /// Decrypts the record with the root key that has sealed it.
    pub(crate) fn open(roots: &[&SealingKey], value: &[u8]) -> Result<Self, ClusterError> {
        for root in roots {
            match Meta::open(root, value) {
                Ok((version, meta)) => {
                    return Ok(Self { meta, version, stored: value.to_owned(), root: copy(root) });
                }
                Err(ClusterError::OtherRoot) => {}
                Err(error) => return Err(error),
            }
        }
        Err(ClusterError::OtherRoot)
    }

    /// Encrypts a new version of the record.
    pub(crate) fn seal(meta: Meta, root: &SealingKey, version: Revision) -> Self {
        Self { stored: meta.seal(root, version), meta, version, root: copy(root) }
    }

    /// Returns whether a root key has sealed the stored record, and keeps the key if so.
    pub(crate) fn recognize(&mut self, root: &SealingKey) -> bool {
        // Somebody who can write to etcd may have put an earlier record there, or another cluster's.
        let is_successor = |new: &Self| new.meta.serial == self.meta.serial && new.version >= self.version;
        Self::open(&[root], &self.stored).ok().filter(is_successor).map(|new| *self = new).is_some()
    }

    /// Returns whether `root` has sealed the stored record.
    pub(crate) fn is_current(&self) -> bool {
        Meta::open(&self.root, &self.stored).is_ok_and(|(version, _)| version == self.version)
    }

    /// Notes the record that another daemon has written, possibly under a root key that this one lacks.
    pub(crate) fn follow(&mut self, value: &[u8]) {
        self.stored = value.to_owned();
        self.recognize(&copy(&self.root));
    }
}

impl Meta {
    /// Returns the sealer of all other records.
    pub(crate) fn sealer(&self) -> Result<RecordSealer, Error> {
        let mut sealer = RecordSealer::new(&self.serial, &SealingKey::from_bytes(self.masking.clone())?);
        for former in &self.former.masking {
            sealer.accept(&SealingKey::from_bytes(former.key.clone())?);
        }
        Ok(sealer)
    }

    /// Encrypts the record: `format | version | id of the root key | sealed`.
    pub(crate) fn seal(&self, root: &SealingKey, version: Revision) -> Vec<u8> {
        let mut value = header(version);
        value.extend_from_slice(&root_id(root));
        value.extend_from_slice(&key(root).seal(&place(NEWEST, version), &self.encode()));
        value
    }

    /// Decrypts the record, and returns it with its version.
    pub(crate) fn open(root: &SealingKey, value: &[u8]) -> Result<(Revision, Self), ClusterError> {
        let unreadable = |error| match error {
            Unreadable::Format(found) => ClusterError::Format { found, known: NEWEST },
            Unreadable::Damaged => damaged(),
        };
        let (format, version, rest) = split(value).map_err(unreadable)?;
        let (id, sealed) = rest.split_first_chunk::<ROOT_ID>().ok_or_else(damaged)?;
        if *id != root_id(root) {
            return Err(ClusterError::OtherRoot);
        }
        let plain = key(root).open(&place(format, version), sealed).map_err(|_| damaged())?;
        Ok((version, Self::decode(format, &plain).map_err(unreadable)?))
    }
}

fn copy(key: &SealingKey) -> SealingKey {
    SealingKey::from_bytes(key.to_bytes()).expect("these are the bytes of a key")
}

fn key(root: &SealingKey) -> SealingKey {
    root.derive("cluster meta")
}

/// Returns an id that distinguishes root keys without revealing them.
fn root_id(root: &SealingKey) -> [u8; ROOT_ID] {
    let mut id = [0; ROOT_ID];
    id.copy_from_slice(&root.derive("root key id").to_bytes()[..ROOT_ID]);
    id
}

fn place(format: u8, version: Revision) -> Vec<u8> {
    [bound(&format), META, &version.to_le_bytes()].concat()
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
            former: FormerKeys::default(),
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
