//! The arguments of `strongroom node`, and the options with which other commands select a cluster or a node.

use clap::{Args, Subcommand};

use super::HomeOption;

pub(super) const NODE_HELP: &str = "\
Examples:
  strongroom node list
  strongroom node add                       add a node, which starts with all users and token keys
  strongroom node remove 1                  remove node 1; its session keys are lost
  strongroom node add --cluster payments

You don't need to restart applications, because the nodes tell them about the change. The command also
updates client.toml for applications that start later.";

/// The options that select a cluster of the daemon.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Cluster to use [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List a cluster's nodes and their states
    List(ClusterArgs),
    /// Add a node to a running cluster
    Add(ClusterArgs),
    /// Remove a node from a running cluster
    ///
    /// The node first finishes the calls in progress. Its session keys and unfinished multi-part operations
    /// are lost, and its number is never reused. You can't remove the last node, or the only node that is
    /// serving.
    Remove(NodeArgs),
}

/// The arguments that select one node of a cluster.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Node number, as `strongroom node list` shows it
    #[arg(value_name = "NODE")]
    pub(crate) node: u16,
    #[command(flatten)]
    pub(crate) selection: ClusterArgs,
}
