//! Tracks the changes to users and policy that nodes have missed.
//!
//! With the `cloudhsm` profile, a node that was disconnected doesn't catch up on such a change by itself, as
//! in AWS CloudHSM. So the commit of the change also stores the version that the node still has, as a *stale
//! record*. A node's state is the committed state overlaid with its stale records, even after a restart. A
//! stale record is deleted when a later change to the same record reaches the node, or by `strongroom user
//! replicate`.

use std::collections::BTreeMap;

use strongroom_model::NodeId;
use strongroom_node::state::{Record, RecordKey, Revision};

/// A node's outdated version of a record, with its revision. `None` means that the node doesn't have the
/// record.
pub(crate) type StaleRecord = Option<(Revision, Record)>;

/// The stale records of all nodes.
#[derive(Debug, Default)]
pub(crate) struct StaleRecords(BTreeMap<NodeId, BTreeMap<RecordKey, StaleRecord>>);

impl StaleRecords {
    /// Sets a node's stale version of the record `key`. `None` removes it, so that the node has the committed
    /// version. `Some(None)` means that the node has missed the record's creation.
    pub(crate) fn set(&mut self, node: NodeId, key: RecordKey, stale_record: Option<StaleRecord>) {
        if let Some(stale_record) = stale_record {
            self.0.entry(node).or_default().insert(key, stale_record);
            return;
        }

        let Some(records) = self.0.get_mut(&node) else { return };
        records.remove(&key);
        if records.is_empty() {
            self.0.remove(&node);
        }
    }

    /// Returns the nodes that have stale records.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.0.keys().copied()
    }

    /// Returns a node's stale version of the record `key`, or `None` if the node has the committed version.
    pub(crate) fn get(&self, node: NodeId, key: &RecordKey) -> Option<&StaleRecord> {
        self.0.get(&node)?.get(key)
    }

    /// Returns all stale records of one node.
    pub(crate) fn for_node(&self, node: NodeId) -> impl Iterator<Item = (&RecordKey, &StaleRecord)> {
        self.0.get(&node).into_iter().flatten()
    }

    /// Returns the node and the key of each stale record.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &RecordKey)> {
        self.0.iter().flat_map(|(node, stale_records)| stale_records.keys().map(|key| (*node, key)))
    }
}

/// Returns whether the record `key` can become stale. Only users, the policy and the rules for client
/// certificates can.
pub(crate) const fn may_be_stale(key: &RecordKey) -> bool {
    matches!(key, RecordKey::Policy | RecordKey::ClientTrust | RecordKey::User(..))
}
