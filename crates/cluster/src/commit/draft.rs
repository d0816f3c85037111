//! Encoded changes that wait for their commit. Each caller's thread encodes its own.

use std::collections::HashMap;

use strongroom_model::{Blob, Error, NodeId, ReturnCode, leniency};
use strongroom_node::state::{
    Change, CommitConstraint, Expect, MaskingKeySet, Record, RecordKey, Revision, Write,
};
use strongroom_store::{MAX_COMMIT, MAX_VALUE, StoreError};

use crate::records::codec::Persistent;
use crate::records::keys;
use crate::records::sealer::OVERHEAD;

/// The greatest size of a change, in bytes: that of a commit, without the records that each commit adds.
const MAX_CHANGE: usize = MAX_COMMIT - 1024 * 1024;

/// An encoded change.
#[derive(Default)]
pub(crate) struct Draft {
    pub(crate) writes: Vec<DraftWrite>,
    /// The records that the change depends on but doesn't write.
    pub(crate) checks: Vec<(Vec<u8>, RecordKey, Expect)>,
    pub(crate) constraints: Vec<CommitConstraint>,
    /// The expected versions of records that only the cluster uses; `None` for those that mustn't exist.
    pub(crate) expected: Vec<(Vec<u8>, Option<Revision>)>,
    /// The stale records that this change replaces by their committed versions.
    pub(crate) ended: Vec<(NodeId, RecordKey)>,
    size: usize,
}

/// The write of one record.
pub(crate) struct DraftWrite {
    pub(crate) key: Vec<u8>,
    /// The new content; `None` deletes the record.
    pub(crate) plain: Option<Blob>,
    /// The write for the nodes' replicas; `None` for a record that only the cluster uses.
    pub(crate) node: Option<Write>,
}

impl Draft {
    /// Encodes a node's change.
    ///
    /// # Errors
    ///
    /// The store's error if the change is too large; `CKR_GENERAL_ERROR` if a record doesn't fit its key.
    pub(crate) fn of(change: Change) -> Result<Self, Error> {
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
            draft.push(DraftWrite { key, plain, node: Some(write) })?;
        }
        Ok(draft)
    }

    /// Creates a change of a record that only the cluster uses.
    pub(crate) fn note(key: &[u8], content: &impl Persistent) -> Result<Self, Error> {
        Self::default().and_note(key, content)
    }

    /// Creates the deletion of a record that only the cluster uses.
    pub(crate) fn deletion(key: &[u8]) -> Self {
        let write = DraftWrite { key: key.to_owned(), plain: None, node: None };
        Self { writes: vec![write], ..Self::default() }
    }

    /// Adds a write of a record that only the cluster uses.
    pub(crate) fn and_note(mut self, key: &[u8], content: &impl Persistent) -> Result<Self, Error> {
        let plain = Some(content.encode());
        self.push(DraftWrite { key: key.to_owned(), plain, node: None })?;
        Ok(self)
    }

    /// Expects that the records that only the cluster uses, and which this writes, have these versions until then.
    pub(crate) fn given(mut self, versions: &HashMap<Vec<u8>, Revision>) -> Self {
        let own = self.writes.iter().filter(|write| write.node.is_none());
        self.expected = own.map(|write| (write.key.clone(), versions.get(&write.key).copied())).collect();
        self
    }

    /// Makes nodes get the committed versions of these stale records.
    pub(crate) fn and_end(mut self, stale_records: impl IntoIterator<Item = (NodeId, RecordKey)>) -> Self {
        self.ended.extend(stale_records);
        self
    }

    /// Seals key material under the current masking key, where a node has used a former one.
    pub(crate) fn remask(&mut self, ring: &MaskingKeySet) {
        for write in &mut self.writes {
            if let Some(Write { record: Some(record), .. }) = &mut write.node
                && ring.remask(record)
            {
                write.plain = Some(Record::encode(record));
            }
        }
    }

    /// Returns the size of the change in the store, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Returns the number of records that the change writes.
    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    fn push(&mut self, write: DraftWrite) -> Result<(), Error> {
        let len = write.plain.as_ref().map_or(0, |plain| plain.len() + OVERHEAD);
        within("value", len, leniency::max_size(MAX_VALUE))?;
        self.size += write.key.len() + len;
        within("change", self.size, MAX_CHANGE)?;
        self.writes.push(write);
        Ok(())
    }
}

fn within(what: &'static str, size: usize, limit: usize) -> Result<(), Error> {
    if size <= limit { Ok(()) } else { Err(StoreError::TooLarge { what, size, limit }.into()) }
}
