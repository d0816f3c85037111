//! Decrypts another daemon's commit into a batch that can be applied like one of this daemon's own.

use strongroom_model::NodeId;
use strongroom_node::state::{RecordKey, Replica, Revision, Written};
use strongroom_store::{Commit, Write};

use crate::ClusterError;
use crate::commit::batch::SealedBatch;
use crate::records::keys::{self, FINGERPRINT, META};
use crate::records::load::RecordReader;
use crate::records::registers::{InternalWrite, Registers};
use crate::records::sealer::{Fingerprint, split_header};
use crate::records::stale::StaleRecords;

/// Decodes a commit against this daemon's committed state, which must be the state that the commit is based
/// on.
pub(super) struct CommitDecoder<'a> {
    pub(super) reader: RecordReader<'a>,
    pub(super) committed: &'a Replica,
    pub(super) stale_records: &'a StaleRecords,
    pub(super) registers: &'a Registers,
}

impl CommitDecoder<'_> {
    /// Decrypts `commit`, and checks that it turns the current `fingerprint` into the one that the commit
    /// contains.
    pub(super) fn decode(
        &self,
        commit: Commit,
        fingerprint: Fingerprint,
    ) -> Result<SealedBatch, ClusterError> {
        let mut batch = SealedBatch::empty(self.committed.revision(), commit.revision, fingerprint);
        let mut stored_fingerprint = None;

        for Write { key, value } in commit.writes {
            if key == FINGERPRINT {
                stored_fingerprint =
                    value.map(|value| self.reader.decode::<Fingerprint>(&key, &value)).transpose()?;
            } else {
                self.add_write(&mut batch, &key, value.as_deref())?;
            }
        }

        let is_complete = stored_fingerprint.is_some_and(|(version, fingerprint)| {
            version == commit.revision && fingerprint == batch.fingerprint
        });
        if !is_complete {
            return Err(ClusterError::Rejected(format!("revision {} lacks records", commit.revision)));
        }

        // A node that is connected here may have counted as disconnected on the other daemon. Such a node
        // must keep its stale version of a written record.
        for write in &batch.writes {
            if self.stale_records.iter().any(|(_, key)| *key == write.key) {
                batch.per_node_keys.push(write.key.clone());
            }
        }
        Ok(batch)
    }

    /// Adds one write to `batch`, and updates the batch's fingerprint. A `value` of `None` is a deletion.
    fn add_write(
        &self,
        batch: &mut SealedBatch,
        store_key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), ClusterError> {
        let replicated_key = keys::decode(store_key);
        let old_version = match &replicated_key {
            Some(key) => self.committed.version(key),
            None => self.registers.versions.get(store_key).copied(),
        };

        let new_version = if let Some(key) = replicated_key {
            self.add_replicated_write(batch, store_key, key, value)?
        } else {
            let write = self.decode_internal_write(batch, store_key, value)?;
            let version = write.version;
            batch.internal_writes.push(write);
            version
        };

        batch.fingerprint.update(self.reader.sealer, store_key, old_version, new_version);
        Ok(())
    }

    /// Adds the write of a replicated record to `batch`. Returns the record's new version, or `None` for a
    /// deletion.
    fn add_replicated_write(
        &self,
        batch: &mut SealedBatch,
        store_key: &[u8],
        key: RecordKey,
        value: Option<&[u8]>,
    ) -> Result<Option<Revision>, ClusterError> {
        let Some(value) = value else {
            batch.writes.push(Written { key, version: batch.revision, record: None });
            return Ok(None);
        };

        let (version, _, record) = self.reader.replicated_record(store_key, value)?;
        batch.writes.push(Written { key, version, record: Some(record) });
        Ok(Some(version))
    }

    /// Decodes the write of a stale record, the meta record or a register. The effect of a stale record on
    /// its node is added to `batch`.
    fn decode_internal_write(
        &self,
        batch: &mut SealedBatch,
        store_key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<InternalWrite, ClusterError> {
        let mut write = InternalWrite { key: store_key.to_owned(), version: None, content: None };

        if let Some((node, key)) = keys::decode_stale(store_key) {
            write.version = self.add_stale_change(batch, store_key, node, key, value)?;
        } else if store_key == META {
            // This daemon may not have the root key that seals the record. Reading the version from the
            // unencrypted header is safe, because the fingerprint authenticates it.
            write.version = value.and_then(|value| split_header(value).ok()).map(|(_, version, _)| version);
        } else if let Some(value) = value {
            let opened = self.reader.unseal(store_key, value)?;
            write.version = Some(opened.version);
            write.content = Some((opened.format, opened.plain));
        }
        Ok(write)
    }

    /// Adds to `batch` that the record `key` becomes stale on `node`, or stops being stale if `value` is
    /// `None`. Returns the version of the stale record.
    fn add_stale_change(
        &self,
        batch: &mut SealedBatch,
        store_key: &[u8],
        node: NodeId,
        key: RecordKey,
        value: Option<&[u8]>,
    ) -> Result<Option<Revision>, ClusterError> {
        let decoded = value.map(|value| self.reader.stale_record(store_key, value)).transpose()?;
        let (version, stale_record) =
            decoded.map(|(version, _, _, stale_record)| (version, stale_record)).unzip();

        batch.stale_changes.push((node, key.clone(), stale_record));
        batch.per_node_keys.push(key);
        Ok(version)
    }
}
