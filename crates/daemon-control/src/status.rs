//! The messages about the status of the daemon, its clusters and their nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::{CloudHsmOptions, NodeId, Profile};

use super::backup::UnservedCluster;

/// The status of a daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// Its process id.
    pub pid: u32,
    /// Its version.
    pub version: String,
    /// Its home directory.
    pub home: PathBuf,
    /// Its clusters, by name.
    pub clusters: Vec<ClusterStatus>,
    /// The address of the AWS API, if the daemon serves it.
    pub aws: Option<SocketAddr>,
    /// The address of etcd, if new clusters are there.
    pub etcd: Option<String>,
    /// The clusters that it can't serve, by name.
    pub unserved: Vec<UnservedCluster>,
}

/// What is recorded about the slots of `client.toml`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Slots {
    /// The name in each slot of this machine, as the file last had them.
    pub order: Vec<String>,
    /// The clusters that are hidden, and the slots of those that several machines can serve.
    pub clusters: BTreeMap<String, Slot>,
    /// Whether several clusters had slots in a lost file, and no record says which.
    pub is_unknown: bool,
    /// The first slot that no machine uses, if the clusters are in etcd.
    pub next: usize,
}

/// Where applications find a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Slot {
    /// Nowhere: only commands reach the cluster.
    Hidden,
    /// At this position of `client.toml`.
    At(usize),
}

/// The status of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// Its name.
    pub name: String,
    /// The token's label.
    pub label: String,
    /// The token's serial number, 16 hex digits.
    pub serial: String,
    /// Its profile.
    pub profile: Profile,
    /// The HSM type, mode and quirks that it emulates under the profile `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// Whether the token is initialized, which means that there is an officer.
    pub initialized: bool,
    /// The number of the last committed change.
    pub revision: u64,
    /// The number of token objects.
    pub objects: u64,
    /// Whether its state is in etcd, so that other machines can serve it.
    pub is_shared: bool,
    /// Its nodes, by number.
    pub nodes: Vec<NodeStatus>,
}

/// The status of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Its number.
    pub node: NodeId,
    /// The path of its socket.
    pub socket: PathBuf,
    /// Its state.
    pub state: NodeState,
    /// Its faults. Each text continues a sentence that begins with "it": "is stopped", "delays answers by 50
    /// ms".
    pub faults: Vec<String>,
    /// The revision of the last change that it has applied, or 0 while it's stopped.
    pub revision: u64,
    /// The number of open connections.
    pub connections: u64,
    /// The number of requests since its start.
    pub requests: u64,
    /// The number of users and policies that it has in an older version than the cluster. Under the profile
    /// `cloudhsm` they don't catch up by themselves.
    pub stale_records: u64,
    /// Its TCP address, if it has one.
    pub address: Option<SocketAddrV4>,
    /// The host name of its machine, if another one serves it. Its connections, requests and faults are known
    /// only there.
    pub machine: Option<String>,
}

/// Whether a node serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// It runs and is connected to its cluster.
    Running,
    /// A fault has stopped it.
    Stopped,
    /// A fault has disconnected it from its cluster. Commands print this as `cut`.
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

/// Returns the problem and its remedy if there are several clusters whose tokens have this label.
pub fn ambiguous_label(label: &str, clusters: &[&str]) -> Option<(String, &'static str)> {
    if clusters.len() < 2 || label.is_empty() {
        return None;
    }

    // A client can choose the label, and no part of it may pose as a command to run.
    let label = label.replace('`', "'");
    let problem = format!("The tokens of clusters {} have the same label {label:?}", clusters.join(" and "));
    Some((problem, "Applications can't select one by its label, so use the slot or the serial number"))
}
