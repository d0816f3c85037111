//! Follows the condition of each node, and marks its changes in the timeline.

use std::collections::BTreeMap;

use strongroom_daemon_control::{Fault, NodeState, NodeStatus};
use strongroom_model::NodeId;
use strongroom_monitor::{Mark, MarkKind, Moment};

use super::ClusterService;

/// The condition of a node.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    /// Unlike the state in its status, this is `Disconnected` while its machine doesn't reach etcd.
    pub(crate) state: NodeState,
    /// Whether that is why it's disconnected, so that no command can reconnect it.
    pub(crate) has_lost_etcd: bool,
    /// Its other faults. Each text continues a sentence that begins with the node.
    pub(crate) faults: Vec<String>,
    /// Whether it's on this machine and answers requests, so that the daemon can count its errors.
    pub(crate) is_counted: bool,
    /// When it got into this condition; `None` if it has had it since the cluster started.
    pub(crate) since: Option<Moment>,
    /// A sentence that says why.
    pub(crate) cause: Option<String>,
}

impl Condition {
    fn is_like(&self, other: &Self) -> bool {
        (self.state, self.has_lost_etcd, &self.faults) == (other.state, other.has_lost_etcd, &other.faults)
    }
}

impl ClusterService {
    /// Returns the condition of each node, also of those on other machines.
    pub(crate) fn conditions(&self) -> BTreeMap<NodeId, Condition> {
        if let Some(_change_guard) = self.injecting.try_lock() {
            self.update_conditions(None);
        }
        self.conditions.lock().clone()
    }

    /// Marks what has happened to nodes and commits, unless somebody has done that.
    pub(crate) fn follow(&self) {
        self.conditions();
        self.interceptor.forget_lost(Moment::now());
        for commit in self.cluster.take_slow_commits() {
            let seconds = (commit.for_store + commit.for_nodes).as_secs_f64();
            // Few different texts, so that the marks of a slow disk are joined.
            let at_least = [0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0].into_iter().rfind(|least| *least <= seconds);
            let text = format!("A commit waited for more than {} s", at_least.unwrap_or(0.0));
            let cause = match (commit.for_nodes > commit.for_store, self.cluster.is_shared()) {
                (true, true) => "Another machine didn't confirm it in time",
                (false, true) => "etcd was slow",
                (_, false) => "The disk was slow, or many commits were queued",
            };
            let mark = Mark::new(MarkKind::Commit, text).because(cause);
            self.interceptor.timeline.mark_again(mark, Moment::of(commit.begun));
        }
    }

    /// Compares the nodes with what is known of them. `cause` says who has just changed them.
    pub(super) fn update_conditions(&self, cause: Option<&str>) {
        let mut known = self.conditions.lock();
        let (now, is_first) = (Moment::now(), known.is_empty());
        let mark = |node: NodeId, kind, what: &str, cause: Option<String>| {
            let mark = Mark { kind, text: format!("Node {} {what}", node.0), cause, node: Some(node) };
            self.interceptor.timeline.mark(mark, now);
        };
        let mut before = std::mem::take(&mut *known);
        let statuses = self.node_statuses();
        let has_news = !statuses.iter().any(|status| self.has_lost_etcd(status));
        for status in statuses {
            let (node, present) = (status.node, self.condition_of(status, cause, has_news));
            let condition = match before.remove(&node) {
                Some(old) if old.is_like(&present) => old,
                Some(old) => {
                    for (kind, what) in changes(&old, &present) {
                        mark(node, kind, &what, present.cause.clone());
                    }
                    Condition { since: Some(now), ..present }
                }
                None if is_first => present,
                None => {
                    mark(node, MarkKind::Start, "was added", None);
                    Condition { since: Some(now), ..present }
                }
            };
            known.insert(node, condition);
        }
        before.into_keys().for_each(|node| mark(node, MarkKind::Stop, "was removed", None));

        self.interceptor.timeline.note_answering(known.values().any(|node| node.is_counted), now);
    }

    /// `has_news` says whether this machine still learns what happens on the others.
    fn condition_of(&self, status: NodeStatus, cause: Option<&str>, has_news: bool) -> Condition {
        let has_lost_etcd = self.has_lost_etcd(&status);
        let is_counted =
            status.machine.is_none() && status.state != NodeState::Stopped && !self.hangs(status.node);
        let NodeStatus { mut state, mut faults, machine, .. } = status;
        faults.retain(|fault| fault != STOPPED && fault != DISCONNECTED);

        let cause = match machine {
            Some(machine) if state != NodeState::Running => {
                Some(format!("Its machine {machine} has stopped it, or can't reach etcd"))
            }
            Some(_) if has_news => None,
            Some(machine) => {
                faults.push("may be down".to_owned());
                Some(format!("Without etcd, this machine learns nothing of the machine {machine}"))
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
        let injected = self.node_entries.lock().get(&node).and_then(|entry| entry.interceptor.faults.now());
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

/// How a node's status says that it's stopped, or disconnected.
pub(super) const STOPPED: &str = "is stopped";
pub(super) const DISCONNECTED: &str = "is disconnected from its cluster";

/// Returns the command that causes a fault. It lacks the arguments, so that several nodes can have one cause.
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

/// Describes what has happened to a node. Each text continues a sentence that begins with it.
fn changes(old: &Condition, new: &Condition) -> Vec<(MarkKind, String)> {
    let of_state = match (old.state, new.state) {
        (old, new) if old == new => None,
        (_, NodeState::Stopped) => Some((MarkKind::Stop, "stopped")),
        (NodeState::Stopped, _) => Some((MarkKind::Recovery, "started")),
        (_, NodeState::Disconnected) => Some((MarkKind::Stop, "was disconnected")),
        (_, NodeState::Running) => Some((MarkKind::Recovery, "was reconnected")),
    };
    let of_faults = (old.faults != new.faults).then(|| match new.faults.as_slice() {
        [] => (MarkKind::Recovery, "answers normally again".to_owned()),
        faults => (MarkKind::Fault, faults.join(", and ")),
    });
    of_state.map(|(kind, what)| (kind, what.to_owned())).into_iter().chain(of_faults).collect()
}
