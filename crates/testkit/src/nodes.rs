//! Adds, removes and disturbs the nodes of a cluster.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::{Cluster, Node};
use crate::process::{Finished, run_any};

/// The state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct NodeStatus {
    /// The node's number.
    pub node: u16,
    /// `running`, `stopped` or `cut`.
    pub state: String,
    /// The injected faults.
    pub faults: Vec<String>,
    /// The last change that the node has applied.
    pub revision: u64,
    /// The number of open connections.
    pub connections: u64,
    /// The number of requests since the node started.
    pub requests: u64,
    /// The path of the node's socket.
    pub socket: PathBuf,
    /// The node's TLS address, if it has one.
    pub address: Option<String>,
}

impl Cluster {
    /// Stops a node at once, as in a crash: connections break in the middle of calls, and session objects are lost.
    ///
    /// # Panics
    ///
    /// When that fails, as every method here.
    #[track_caller]
    pub fn stop_node(&self, node: u16) {
        self.fault("stop", node, &[]);
    }

    /// Starts a stopped node.
    #[track_caller]
    pub fn start_node(&self, node: u16) {
        self.fault("start", node, &[]);
    }

    /// Disconnects a node from its cluster. Clients still reach it.
    #[track_caller]
    pub fn cut(&self, node: u16) {
        self.fault("cut", node, &[]);
    }

    /// Reconnects a node to its cluster.
    #[track_caller]
    pub fn heal(&self, node: u16) {
        self.fault("heal", node, &[]);
    }

    /// Delays each response of a node. Zero ends the fault.
    #[track_caller]
    pub fn delay(&self, node: u16, delay: Duration) {
        self.fault("delay", node, &[&delay.as_millis().to_string()]);
    }

    /// Breaks the connection in this percentage of a node's calls. Zero ends the fault.
    #[track_caller]
    pub fn drop_calls(&self, node: u16, percent: u8) {
        self.fault("drop", node, &[&percent.to_string()]);
    }

    /// Makes a node answer this percentage of its calls with "busy". Zero ends the fault.
    #[track_caller]
    pub fn throttle(&self, node: u16, percent: u8) {
        self.fault("throttle", node, &[&percent.to_string()]);
    }

    /// Makes a node accept requests without answering them.
    #[track_caller]
    pub fn hang(&self, node: u16) {
        self.fault("hang", node, &[]);
    }

    /// Ends all faults of a node.
    #[track_caller]
    pub fn clear_faults(&self, node: u16) {
        self.fault("clear", node, &[]);
    }

    /// Adds a node and returns its number.
    #[track_caller]
    pub fn add_node(&mut self) -> u16 {
        let added: NodeStatus = parse(&run_any(&mut self.on_nodes(&["node", "add"])).expect_success(), "");
        self.note_nodes();
        added.node
    }

    /// Removes a node after its calls have ended.
    #[track_caller]
    pub fn remove_node(&mut self, node: u16) {
        self.try_remove_node(node).expect_success();
        self.note_nodes();
    }

    /// Tries to remove a node, and returns the result of the command.
    #[track_caller]
    pub fn try_remove_node(&self, node: u16) -> Finished {
        run_any(&mut self.on_nodes(&["node", "remove", &node.to_string()]))
    }

    /// Returns the state of all nodes, ordered by number.
    #[track_caller]
    pub fn nodes(&self) -> Vec<NodeStatus> {
        parse(&run_any(&mut self.on_nodes(&["node", "list"])).expect_success(), "nodes")
    }

    /// Returns the state of a node.
    #[track_caller]
    pub fn node(&self, node: u16) -> NodeStatus {
        let nodes = self.nodes();
        let found = nodes.iter().find(|status| status.node == node);
        found.cloned().unwrap_or_else(|| panic!("the cluster has no node {node}: {nodes:?}"))
    }

    #[track_caller]
    fn fault(&self, what: &str, node: u16, more: &[&str]) {
        let node = node.to_string();
        let arguments = [&["fault", "node", what, &node], more].concat();
        run_any(&mut self.on_nodes(&arguments)).expect_success();
    }

    pub(crate) fn on_nodes(&self, arguments: &[&str]) -> Command {
        let mut command = self.strongroom(arguments);
        command.args(["--cluster", self.builder.name.as_deref().unwrap_or("default")]);
        command
    }

    /// Updates the list of nodes, which the test otherwise has from `strongroom up`.
    #[track_caller]
    fn note_nodes(&mut self) {
        self.up.nodes = self
            .nodes()
            .into_iter()
            .map(|node| Node { socket: node.socket, address: node.address })
            .collect();
        self.builder.nodes = None;
    }
}

/// Parses the output of a command, or a member of it.
#[track_caller]
pub(crate) fn parse<T: serde::de::DeserializeOwned>(finished: &Finished, part: &str) -> T {
    let printed: Result<Value, _> = serde_json::from_str(&finished.stdout());
    let mut data = printed.map(|mut printed| printed["data"].take()).unwrap_or_default();
    let wanted = if part.is_empty() { data } else { data[part].take() };
    serde_json::from_value(wanted)
        .unwrap_or_else(|error| panic!("not what was expected ({error}): {}", finished.report()))
}
