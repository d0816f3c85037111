//! The control messages that report the status of the daemon, its clusters and their nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::{CloudHsmOptions, NodeId, Profile};

/// The status of a running daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// The daemon's process ID.
    pub pid: u32,
    /// The version of Strongroom that the daemon runs.
    pub version: String,
    /// The path of the daemon's data directory.
    pub home: PathBuf,
    /// The clusters that the daemon serves, sorted by name.
    pub clusters: Vec<ClusterStatus>,
    /// The address of the AWS APIs, or `None` if the daemon doesn't serve them.
    pub aws: Option<SocketAddr>,
    /// The address of etcd, if the daemon stores new clusters there.
    pub etcd: Option<String>,
    /// The clusters that the daemon can't serve, sorted by name.
    pub unserved: Vec<UnavailableCluster>,
}

/// A cluster that the daemon can't serve, for example because its store is corrupt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnavailableCluster {
    /// The cluster's name.
    pub name: String,
    /// The error that keeps the cluster from being served, with a hint on what to do.
    pub problem: String,
}

/// The daemon's record of which cluster is in which slot of `client.toml`. If that file is lost, it can be
/// rebuilt from this record.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Slots {
    /// The name of the cluster in each slot on this machine, as `client.toml` last listed them.
    pub order: Vec<String>,
    /// The slots that are recorded explicitly: those of hidden clusters, and of clusters that several
    /// machines can serve.
    pub clusters: BTreeMap<String, Slot>,
    /// Whether `client.toml` was lost while it had several clusters, and no record of their slots exists.
    pub is_unknown: bool,
    /// The first slot that no machine uses yet, if the clusters are stored in etcd.
    pub next: usize,
}

/// The PKCS#11 slot in which applications find a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Slot {
    /// The cluster has no slot, so only the `strongroom` command can reach it.
    Hidden,
    /// The cluster is at this position in `client.toml`.
    At(usize),
}

/// The status of one cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The cluster's name.
    pub name: String,
    /// The token's label.
    pub label: String,
    /// The token's serial number, as 16 hexadecimal digits.
    pub serial: String,
    /// The set of rules that the cluster enforces.
    pub profile: Profile,
    /// The HSM type, mode and optional behaviors (quirks) of AWS CloudHSM that the cluster emulates with the
    /// `cloudhsm` profile.
    pub cloudhsm_options: CloudHsmOptions,
    /// Whether the token is initialized, which means that it has an officer.
    pub initialized: bool,
    /// The sequence number of the last committed change.
    pub revision: u64,
    /// The number of token objects.
    pub objects: u64,
    /// Whether the cluster is stored in etcd, so that other machines can also serve it.
    pub is_shared: bool,
    /// The cluster's nodes, sorted by number.
    pub nodes: Vec<NodeStatus>,
}

/// The status of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node's number.
    pub node: NodeId,
    /// The path of the node's local socket.
    pub socket: PathBuf,
    /// Whether the node is running, stopped or disconnected.
    pub state: NodeState,
    /// The node's injected faults. Each string completes a sentence that starts with the node, such as "is
    /// stopped" or "delays answers by 50 ms".
    pub faults: Vec<String>,
    /// The sequence number of the last change that the node has applied, or 0 while the node is stopped.
    pub revision: u64,
    /// The number of open connections.
    pub connections: u64,
    /// The number of requests since the node started.
    pub requests: u64,
    /// The number of user and policy records that are outdated on this node. With the `cloudhsm` profile, a
    /// node that missed such a change while it was disconnected doesn't catch up automatically.
    pub stale_records: u64,
    /// The node's TCP address, if it has one.
    pub address: Option<SocketAddrV4>,
    /// The host name of the machine that runs the node, or `None` for this machine. Only the node's own
    /// machine knows its connections, requests and faults.
    pub machine: Option<String>,
}

/// The state of a node, as far as faults can change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// The node is running and connected to its cluster.
    Running,
    /// A fault has stopped the node.
    Stopped,
    /// A fault has disconnected the node from its cluster. Commands print this state as `cut`.
    Disconnected,
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Disconnected => "cut",
        })
    }
}

/// Returns `(warning, hint)` if several clusters share a token label. `clusters` must list the names of all
/// clusters whose label is `label`.
pub fn ambiguous_label(label: &str, clusters: &[&str]) -> Option<(String, &'static str)> {
    if clusters.len() < 2 || label.is_empty() {
        return None;
    }

    // Messages use backticks to mark commands to run. A client can choose the label, so replace its backticks
    // to keep it from posing as such a command.
    let label = label.replace('`', "'");
    let problem = format!("The tokens of clusters {} have the same label {label:?}", clusters.join(" and "));
    Some((
        problem,
        "Applications can't tell these tokens apart by label, so use the slot or the serial number",
    ))
}
