//! Reads a consistent snapshot of the store from etcd, and starts the watch for later commits.
//!
//! A load first reads the store's metadata, which [`Keys`](super::keys::Keys) describes. It then reads the
//! data records page by page, at the etcd revision of that first read.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_formats::v2::{LargeCommit, Part};

use super::EtcdStore;
use super::client::*;
use super::keys::{KeyKind, decode};
use super::state::{Position, StateWatcher};
use crate::{Snapshot, StoreError};

/// How many times loading is attempted while etcd returns stale responses, or compacts the revision that is
/// being read.
const MAX_ATTEMPTS: usize = 20;

/// The stored value of each data record, by its key in etcd.
type RawRecords = BTreeMap<Vec<u8>, Vec<u8>>;

impl EtcdStore {
    /// Loads all records at the latest revision, and restarts the watch from that revision.
    pub(super) fn load_all(&self) -> Result<Snapshot, StoreError> {
        for _ in 0..MAX_ATTEMPTS {
            let checkpoint_revision = self.state.lock().checkpoint_revision;
            let metadata = self.read_metadata()?;
            if !self.continues_history(&metadata, checkpoint_revision)? {
                continue;
            }
            let Some(raw_records) = self.read_records(&metadata)? else { continue };
            let revision = self.head_revision(&metadata)?;

            let mut records = Vec::with_capacity(raw_records.len());
            for (key, value) in raw_records {
                records.push((self.decrypt_key(&key)?, value));
            }
            records.sort_unstable();

            self.restart_watch(
                &metadata,
                Position { revision, etcd_revision: metadata.mod_revision(&self.keys.head) },
            );
            return Ok(Snapshot { revision, records });
        }
        Err(EtcdError::Compacted.into())
    }

    /// Reads the store's metadata in one transaction: the head, the large-commit record, this daemon's fence,
    /// the loss record, and all presences and checkpoints.
    pub(super) fn read_metadata(&self) -> Result<TxnResponse, StoreError> {
        let then = vec![
            Operation::Get(self.keys.head.clone()),
            Operation::Get(self.keys.large_commit.clone()),
            Operation::Get(self.keys.fence.clone()),
            Operation::Get(self.keys.loss.clone()),
            Operation::GetAll(self.keys.presence_prefix.clone()),
            Operation::GetAll(self.keys.checkpoint_prefix.clone()),
        ];
        self.transact(Transaction { then, ..Transaction::default() })
    }

    /// Reads the data records at the etcd revision of `metadata`. Returns `None` if etcd has compacted that
    /// revision.
    fn read_records(&self, metadata: &TxnResponse) -> Result<Option<RawRecords>, StoreError> {
        let Some(stored) = self.read_unless_compacted(&self.keys.record_prefix(), metadata.revision)? else {
            return Ok(None);
        };
        let mut records: RawRecords = stored.into_iter().map(|record| (record.key, record.value)).collect();

        // A commit that is too large for one transaction stages its writes in separate parts. If such a
        // commit is pending, its writes may not have reached their final keys, so apply the parts on top.
        let Some(large_commit) = metadata.record(&self.keys.large_commit) else { return Ok(Some(records)) };
        let prefix = decode::<LargeCommit>(&large_commit.value)?.parts;
        let Some(parts) = self.read_unless_compacted(&prefix, metadata.revision)? else { return Ok(None) };

        for part in parts {
            for write in decode::<Part>(&part.value)?.writes {
                match write.value {
                    Some(value) => records.insert(write.key, value),
                    None => records.remove(&write.key),
                };
            }
        }
        Ok(Some(records))
    }

    /// Like [`Self::read_all`], but returns `None` if etcd has compacted the revision `at`.
    pub(super) fn read_unless_compacted(
        &self,
        prefix: &[u8],
        at: EtcdRevision,
    ) -> Result<Option<Vec<EtcdRecord>>, StoreError> {
        match self.read_all(prefix, at) {
            Ok(records) => Ok(Some(records)),
            Err(EtcdError::Compacted) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads all records whose keys start with `prefix`, page by page, as they were at the revision `at`.
    pub(super) fn read_all(&self, prefix: &[u8], at: EtcdRevision) -> Result<Vec<EtcdRecord>, EtcdError> {
        let mut records: Vec<EtcdRecord> = Vec::new();
        loop {
            let page = self.client.page(prefix, records.last().map(|last| last.key.as_slice()), at)?;
            if page.is_empty() {
                return Ok(records);
            }
            records.extend(page);
        }
    }

    /// Records that the store was loaded at the position `head`, and watches for the changes after the etcd
    /// revision of `metadata`.
    fn restart_watch(&self, metadata: &TxnResponse, head: Position) {
        let generation = {
            let mut inner = self.state.lock();
            let now = self.client.now();
            self.state.update_peers(&mut inner, &metadata.records, now);
            inner.reset(head)
        };
        let watcher =
            StateWatcher { state: Arc::clone(&self.state), generation, client: Arc::clone(&self.client) };

        // Cancel the old watch before the new one starts.
        let mut watch = self.watch.lock();
        *watch = None;
        *watch = Some(self.client.watch(&self.keys.prefix, metadata.revision + 1, Arc::new(watcher)));
    }

    /// Returns the plain key of the data record that etcd stores under `etcd_key`.
    pub(super) fn decrypt_key(&self, etcd_key: &[u8]) -> Result<Vec<u8>, StoreError> {
        let encrypted = match self.keys.kind(etcd_key) {
            KeyKind::Record(encrypted) => encrypted,
            // This isn't a data record. An empty slice can't be decrypted, so it leads to the error below.
            _ => &[],
        };

        self.cipher.decrypt(encrypted).ok_or_else(|| StoreError::Damaged {
            file: "etcd".into(),
            what: "it has a record that this cluster didn't write".to_owned(),
            hint: "restore a snapshot of etcd".to_owned(),
        })
    }
}
