//! The changes of users and policy that nodes missed, under the profile `cloudhsm`.
//!
//! There, a node that was disconnected doesn't get such a change later by itself. So the commit of the change also
//! stores the version that the node still has: a *stale record*. The state of a node is the committed state with its
//! stale records, also after restarts. A stale record ends when a later change of the record reaches the node, or with
//! `strongroom user replicate`.

use std::collections::BTreeMap;

use strongroom_model::NodeId;
use strongroom_node::state::{Record, RecordKey, Revision};

/// The older version of a record that a node has; `None` if it doesn't have the record.
pub(crate) type StaleRecord = Option<(Revision, Record)>;

/// The stale records of all nodes.
#[derive(Debug, Default)]
pub(crate) struct StaleRecords(BTreeMap<NodeId, BTreeMap<RecordKey, StaleRecord>>);

impl StaleRecords {
    /// Sets a node's version of a record; `None` if it has the committed one.
    pub(crate) fn set(&mut self, node: NodeId, key: RecordKey, stale_record: Option<StaleRecord>) {
        match stale_record {
            Some(stale_record) => {
                self.0.entry(node).or_default().insert(key, stale_record);
            }
            None => {
                if let Some(stale_records) = self.0.get_mut(&node) {
                    stale_records.remove(&key);
                    if stale_records.is_empty() {
                        self.0.remove(&node);
                    }
                }
            }
        }
    }

    /// Returns the nodes that have stale records.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.0.keys().copied()
    }

    /// Returns a node's stale version of a record; `None` if it has the committed one.
    pub(crate) fn get(&self, node: NodeId, key: &RecordKey) -> Option<&StaleRecord> {
        self.0.get(&node)?.get(key)
    }

    /// Returns a node's stale records.
    pub(crate) fn of(&self, node: NodeId) -> impl Iterator<Item = (&RecordKey, &StaleRecord)> {
        self.0.get(&node).into_iter().flatten()
    }

    /// Returns the node and the key of each stale record.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &RecordKey)> {
        self.0.iter().flat_map(|(node, stale_records)| stale_records.keys().map(|key| (*node, key)))
    }
}

/// Returns whether a record can become stale: only those of users, policy and accepted clients.
pub(crate) const fn may_be_stale(key: &RecordKey) -> bool {
    matches!(key, RecordKey::Policy | RecordKey::ClientTrust | RecordKey::User(..))
}
