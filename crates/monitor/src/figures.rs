//! The figures of which metrics are made.

use std::collections::BTreeMap;

/// The figures of a daemon.
pub type Figures = Vec<ClusterFigures>;

/// The figures of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterFigures {
    /// Its name.
    pub name: String,
    /// The number of committed changes.
    pub commits: u64,
    /// The number of token objects.
    pub objects: u64,
    /// The number of backups.
    pub backups: u64,
    /// When the newest backup was made, in seconds since 1970.
    pub last_backup: Option<u64>,
    /// Its nodes.
    pub nodes: Vec<NodeFigures>,
}

/// The figures of a node.
#[derive(Clone, Debug, Default)]
pub struct NodeFigures {
    /// Its number.
    pub node: u16,
    /// Whether it serves and is connected to its cluster.
    pub is_up: bool,
    /// The number of open connections.
    pub connections: u64,
    /// The kinds of requests that it has had, by their names.
    pub operations: BTreeMap<&'static str, OperationFigures>,
}

/// The figures of one kind of request.
#[derive(Clone, Debug, Default)]
pub struct OperationFigures {
    /// The number of requests.
    pub requests: u64,
    /// The number of those that failed.
    pub errors: u64,
    /// The time that they took together, in seconds.
    pub seconds: f64,
    /// How many took at most so many seconds, and longer than the limit before.
    pub buckets: Vec<(f64, u64)>,
}
