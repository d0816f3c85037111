//! Tracks the [`Condition`] of each node, and adds a mark (an annotated event) to the console's timeline for
//! each change.

use std::collections::BTreeMap;

use strongroom_cluster::SlowCommit;
use strongroom_daemon_control::{Fault, NodeState, NodeStatus};
use strongroom_model::NodeId;
use strongroom_monitor::{Mark, MarkKind, Moment};

use super::ClusterService;

/// The entries in [`NodeStatus::faults`] for a node that is stopped or disconnected.
pub(super) const STOPPED: &str = "is stopped";
pub(super) const DISCONNECTED: &str = "is disconnected from its cluster";

/// The mark of a slow commit names the highest of these thresholds that the commit has reached, instead of
/// the exact duration. Equal texts let the timeline merge the many marks that a slow disk causes.
const SLOW_COMMIT_THRESHOLDS_SECONDS: [f64; 7] = [0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0];

/// The health of a node, with the time and the cause of its last change.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    /// Unlike the state in [`NodeStatus`], this state is `Disconnected` while the machine can't reach etcd.
    pub(crate) state: NodeState,
    /// Whether the node is disconnected because of etcd, in which case no command can reconnect it.
    pub(crate) has_lost_etcd: bool,
    /// The node's faults other than its `state`, each as a phrase that completes a sentence like "Node 1 …".
    pub(crate) faults: Vec<String>,
    /// Whether the daemon can count the node's calls and errors: the node is on this machine, and responds.
    pub(crate) is_counted: bool,
    /// When the condition started, or `None` if it hasn't changed since the cluster started.
    pub(crate) since: Option<Moment>,
    /// A sentence that names the condition's cause.
    pub(crate) cause: Option<String>,
}

impl Condition {
    /// Compares two conditions, ignoring their times and causes.
    fn has_same_health(&self, other: &Self) -> bool {
        self.state == other.state && self.has_lost_etcd == other.has_lost_etcd && self.faults == other.faults
    }
}

impl ClusterService {
    /// Updates and returns the condition of each node, including the nodes on other machines.
    pub(crate) fn refresh_conditions(&self) -> BTreeMap<NodeId, Condition> {
        // Skip the update while another thread is injecting a fault. That thread updates the conditions
        // itself, and can record the cause of the change.
        if let Some(_injecting) = self.injecting.try_lock() {
            self.update_conditions(None);
        }
        self.conditions.lock().clone()
    }

    /// Adds marks to the timeline for the changes of nodes and the slow commits that aren't marked yet.
    pub(crate) fn update_timeline(&self) {
        self.refresh_conditions();
        self.interceptor.evict_lost_nodes(Moment::now());

        for commit in self.cluster.take_slow_commits() {
            self.mark_slow_commit(&commit);
        }
    }

    fn mark_slow_commit(&self, commit: &SlowCommit) {
        let seconds = (commit.for_store + commit.for_nodes).as_secs_f64();
        let threshold = SLOW_COMMIT_THRESHOLDS_SECONDS.into_iter().rfind(|threshold| *threshold <= seconds);
        let text = format!("A commit waited for more than {} s", threshold.unwrap_or(0.0));

        let cause = if !self.cluster.is_shared() {
            "The disk was slow, or many commits were queued"
        } else if commit.for_nodes > commit.for_store {
            "Another machine didn't confirm the commit in time"
        } else {
            "etcd was slow"
        };

        let mark = Mark::new(MarkKind::Commit, text).because(cause);
        self.interceptor.timeline.mark_or_merge(mark, Moment::from_instant(commit.begun));
    }

    /// Compares the nodes with their recorded conditions, and marks each change in the timeline. `cause`
    /// names the command or the plan that has just changed the nodes.
    pub(super) fn update_conditions(&self, cause: Option<&str>) {
        let mut conditions = self.conditions.lock();
        let now = Moment::now();
        let is_first_update = conditions.is_empty();
        let mut previous = std::mem::take(&mut *conditions);

        let statuses = self.node_statuses();
        let reaches_etcd = !statuses.iter().any(|status| self.has_lost_etcd(status));
        for status in statuses {
            let node = status.node;
            let current = self.condition_of(status, cause, reaches_etcd);
            let condition = match previous.remove(&node) {
                Some(old) if old.has_same_health(&current) => old,
                Some(old) => {
                    for (kind, change) in describe_changes(&old, &current) {
                        self.mark_node(node, kind, &change, current.cause.clone(), now);
                    }
                    Condition { since: Some(now), ..current }
                }
                None if is_first_update => current,
                None => {
                    self.mark_node(node, MarkKind::Start, "was added", None, now);
                    Condition { since: Some(now), ..current }
                }
            };
            conditions.insert(node, condition);
        }

        for node in previous.into_keys() {
            self.mark_node(node, MarkKind::Stop, "was removed", None, now);
        }
        self.interceptor.timeline.record_availability(conditions.values().any(|node| node.is_counted), now);
    }

    fn mark_node(&self, node: NodeId, kind: MarkKind, change: &str, cause: Option<String>, now: Moment) {
        let mark = Mark { kind, text: format!("Node {} {change}", node.0), cause, node: Some(node) };
        self.interceptor.timeline.mark(mark, now);
    }

    /// Derives a node's condition from its status. `reaches_etcd` is false while this machine is cut off from
    /// etcd, in which case the status of a node on another machine may be outdated.
    fn condition_of(&self, status: NodeStatus, cause: Option<&str>, reaches_etcd: bool) -> Condition {
        let has_lost_etcd = self.has_lost_etcd(&status);
        let is_counted =
            status.machine.is_none() && status.state != NodeState::Stopped && !self.hangs(status.node);
        let NodeStatus { mut state, mut faults, machine, .. } = status;
        faults.retain(|fault| fault != STOPPED && fault != DISCONNECTED);

        let cause = match machine {
            Some(machine) if state != NodeState::Running => {
                Some(format!("The machine {machine} has stopped the node, or can't reach etcd"))
            }
            Some(_) if reaches_etcd => None,
            Some(machine) => {
                faults.push("may be down".to_owned());
                Some(format!(
                    "This machine receives no updates from etcd, so it doesn't know the state of the machine \
                     {machine}"
                ))
            }
            None if has_lost_etcd => {
                state = NodeState::Disconnected;
                let cause = match self.cluster.stopped() {
                    Some(_) => "The daemon has stopped serving the cluster",
                    None => "This machine can't reach etcd",
                };
                Some(cause.to_owned())
            }
            None => cause.map(str::to_owned),
        };

        Condition { state, has_lost_etcd, faults, is_counted, since: None, cause }
    }

    fn hangs(&self, node: NodeId) -> bool {
        let injected =
            self.node_entries.lock().get(&node).and_then(|entry| entry.interceptor.faults.current());
        injected.is_some_and(|injected| injected.hangs)
    }

    /// Returns whether a node of this machine is disconnected because etcd is unreachable or unusable.
    fn has_lost_etcd(&self, status: &NodeStatus) -> bool {
        if self.cluster.stopped().is_some() {
            return status.machine.is_none();
        }

        status.state == NodeState::Running
            && self.cluster.is_shared()
            && self.cluster.nodes().iter().any(|own| own.id() == status.node && !own.is_connected())
    }
}

/// Returns the command that injects a fault. The arguments are left out, so that the same fault in several
/// nodes has the same cause, and is reported once.
pub(crate) fn fault_command(fault: Fault) -> String {
    let subcommand = match fault {
        Fault::Stop => "stop",
        Fault::Start => "start",
        Fault::Cut => "disconnect",
        Fault::Heal => "reconnect",
        Fault::Delay { .. } => "delay",
        Fault::Drop { .. } => "drop",
        Fault::Throttle { .. } => "throttle",
        Fault::Hang => "hang",
        Fault::Clear => "clear",
    };
    format!("`fault node {subcommand}`")
}

/// Describes how a node's condition has changed. Each phrase completes a sentence like "Node 1 …".
fn describe_changes(old: &Condition, new: &Condition) -> Vec<(MarkKind, String)> {
    let mut changes = Vec::new();

    if old.state != new.state {
        let (kind, change) = match (old.state, new.state) {
            (_, NodeState::Stopped) => (MarkKind::Stop, "stopped"),
            (NodeState::Stopped, _) => (MarkKind::Recovery, "started"),
            (_, NodeState::Disconnected) => (MarkKind::Stop, "was disconnected"),
            (_, NodeState::Running) => (MarkKind::Recovery, "was reconnected"),
        };
        changes.push((kind, change.to_owned()));
    }

    if old.faults != new.faults {
        changes.push(match new.faults.as_slice() {
            [] => (MarkKind::Recovery, "responds normally again".to_owned()),
            faults => (MarkKind::Fault, faults.join(", and ")),
        });
    }
    changes
}
