//! Errors from starting or changing a cluster that the daemon serves.

use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_daemon_backups::BackupError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_listener::MAX_DELAY_MS;
use strongroom_model::NodeId;

use super::port_in_use_hint;
use crate::cluster::addresses::AddressError;

/// Why a cluster or one of its nodes can't be changed.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    #[error("cluster {cluster} was removed in the meantime")]
    Removed { cluster: String },
    #[error("cluster {cluster} has no node {}; its nodes are {}", node.0, format_numbers(nodes))]
    NoNode { cluster: String, node: NodeId, nodes: Vec<NodeId> },
    #[error(
        "cluster {cluster} was created by an earlier version and has no key for TLS: create a new cluster for clients that connect \
         over TCP"
    )]
    NoTlsKey { cluster: String },
    #[error(
        "node {} is the last node of cluster {cluster}, so it can't be removed: run `strongroom node add` \
         first",
        node.0
    )]
    LastNode { cluster: String, node: NodeId },
    #[error(
        "node {} is the only working node of cluster {cluster} ({}), so it can't be removed: run `strongroom fault node clear {}` first",
        node.0,
        format_states(others),
        others.first().map_or(0, |other| other.node.0)
    )]
    OnlyWorkingNode { cluster: String, node: NodeId, others: Vec<FaultyNode> },
    #[error(
        "node {} of cluster {cluster} wasn't removed: {error}{}",
        node.0,
        listen_error.as_ref().map(|error| format!("; it also can't listen again: {error}")).unwrap_or_default()
    )]
    NodeNotRemoved {
        cluster: String,
        node: NodeId,
        error: Box<ClusterError>,
        /// Why the node couldn't resume listening after the failed removal, if it couldn't.
        listen_error: Option<Box<HomeError>>,
    },
    /// A password reset was requested for the cluster of KMS or Private CA.
    #[error("the daemon sets the passwords of cluster {cluster} itself, and its users are never locked")]
    ServiceUsers { cluster: String },
    #[error("cluster {cluster} belongs to an AWS API, so it wasn't deleted: {hint}")]
    OwnedByApi { cluster: String, hint: &'static str },
    /// The daemon was asked to switch to a new CA, but only the customer can sign this cluster's certificate.
    #[error(
        "cluster {cluster} is certified by your own CA: to switch to a new CA, run `strongroom cluster \
         initialize`"
    )]
    CustomerCa { cluster: String },
    #[error("responses can be delayed by at most {MAX_DELAY_MS} ms, not {ms}")]
    DelayTooLong { ms: u32 },
    #[error("the percentage of calls must be from 0 to 100, not {percent}")]
    PercentTooHigh { percent: u8 },
    #[error("{error}: {}", port_in_use_hint(*node))]
    PortTaken { node: NodeId, error: Box<HomeError> },
    /// A node can't listen, or can't open its audit log.
    #[error(transparent)]
    Start(#[from] HomeError),
    #[error(transparent)]
    NotServed(#[from] NotServedError),
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

/// An error that keeps a cluster from being served, with the cluster's name and directory.
#[derive(Debug, thiserror::Error)]
#[error("cluster {name} in {}: {problem}", path.display())]
pub struct NotServedError {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(crate) problem: Box<ServiceError>,
}

/// A node that isn't working, because it's either stopped or disconnected.
#[derive(Debug)]
pub struct FaultyNode {
    pub(super) node: NodeId,
    pub(super) is_stopped: bool,
}

impl FaultyNode {
    fn describe(&self) -> String {
        let state = if self.is_stopped { "stopped" } else { "disconnected" };
        format!("node {} is {state}", self.node.0)
    }
}

fn format_numbers(nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(", ")
}

fn format_states(nodes: &[FaultyNode]) -> String {
    nodes.iter().map(FaultyNode::describe).collect::<Vec<_>>().join(", ")
}
