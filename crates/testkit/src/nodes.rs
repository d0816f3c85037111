//! Adds and removes the nodes of a cluster, and injects faults into them.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::cluster::{Cluster, Node};
use crate::process::{Finished, run, run_any};

/// The state of a node, as `strongroom node list` reports it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct NodeStatus {
    /// The node's number.
    pub node: u16,
    /// `running`, `stopped`, or `cut` for a node that is disconnected from its cluster.
    pub state: String,
    /// The faults that are currently injected into the node.
    pub faults: Vec<String>,
    /// The sequence number of the last change to the cluster that the node has applied.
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

/// Methods for nodes. Each runs a `strongroom` command, and all except [`Self::try_remove_node`] panic if
/// that command fails.
impl Cluster {
    /// Stops a node immediately, as in a crash: connections break in the middle of calls, and session objects
    /// are lost.
    #[track_caller]
    pub fn stop_node(&self, node: u16) {
        self.run_fault_command("stop", node, &[]);
    }

    /// Starts a node that [`Self::stop_node`] has stopped.
    #[track_caller]
    pub fn start_node(&self, node: u16) {
        self.run_fault_command("start", node, &[]);
    }

    /// Disconnects a node from its cluster. Clients can still reach the node.
    #[track_caller]
    pub fn cut(&self, node: u16) {
        self.run_fault_command("cut", node, &[]);
    }

    /// Reconnects a node that [`Self::cut`] has disconnected from its cluster.
    #[track_caller]
    pub fn heal(&self, node: u16) {
        self.run_fault_command("heal", node, &[]);
    }

    /// Delays each response from a node. A delay of zero ends the fault.
    #[track_caller]
    pub fn delay(&self, node: u16, delay: Duration) {
        self.run_fault_command("delay", node, &[&delay.as_millis().to_string()]);
    }

    /// Breaks the connection during the given percentage of a node's calls. Zero ends the fault.
    #[track_caller]
    pub fn drop_calls(&self, node: u16, percent: u8) {
        self.run_fault_command("drop", node, &[&percent.to_string()]);
    }

    /// Makes a node reject the given percentage of its calls as busy. Zero ends the fault.
    #[track_caller]
    pub fn throttle(&self, node: u16, percent: u8) {
        self.run_fault_command("throttle", node, &[&percent.to_string()]);
    }

    /// Makes a node accept requests without responding to them.
    #[track_caller]
    pub fn hang(&self, node: u16) {
        self.run_fault_command("hang", node, &[]);
    }

    /// Ends all faults of a node.
    #[track_caller]
    pub fn clear_faults(&self, node: u16) {
        self.run_fault_command("clear", node, &[]);
    }

    /// Adds a node and returns its number.
    #[track_caller]
    pub fn add_node(&mut self) -> u16 {
        let added: NodeStatus = run(&mut self.cluster_command(&["node", "add"])).parse_data();
        self.refresh_nodes();
        added.node
    }

    /// Removes a node, after waiting for its current calls to finish.
    #[track_caller]
    pub fn remove_node(&mut self, node: u16) {
        self.try_remove_node(node).expect_success();
        self.refresh_nodes();
    }

    /// Tries to remove a node, and returns the command's result even if the command fails.
    #[track_caller]
    pub fn try_remove_node(&self, node: u16) -> Finished {
        run_any(&mut self.cluster_command(&["node", "remove", &node.to_string()]))
    }

    /// Returns the state of all nodes, ordered by number.
    #[track_caller]
    pub fn nodes(&self) -> Vec<NodeStatus> {
        run(&mut self.cluster_command(&["node", "list"])).parse_member("nodes")
    }

    /// Returns the state of one node. Panics if the cluster has no node with this number.
    #[track_caller]
    pub fn node(&self, node: u16) -> NodeStatus {
        let nodes = self.nodes();
        let status = nodes.iter().find(|status| status.node == node);
        status.cloned().unwrap_or_else(|| panic!("the cluster has no node {node}: {nodes:?}"))
    }

    /// Runs `strongroom fault node ACTION NODE`, followed by `values`.
    #[track_caller]
    fn run_fault_command(&self, action: &str, node: u16, values: &[&str]) {
        let node = node.to_string();
        let arguments = [&["fault", "node", action, &node], values].concat();
        run(&mut self.cluster_command(&arguments));
    }

    /// Updates the sockets and addresses that `strongroom up` reported, after a node was added or removed.
    #[track_caller]
    fn refresh_nodes(&mut self) {
        let nodes = self.nodes().into_iter().map(|node| Node { socket: node.socket, address: node.address });
        self.up.nodes = nodes.collect();

        // Clear the configured number of nodes, so that a restart doesn't pass an outdated one to
        // `strongroom up`.
        self.builder.nodes = None;
    }
}
