//! Decrypts another daemon's commit into a batch that can be applied like one of this daemon's own.
//!
//! Each commit contains the [`Fingerprint`] of all records after it. Recomputing that fingerprint shows that
//! no write is missing. [`crate::records`] describes the kinds of records.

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

/// Decodes a commit. The fields must hold the state directly before that commit.
pub(super) struct CommitDecoder<'a> {
    pub(super) reader: RecordReader<'a>,
    pub(super) committed: &'a Replica,
    pub(super) stale_records: &'a StaleRecords,
    pub(super) registers: &'a Registers,
}

impl CommitDecoder<'_> {
    /// Decrypts `commit`. Fails unless applying its writes to the current `fingerprint` yields the
    /// fingerprint in the commit.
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
            return Err(ClusterError::Rejected(format!("revision {} is missing records", commit.revision)));
        }

        // The committing daemon may have considered a local node disconnected, and recorded that the node
        // keeps an outdated version of a written record. That node must not receive the write, so mark the
        // record to be looked up for each node separately.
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

        let stored = self.reader.replicated_record(store_key, value)?;
        batch.writes.push(Written { key, version: stored.version, record: Some(stored.record) });
        Ok(Some(stored.version))
    }

    /// Decodes the write of an internal record: a stale record, the meta record or a register. For a stale
    /// record, this also adds the change to `batch.stale_changes`.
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
            // Read only the version from the unencrypted header, because this daemon may not have the root
            // key that encrypts the record. This is safe, because the fingerprint authenticates the version.
            write.version = value.and_then(|value| split_header(value).ok()).map(|(_, version, _)| version);
        } else if let Some(value) = value {
            let opened = self.reader.unseal(store_key, value)?;
            write.version = Some(opened.version);
            write.content = Some((opened.format, opened.plain));
        }
        Ok(write)
    }

    /// Records in `batch` that the record `key` becomes stale on `node`, or stops being stale if `value` is
    /// `None`. Returns the version of the stale record.
    fn add_stale_change(
        &self,
        batch: &mut SealedBatch,
        store_key: &[u8],
        node: NodeId,
        key: RecordKey,
        value: Option<&[u8]>,
    ) -> Result<Option<Revision>, ClusterError> {
        let stored = value.map(|value| self.reader.stale_record(store_key, value)).transpose()?;
        let (version, stale_record) = stored.map(|stored| (stored.version, stored.stale_record)).unzip();

        batch.stale_changes.push((node, key.clone(), stale_record));
        batch.per_node_keys.push(key);
        Ok(version)
    }
}
