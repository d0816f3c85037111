//! Builds a batch of changes that are written to the store together. Each change is checked against the state
//! that results from the changes before it.
//!
//! A change writes *replicated records*, of which every node has a copy, or *internal records*, which only
//! the cluster uses. Internal records include the *registers* (counters and lists of nodes), and the *stale
//! records*, which hold the outdated version of a record that one node still has. Each batch also rewrites
//! the [`Fingerprint`] of all records. A record's *version* is the revision that last wrote it.

use std::collections::HashMap;

use strongroom_formats::NEWEST;
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::{Expect, Pending, RecordKey, Replica, Revision, Write as NodeWrite, Written};
use strongroom_store::Write;

use super::draft::{Draft, DraftWrite};
use crate::records::codec::Persistent;
use crate::records::keys;
use crate::records::registers::InternalWrite;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::{StaleRecord, StaleRecords, may_be_stale};

/// The committed state on which a batch builds.
#[derive(Clone, Copy)]
pub(crate) struct BatchBase<'a> {
    pub(crate) sealer: &'a RecordSealer,
    pub(crate) committed: &'a Replica,
    /// The version of each internal record, by its key in the store.
    pub(crate) internal_versions: &'a HashMap<Vec<u8>, Revision>,
    pub(crate) stale_records: &'a StaleRecords,
    /// The nodes that permanently miss the batch's changes to users and policy, and so get stale records.
    /// These are the disconnected nodes if the cluster has the `cloudhsm` profile, and none otherwise.
    pub(crate) disconnected: &'a [NodeId],
}

/// A batch to which changes can still be added. [`SealedBatch`] documents the fields of the same names.
pub(crate) struct Batch<'a> {
    base: BatchBase<'a>,
    /// The new version of each record that the batch writes, or `None` if the batch deletes the record.
    versions: HashMap<Vec<u8>, Option<Revision>>,
    /// The users and objects that the batch writes, for checking the constraints of later changes.
    pending: Pending,
    fingerprint: Fingerprint,
    changes: Vec<Vec<Write>>,
    writes: Vec<Written>,
    stale_changes: Vec<(NodeId, RecordKey, Option<StaleRecord>)>,
    per_node_keys: Vec<RecordKey>,
    /// The key and the new, unencrypted value of each register that the batch writes.
    register_values: Vec<(Vec<u8>, Blob)>,
}

/// A complete batch: the encrypted records for the store, and the batch's effect on the state in memory.
pub(crate) struct SealedBatch {
    /// The revision before the batch.
    pub(crate) base: Revision,
    /// The revision after the batch.
    pub(crate) revision: Revision,
    /// The encrypted writes of each change, for the store.
    pub(crate) changes: Vec<Vec<Write>>,
    /// The writes for the nodes' replicas, in order.
    pub(crate) writes: Vec<Written>,
    /// The fingerprint of all records after the batch.
    pub(crate) fingerprint: Fingerprint,
    pub(crate) internal_writes: Vec<InternalWrite>,
    /// The records that become stale on a node. `None` means that the record is no longer stale on that node.
    pub(crate) stale_changes: Vec<(NodeId, RecordKey, Option<StaleRecord>)>,
    /// The keys of the records that not all nodes may receive in the same version, because some node has or
    /// had a stale version. If there are any, each node needs an update of its own.
    pub(crate) per_node_keys: Vec<RecordKey>,
}

impl SealedBatch {
    /// Returns a batch that advances from `base` to `revision`, and has no writes yet.
    pub(crate) fn empty(base: Revision, revision: Revision, fingerprint: Fingerprint) -> Self {
        Self {
            base,
            revision,
            changes: Vec::new(),
            writes: Vec::new(),
            fingerprint,
            internal_writes: Vec::new(),
            stale_changes: Vec::new(),
            per_node_keys: Vec::new(),
        }
    }
}

impl<'a> Batch<'a> {
    /// Creates an empty batch. `fingerprint` is the fingerprint of all records in `base`.
    pub(crate) fn new(base: BatchBase<'a>, fingerprint: Fingerprint) -> Self {
        Self {
            base,
            versions: HashMap::new(),
            pending: Pending::default(),
            fingerprint,
            changes: Vec::new(),
            writes: Vec::new(),
            stale_changes: Vec::new(),
            per_node_keys: Vec::new(),
            register_values: Vec::new(),
        }
    }

    /// Adds a change, and returns its revision. Returns `None` if the change conflicts, because a record that
    /// it depends on has changed or one of its constraints doesn't hold.
    pub(crate) fn add(&mut self, draft: &Draft) -> Option<Revision> {
        if !self.preconditions_hold(draft) {
            return None;
        }

        // Reserve space for one more write. The batch's last change also stores the fingerprint of all
        // records.
        self.changes.push(Vec::with_capacity(draft.writes.len() + 1));
        for write in &draft.writes {
            self.add_write(write);
        }

        for (node, key) in &draft.refreshed {
            if self.clear_stale_record(*node, key) {
                self.per_node_keys.push(key.clone());
            }
        }
        Some(self.revision())
    }

    /// Appends the deletion of `expired` records to the last change, except for records that the batch
    /// writes. Does nothing if the batch is empty.
    pub(crate) fn delete_expired(&mut self, expired: impl Iterator<Item = RecordKey>) {
        if self.changes.is_empty() {
            return;
        }

        for key in expired {
            let store_key = keys::encode(&key);
            if !self.versions.contains_key(&store_key) {
                self.write_record(store_key, None, Some(&key));
                self.writes.push(Written { key, version: self.revision(), record: None });
            }
        }
    }

    /// Completes the batch by appending the new fingerprint. Returns `None` if the batch is empty.
    pub(crate) fn seal(mut self) -> Option<SealedBatch> {
        let revision = self.revision();
        let last_change = self.changes.last_mut()?;
        last_change.push(self.base.sealer.seal_write(
            keys::FINGERPRINT,
            revision,
            &self.fingerprint.encode(),
        ));

        let mut register_values: HashMap<_, _> = self.register_values.into_iter().collect();
        let mut internal_writes = Vec::new();
        for (key, version) in self.versions {
            if keys::is_internal(&key) {
                let plain = if version.is_some() { register_values.remove(&key) } else { None };
                internal_writes.push(InternalWrite {
                    key,
                    version,
                    content: plain.map(|plain| (NEWEST, plain)),
                });
            }
        }

        Some(SealedBatch {
            base: self.base.committed.revision(),
            revision,
            changes: self.changes,
            writes: self.writes,
            fingerprint: self.fingerprint,
            internal_writes,
            stale_changes: self.stale_changes,
            per_node_keys: self.per_node_keys,
        })
    }

    /// Returns the revision of the last change that was added.
    fn revision(&self) -> Revision {
        self.base.committed.revision() + self.changes.len() as u64
    }

    /// Returns whether all expected versions and constraints of `draft` hold after the changes so far.
    fn preconditions_hold(&self, draft: &Draft) -> bool {
        for (store_key, expected) in &draft.expected_versions {
            if self.internal_version(store_key) != *expected {
                return false;
            }
        }

        for write in &draft.writes {
            if let Some(replicated) = &write.replicated
                && !self.has_expected_version(replicated.expect, &write.key, &replicated.key)
            {
                return false;
            }
        }

        for (store_key, key, expect) in &draft.checks {
            if !self.has_expected_version(*expect, store_key, key) {
                return false;
            }
        }

        draft.constraints.is_empty() || self.constraints_hold(draft)
    }

    /// Returns whether a replicated record has the expected version after the changes so far.
    fn has_expected_version(&self, expect: Expect, store_key: &[u8], key: &RecordKey) -> bool {
        expect == Expect::Anything || expect.is_met(self.version(store_key, Some(key)))
    }

    /// Returns whether the constraints of `draft` would hold after it has been applied.
    fn constraints_hold(&self, draft: &Draft) -> bool {
        let mut own_writes = Pending::default();
        for write in draft.writes.iter().filter_map(|write| write.replicated.as_ref()) {
            own_writes.note(&write.key, write.record.as_ref());
        }

        draft
            .constraints
            .iter()
            .all(|constraint| constraint.holds(self.base.committed, &self.pending, &own_writes))
    }

    /// Adds one write of a draft to the last change.
    fn add_write(&mut self, DraftWrite { key: store_key, plain, replicated }: &DraftWrite) {
        let Some(NodeWrite { key, record, .. }) = replicated else {
            return self.add_register_write(store_key, plain.as_ref());
        };

        self.pending.note(key, record.as_ref());
        self.update_stale_records(key);
        self.write_record(store_key.clone(), plain.as_ref(), Some(key));
        self.writes.push(Written { key: key.clone(), version: self.revision(), record: record.clone() });
    }

    /// Adds the write of a register to the last change, or its deletion if `plain` is `None`.
    fn add_register_write(&mut self, store_key: &[u8], plain: Option<&Blob>) {
        self.write_internal(store_key.to_owned(), plain);
        if let Some(plain) = plain {
            self.register_values.push((store_key.to_owned(), plain.clone()));
        }
    }

    /// Updates the stale records for a write of the record `key`. Each disconnected node keeps the version
    /// that it has. Every other node receives the write, which replaces any stale version on that node.
    fn update_stale_records(&mut self, key: &RecordKey) {
        if !may_be_stale(key) {
            return;
        }
        let BatchBase { committed, stale_records, disconnected, .. } = self.base;

        for &node in disconnected {
            if !self.is_stale(node, key) {
                let stale_record = committed.get(key);
                self.write_internal(keys::encode_stale(node, key), Some(&stale_record.encode()));
                self.stale_changes.push((node, key.clone(), Some(stale_record)));
            }
        }

        for node in stale_records.nodes().filter(|node| !disconnected.contains(node)) {
            self.clear_stale_record(node, key);
        }
    }

    /// Deletes a node's stale version of a record, so that the node receives the committed version. Returns
    /// whether the node had a stale version.
    fn clear_stale_record(&mut self, node: NodeId, key: &RecordKey) -> bool {
        if !self.is_stale(node, key) {
            return false;
        }

        self.write_internal(keys::encode_stale(node, key), None);
        self.stale_changes.push((node, key.clone(), None));
        true
    }

    /// Returns whether a node has a stale version of a record after the changes so far.
    fn is_stale(&self, node: NodeId, key: &RecordKey) -> bool {
        self.internal_version(&keys::encode_stale(node, key)).is_some()
    }

    fn write_internal(&mut self, store_key: Vec<u8>, plain: Option<&Blob>) {
        self.write_record(store_key, plain, None);
    }

    /// Encrypts a record into the last change, or deletes the record if `plain` is `None`, and updates the
    /// fingerprint. `key` is the decoded key of a replicated record, and `None` for an internal record.
    fn write_record(&mut self, store_key: Vec<u8>, plain: Option<&Blob>, key: Option<&RecordKey>) {
        let sealer = self.base.sealer;
        let revision = self.revision();
        let new_version = plain.map(|_| revision);

        let old_version = self.version(&store_key, key);
        self.fingerprint.update(sealer, &store_key, old_version, new_version);
        self.versions.insert(store_key.clone(), new_version);

        let value = plain.map(|plain| sealer.seal(&store_key, revision, plain));
        let change = self.changes.last_mut().expect("`add` has opened a change");
        change.push(Write { key: store_key, value });
    }

    fn internal_version(&self, store_key: &[u8]) -> Option<Revision> {
        self.version(store_key, None)
    }

    /// Returns a record's version after the changes so far, or `None` if the record doesn't exist. `key` is
    /// the decoded key of a replicated record, and `None` for an internal record.
    fn version(&self, store_key: &[u8], key: Option<&RecordKey>) -> Option<Revision> {
        if let Some(version) = self.versions.get(store_key) {
            return *version;
        }

        match key {
            Some(key) => self.base.committed.version(key),
            None => self.base.internal_versions.get(store_key).copied(),
        }
    }
}
