//! A draft is a change whose records are encoded, but not yet checked or encrypted. Each caller encodes its
//! own draft before it enters the commit queue, so the one thread that commits a whole batch has less to do.
//!
//! A draft can write *replicated records*, such as users and objects, of which every node has a copy. It can
//! also write *registers*, which hold the cluster's counters and lists of nodes.

use std::collections::HashMap;

use strongroom_model::{Blob, Error, NodeId, ReturnCode, leniency};
use strongroom_node::state::{
    Change, CommitConstraint, Expect, MaskingKeySet, Record, RecordKey, Revision, Write,
};
use strongroom_store::{MAX_COMMIT, MAX_VALUE, check_size};

use crate::records::codec::Persistent;
use crate::records::keys;
use crate::records::sealer::OVERHEAD;

/// The maximum size of a change, in bytes. It leaves 1 MiB of a commit for the records that the coordinator
/// adds.
const MAX_CHANGE_SIZE: usize = MAX_COMMIT - 1024 * 1024;

/// An encoded change that is waiting to be committed.
#[derive(Default)]
pub(crate) struct Draft {
    pub(crate) writes: Vec<DraftWrite>,
    /// The records that the change depends on but doesn't write, each with its encoded and its decoded key.
    pub(crate) checks: Vec<(Vec<u8>, RecordKey, Expect)>,
    /// Conditions on the users and objects as a whole, which must hold after the change.
    pub(crate) constraints: Vec<CommitConstraint>,
    /// The versions that registers must have for the change to commit. `None` means that the register must
    /// not exist.
    pub(crate) expected_versions: Vec<(Vec<u8>, Option<Revision>)>,
    /// The records of which a node has an outdated (*stale*) version, and now receives the committed one.
    pub(crate) refreshed: Vec<(NodeId, RecordKey)>,
    /// The size of the keys and the encrypted values in `writes`, in bytes.
    size: usize,
}

/// The write of one record within a [`Draft`].
pub(crate) struct DraftWrite {
    /// The record's key in the store.
    pub(crate) key: Vec<u8>,
    /// The new, unencrypted content. `None` deletes the record.
    pub(crate) plain: Option<Blob>,
    /// The same write in the form that replicas apply, or `None` for a register.
    pub(crate) replicated: Option<Write>,
}

impl Draft {
    /// Encodes a change of replicated records.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` if the change is too large, or `CKR_GENERAL_ERROR` if a record has the wrong kind
    /// for its key.
    pub(crate) fn from_change(change: Change) -> Result<Self, Error> {
        let checks = change.checks.into_iter().map(|(key, expect)| (keys::encode(&key), key, expect));
        let mut draft = Self {
            writes: Vec::with_capacity(change.writes.len()),
            checks: checks.collect(),
            constraints: change.constraints,
            ..Self::default()
        };

        for write in change.writes {
            if write.record.as_ref().is_some_and(|record| !record.fits(&write.key)) {
                let message = "a record of one kind was written as another; this is a bug in Strongroom";
                return Err(Error::new(ReturnCode::GENERAL_ERROR, message));
            }

            let plain = write.record.as_ref().map(Record::encode);
            let key = keys::encode(&write.key);
            draft.push(DraftWrite { key, plain, replicated: Some(write) })?;
        }
        Ok(draft)
    }

    /// Creates a draft that sets the register `key` to `value`.
    pub(crate) fn set_register(key: &[u8], value: &impl Persistent) -> Result<Self, Error> {
        Self::default().with_register(key, value)
    }

    /// Creates a draft that deletes the register `key`.
    pub(crate) fn delete_register(key: &[u8]) -> Self {
        let write = DraftWrite { key: key.to_owned(), plain: None, replicated: None };
        Self { writes: vec![write], ..Self::default() }
    }

    /// Adds a write that sets the register `key` to `value`.
    pub(crate) fn with_register(mut self, key: &[u8], value: &impl Persistent) -> Result<Self, Error> {
        self.push(DraftWrite { key: key.to_owned(), plain: Some(value.encode()), replicated: None })?;
        Ok(self)
    }

    /// Makes the draft conflict unless each register that it writes still has its version in `versions`.
    pub(crate) fn expecting_versions(mut self, versions: &HashMap<Vec<u8>, Revision>) -> Self {
        let register_writes = self.writes.iter().filter(|write| write.replicated.is_none());
        self.expected_versions =
            register_writes.map(|write| (write.key.clone(), versions.get(&write.key).copied())).collect();
        self
    }

    /// Makes the draft send each of the given nodes the committed version of a record that is stale on it.
    pub(crate) fn refreshing(mut self, stale_records: impl IntoIterator<Item = (NodeId, RecordKey)>) -> Self {
        self.refreshed.extend(stale_records);
        self
    }

    /// Re-encrypts key material under the cluster's current masking key. This is needed if the masking key
    /// was rotated after a node had built the change.
    pub(crate) fn remask(&mut self, masking_keys: &MaskingKeySet) {
        for write in &mut self.writes {
            if let Some(Write { record: Some(record), .. }) = &mut write.replicated
                && masking_keys.remask(record)
            {
                write.plain = Some(Record::encode(record));
            }
        }
    }

    /// Returns the size that the change will have in the store, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Returns the number of records that the change writes.
    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// Adds a write. The sizes are checked here, so that an oversized change fails by itself instead of
    /// failing the whole batch.
    fn push(&mut self, write: DraftWrite) -> Result<(), Error> {
        let value_size = write.plain.as_ref().map_or(0, |plain| plain.len() + OVERHEAD);
        // SoftHSM mode allows larger values than a cluster does.
        check_size("value", value_size, leniency::max_size(MAX_VALUE))?;

        self.size += write.key.len() + value_size;
        check_size("change", self.size, MAX_CHANGE_SIZE)?;

        self.writes.push(write);
        Ok(())
    }
}
