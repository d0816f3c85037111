//! A batch: changes that are written to the store together. Each is checked against the state after those before it.

use std::collections::HashMap;

use strongroom_formats::NEWEST;
use strongroom_model::{Blob, NodeId};
use strongroom_node::state::{Expect, Pending, RecordKey, Replica, Revision, Write as NodeWrite, Written};
use strongroom_store::Write;

use crate::commit::draft::{Draft, DraftWrite};
use crate::records::codec::Persistent;
use crate::records::keys;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::{StaleRecord, StaleRecords, may_be_stale};

/// The state that a batch starts from.
#[derive(Clone, Copy)]
pub(crate) struct BatchBase<'a> {
    pub(crate) sealer: &'a RecordSealer,
    pub(crate) master: &'a Replica,
    /// The versions of the records that only the cluster uses.
    pub(crate) notes: &'a HashMap<Vec<u8>, Revision>,
    pub(crate) stale_records: &'a StaleRecords,
    /// The disconnected nodes, under `cloudhsm`. They don't get changes of users and policy later by
    /// themselves.
    pub(crate) disconnected: &'a [NodeId],
}

/// Changes that are committed together.
pub(crate) struct Batch<'a> {
    batch_base: BatchBase<'a>,
    base: Revision,
    /// The versions of the records that these changes wrote; `None` for deleted ones.
    versions: HashMap<Vec<u8>, Option<Revision>>,
    /// The users and objects that these changes wrote.
    pending: Pending,
    fingerprint: Fingerprint,
    changes: Vec<Vec<Write>>,
    writes: Vec<Written>,
    stale_changes: Vec<(NodeId, RecordKey, Option<StaleRecord>)>,
    replicated: Vec<RecordKey>,
    registers: Vec<(Vec<u8>, Blob)>,
}

/// The write of a record that only the cluster uses.
pub(crate) struct Note {
    pub(crate) key: Vec<u8>,
    /// The new version; `None` deletes the record.
    pub(crate) version: Option<Revision>,
    /// The new content with its format; `None` for a deleted record, and for a stale one.
    pub(crate) content: Option<(u8, Blob)>,
}

/// A batch with encrypted records, and the state after its commit.
pub(crate) struct Sealed {
    pub(crate) base: Revision,
    pub(crate) to: Revision,
    pub(crate) changes: Vec<Vec<Write>>,
    /// The writes for the nodes' replicas, in their order.
    pub(crate) writes: Vec<Written>,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) notes: Vec<Note>,
    /// The records that become stale on a node; `None` for those that are no longer stale.
    pub(crate) stale_changes: Vec<(NodeId, RecordKey, Option<StaleRecord>)>,
    /// The records that nodes get although the batch doesn't write them.
    pub(crate) replicated: Vec<RecordKey>,
}

impl Sealed {
    /// Returns a batch without writes.
    pub(crate) fn empty(base: Revision, to: Revision, fingerprint: Fingerprint) -> Self {
        Self {
            base,
            to,
            changes: Vec::new(),
            writes: Vec::new(),
            fingerprint,
            notes: Vec::new(),
            stale_changes: Vec::new(),
            replicated: Vec::new(),
        }
    }
}

impl<'a> Batch<'a> {
    pub(crate) fn new(batch_base: BatchBase<'a>, fingerprint: Fingerprint) -> Self {
        Self {
            batch_base,
            base: batch_base.master.revision(),
            versions: HashMap::new(),
            pending: Pending::default(),
            fingerprint,
            changes: Vec::new(),
            writes: Vec::new(),
            stale_changes: Vec::new(),
            replicated: Vec::new(),
            registers: Vec::new(),
        }
    }

    /// Adds a change and returns its revision. Returns `None` if a record that it depends on has changed, or a
    /// constraint doesn't hold.
    pub(crate) fn add(&mut self, draft: &Draft) -> Option<Revision> {
        if !self.permits(draft) {
            return None;
        }
        let revision = self.base + self.changes.len() as u64 + 1;
        self.changes.push(Vec::with_capacity(draft.writes.len() + 1));
        for DraftWrite { key, plain, node } in &draft.writes {
            let Some(NodeWrite { key: node_key, record, .. }) = node else {
                self.write(revision, key.clone(), plain.as_ref(), None);
                self.registers.extend(plain.clone().map(|plain| (key.clone(), plain)));
                continue;
            };
            self.pending.note(node_key, record.as_ref());
            self.note_stale_records(revision, node_key);
            self.write(revision, key.clone(), plain.as_ref(), Some(node_key));
            self.writes.push(Written { key: node_key.clone(), version: revision, record: record.clone() });
        }
        for (node, key) in &draft.ended {
            if self.end_staleness(revision, *node, key) {
                self.replicated.push(key.clone());
            }
        }
        Some(revision)
    }

    /// Returns whether the records that a change depends on are unchanged after the changes before it, and whether its
    /// constraints hold.
    fn permits(&self, draft: &Draft) -> bool {
        for (bytes, expected) in &draft.expected {
            if self.version(bytes, None) != *expected {
                return false;
            }
        }
        for write in &draft.writes {
            if let Some(node) = &write.node
                && !self.meets(node.expect, &write.key, &node.key)
            {
                return false;
            }
        }
        for (bytes, key, expect) in &draft.checks {
            if !self.meets(*expect, bytes, key) {
                return false;
            }
        }
        draft.constraints.is_empty() || self.keeps_constraints(draft)
    }

    /// Returns whether a record has the expected version after the changes so far.
    fn meets(&self, expect: Expect, bytes: &[u8], key: &RecordKey) -> bool {
        expect == Expect::Anything || expect.is_met(self.version(bytes, Some(key)))
    }

    /// Returns whether the constraints of a change hold after it.
    fn keeps_constraints(&self, draft: &Draft) -> bool {
        let mut own = Pending::default();
        for write in draft.writes.iter().filter_map(|write| write.node.as_ref()) {
            own.note(&write.key, write.record.as_ref());
        }
        let master = self.batch_base.master;
        draft.constraints.iter().all(|constraint| constraint.holds(master, &self.pending, &own))
    }

    /// Adds the deletion of expired records to the last change. Skips records that the batch writes.
    pub(crate) fn sweep(&mut self, expired: impl Iterator<Item = RecordKey>) {
        let revision = self.revision();
        if self.changes.is_empty() {
            return;
        }
        for key in expired {
            let bytes = keys::encode(&key);
            if !self.versions.contains_key(&bytes) {
                self.write(revision, bytes, None, Some(&key));
                self.writes.push(Written { key, version: revision, record: None });
            }
        }
    }

    /// Completes the batch; returns `None` if it's empty.
    pub(crate) fn seal(mut self) -> Option<Sealed> {
        let to = self.revision();
        let last = self.changes.last_mut()?;
        let value = self.batch_base.sealer.seal(keys::STATE, to, &self.fingerprint.encode());
        last.push(Write { key: keys::STATE.to_owned(), value: Some(value) });
        let mut registers: HashMap<_, _> = self.registers.into_iter().collect();
        let notes = self.versions.into_iter().filter(|(key, _)| keys::decode(key).is_none());
        let notes = notes
            .map(|(key, version)| {
                let plain = registers.remove(&key).filter(|_| version.is_some());
                Note { key, version, content: plain.map(|plain| (NEWEST, plain)) }
            })
            .collect();
        Some(Sealed {
            base: self.base,
            to,
            changes: self.changes,
            writes: self.writes,
            fingerprint: self.fingerprint,
            notes,
            stale_changes: self.stale_changes,
            replicated: self.replicated,
        })
    }

    fn revision(&self) -> Revision {
        self.base + self.changes.len() as u64
    }

    /// Notes that this record becomes stale on disconnected nodes, with the version that they have. On nodes that get the
    /// change, it's no longer stale.
    fn note_stale_records(&mut self, revision: Revision, key: &RecordKey) {
        if !may_be_stale(key) {
            return;
        }
        let BatchBase { master, stale_records, disconnected, .. } = self.batch_base;
        for node in disconnected {
            if !self.is_stale(*node, key) {
                let stale_record = master.get(key);
                let plain = stale_record.encode();
                self.write(revision, keys::encode_stale(*node, key), Some(&plain), None);
                self.stale_changes.push((*node, key.clone(), Some(stale_record)));
            }
        }
        for node in stale_records.nodes().filter(|node| !disconnected.contains(node)) {
            self.end_staleness(revision, node, key);
        }
    }

    /// Gives a node the committed version of a record. Returns whether its version was stale.
    fn end_staleness(&mut self, revision: Revision, node: NodeId, key: &RecordKey) -> bool {
        let is_stale = self.is_stale(node, key);
        if is_stale {
            self.write(revision, keys::encode_stale(node, key), None, None);
            self.stale_changes.push((node, key.clone(), None));
        }
        is_stale
    }

    /// Returns whether a node's version of a record is stale, after the changes so far.
    fn is_stale(&self, node: NodeId, key: &RecordKey) -> bool {
        self.version(&keys::encode_stale(node, key), None).is_some()
    }

    fn write(&mut self, revision: Revision, bytes: Vec<u8>, plain: Option<&Blob>, key: Option<&RecordKey>) {
        let sealer = self.batch_base.sealer;
        if let Some(old) = self.version(&bytes, key) {
            self.fingerprint.remove(sealer.mark(&bytes, old));
        }
        let value = plain.map(|plain| sealer.seal(&bytes, revision, plain));
        if value.is_some() {
            self.fingerprint.add(sealer.mark(&bytes, revision));
        }
        self.versions.insert(bytes.clone(), value.is_some().then_some(revision));
        let change = self.changes.last_mut().expect("`add` has opened a change");
        change.push(Write { key: bytes, value });
    }

    /// Returns the version of a record after the changes so far.
    fn version(&self, bytes: &[u8], key: Option<&RecordKey>) -> Option<Revision> {
        match (self.versions.get(bytes), key) {
            (Some(version), _) => *version,
            (None, Some(key)) => self.batch_base.master.version(key),
            (None, None) => self.batch_base.notes.get(bytes).copied(),
        }
    }
}
