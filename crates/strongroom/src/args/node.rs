//! The arguments of `strongroom node`, and the options with which other commands select a cluster or a node.

use clap::{Args, Subcommand};

use super::HomeOption;

pub(super) const NODE_HELP: &str = "\
Examples:
  strongroom node list
  strongroom node add                       the new node has all users and token keys, and serves at once
  strongroom node remove 1                  completes its calls; its session keys are lost
  strongroom node add --cluster payments

Running applications learn of the change from the nodes. The command updates client.toml for applications that start later.";

/// The options that select a cluster of the daemon.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Name of the cluster [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List the nodes of a cluster and their state
    List(ClusterArgs),
    /// Add a node to a running cluster
    Add(ClusterArgs),
    /// Remove a node from a running cluster
    ///
    /// The node completes and answers its calls first. Its session keys and unfinished multi-part operations are lost. No
    /// other node gets its number. The last node, or the only one that serves, can't be removed.
    Remove(NodeArgs),
}

/// The arguments that select one node of a cluster.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Number of the node
    #[arg(value_name = "NODE")]
    pub(crate) node: u16,
    #[command(flatten)]
    pub(crate) selection: ClusterArgs,
}
