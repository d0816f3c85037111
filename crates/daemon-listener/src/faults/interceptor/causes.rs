//! Remembers the past events that the web console needs to explain calls: which keys were deleted, which
//! clients have lost their node, and which faults have fired. Also counts the fired faults for the metrics.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_faults::{FAULT_KINDS, Fault};
use strongroom_model::{Handle, NodeId, ObjectLocation, UserName};
use strongroom_monitor::{Mark, MarkKind, Moment};
use strongroom_text::abbreviate;
use strongroom_wire::InstanceId;

use super::{ClusterInterceptor, MAX_MAP_ENTRIES};

/// The maximum number of deleted token objects that the history keeps.
const MAX_DELETED_OBJECTS: usize = 1000;
/// How soon after losing a node a client must reach another node for the switch to count as a failover. A
/// client that takes longer is assumed to have been idle when it lost the node.
const FAILOVER_WINDOW: Duration = Duration::from_secs(30);

/// The past events of a cluster that can explain the results of later calls.
#[derive(Debug, Default)]
pub(super) struct Causes {
    /// The most recently deleted token objects, newest first.
    deleted_objects: Mutex<VecDeque<DeletedObject>>,
    /// The node that a client has lost, and the time of the loss. The entry is removed when any node serves
    /// the client again, or when it's older than [`FAILOVER_WINDOW`].
    lost_nodes: Mutex<HashMap<InstanceId, (NodeId, Moment)>>,
    /// Whether `lost_nodes` may have entries. While the flag is false, requests skip the map's lock.
    has_lost_nodes: AtomicBool,
    /// How many times each kind of fault has fired.
    fault_counts: Mutex<BTreeMap<&'static str, u64>>,
}

/// A token object that a client has deleted.
#[derive(Clone, Debug)]
pub(crate) struct DeletedObject {
    handle: Handle,
    /// The object's label, or its ID if it had no label.
    pub(crate) name: String,
    /// The user who deleted the object, if one was logged in.
    pub(crate) user: Option<UserName>,
}

impl ClusterInterceptor {
    /// Records the deletion of a token object, so that the console can explain later uses of its handle.
    pub(crate) fn record_deletion(&self, handle: Handle, name: String, user: Option<UserName>) {
        // Session objects aren't recorded, because applications delete thousands of them.
        if handle.location() == ObjectLocation::Cluster {
            let mut deleted_objects = self.causes.deleted_objects.lock();
            deleted_objects.truncate(MAX_DELETED_OBJECTS - 1);
            deleted_objects.push_front(DeletedObject { handle, name, user });
        }
    }

    /// Returns the record of the token object that had `handle`, if the object was deleted recently.
    pub(crate) fn deleted_object(&self, handle: Handle) -> Option<DeletedObject> {
        self.causes.deleted_objects.lock().iter().find(|object| object.handle == handle).cloned()
    }

    /// Records that a client has lost its connection to `node`, or that `node` has rejected the client's
    /// request because the node is disconnected from the cluster.
    ///
    /// Does nothing if [`MAX_MAP_ENTRIES`] losses are already recorded, so that clients can't use up the
    /// daemon's memory. The only consequence is that the console may not show this client's failover.
    pub(crate) fn record_lost_node(&self, client: InstanceId, node: NodeId) {
        let mut lost_nodes = self.causes.lost_nodes.lock();
        if lost_nodes.len() < MAX_MAP_ENTRIES {
            lost_nodes.insert(client, (node, Moment::now()));
            self.causes.has_lost_nodes.store(true, Ordering::Relaxed);
        }
    }

    /// Records that `node` has served a client. If the client has just lost another node, adds a mark (an
    /// event that the console shows) for the failover to the timeline.
    pub(crate) fn record_served(&self, client: InstanceId, node: NodeId) {
        if !self.causes.has_lost_nodes.load(Ordering::Relaxed) {
            return;
        }

        // The time of the loss needs no check here, because `evict_lost_nodes` removes the old entries.
        let Some((lost_node, _lost_at)) = self.causes.lost_nodes.lock().remove(&client) else { return };
        if lost_node != node {
            let text = format!("A client lost node {} and failed over to another node", lost_node.0);
            let mark = Mark { node: Some(lost_node), ..Mark::new(MarkKind::Failover, text) };
            // `mark_or_merge` merges identical marks, so clients that fail over together share one mark.
            self.timeline.mark_or_merge(mark, Moment::now());
        }
    }

    /// Enforces `FAILOVER_WINDOW` by evicting the records of older losses. The daemon calls this once per
    /// second.
    pub fn evict_lost_nodes(&self, now: Moment) {
        let mut lost_nodes = self.causes.lost_nodes.lock();
        lost_nodes.retain(|_, (_, lost_at)| now.since(*lost_at) < FAILOVER_WINDOW);
        self.causes.has_lost_nodes.store(!lost_nodes.is_empty(), Ordering::Relaxed);
    }

    /// Counts a fired fault for the metrics, without adding a mark to the timeline. `kind` is one of
    /// [`FAULT_KINDS`].
    pub fn count_fault(&self, kind: &'static str) {
        *self.causes.fault_counts.lock().entry(kind).or_default() += 1;
    }

    /// Counts a fired fault of the plan with [`Self::count_fault`], and also adds a mark for it to the
    /// timeline. If the same fault has fired recently, the two marks are merged.
    pub fn record_fired(&self, fault: &Fault) {
        self.count_fault(fault.kind());
        let mark = Mark::new(MarkKind::Fault, format!("The fault in line {} of the plan fired", fault.line));
        self.timeline.mark_or_merge(mark.because(abbreviate(&fault.text)), Moment::now());
    }

    /// Returns the totals of [`Self::count_fault`]: how many times each of the [`FAULT_KINDS`] has fired,
    /// with 0 for kinds that haven't fired.
    pub fn fired_fault_counts(&self) -> BTreeMap<&'static str, u64> {
        let counts = self.causes.fault_counts.lock();
        FAULT_KINDS.iter().map(|kind| (*kind, counts.get(kind).copied().unwrap_or(0))).collect()
    }
}
