//! The figures of which metrics are made.

use std::collections::BTreeMap;

/// The name of all return codes that have none.
pub const OTHER_CODE: &str = "other";

/// The figures of a daemon.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// The clusters that it serves.
    pub clusters: Vec<ClusterFigures>,
    /// The names of the clusters that it can't serve.
    pub unserved: Vec<String>,
    /// The certificates that belong to no cluster.
    pub certificates: Vec<CertificateFigures>,
    /// The troubles of each cluster by its name, and those of the daemon itself.
    pub troubles: BTreeMap<Option<String>, TroubleFigures>,
    /// The free space on the disk of the home directory.
    pub free_bytes: Option<u64>,
    /// The calls of the AWS APIs.
    pub aws_calls: Vec<AwsCallFigures>,
    /// The number of records that the trail of those calls has lost.
    pub lost_trail_records: u64,
}

/// The numbers of troubles, by severity.
#[derive(Clone, Copy, Debug)]
pub struct TroubleFigures {
    /// The bad ones.
    pub bad: u64,
    /// The warnings.
    pub warnings: u64,
}

/// The calls of an AWS operation that had one outcome.
#[derive(Clone, Copy, Debug)]
pub struct AwsCallFigures {
    /// The name of the API.
    pub service: &'static str,
    /// The name of the operation.
    pub operation: &'static str,
    /// The name of the exception, if they failed.
    pub error: Option<&'static str>,
    /// Their number.
    pub count: u64,
}

/// The figures of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterFigures {
    /// Its name.
    pub name: String,
    /// The number of committed changes.
    pub commits: u64,
    /// The number of token objects.
    pub objects: u64,
    /// The number of locked users.
    pub locked_users: u64,
    /// The number of failed logins on this machine.
    pub failed_logins: u64,
    /// The number of connections that the nodes on this machine have refused.
    pub refused_clients: u64,
    /// The numbers of connected processes, by their protocols.
    pub protocols: BTreeMap<u16, u64>,
    /// The number of backups.
    pub backups: u64,
    /// When the newest backup was made, in seconds since 1970.
    pub last_backup: Option<u64>,
    /// The seconds between its scheduled backups, if it gets some.
    pub backup_interval: Option<u64>,
    /// The size of its audit logs, in bytes.
    pub audit_bytes: u64,
    /// The number of faults that are active.
    pub active_faults: u64,
    /// How often faults have happened, by their kinds.
    pub faults_happened: BTreeMap<&'static str, u64>,
    /// Its certificates.
    pub certificates: Vec<CertificateFigures>,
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
    /// What its clients occupy; `None` if it's on another machine.
    pub clients: Option<ClientFigures>,
    /// The kinds of requests that it has had, by their names.
    pub operations: BTreeMap<&'static str, OperationFigures>,
}

/// What the clients of a node occupy.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientFigures {
    /// The number of connected processes.
    pub processes: u64,
    /// The number of valid logins.
    pub logins: u64,
    /// The number of sessions with session objects or multi-part operations.
    pub sessions_with_state: u64,
    /// The number of session objects.
    pub session_objects: u64,
    /// The number of multi-part operations.
    pub operations: u64,
}

/// The figures of one kind of request.
#[derive(Clone, Debug, Default)]
pub struct OperationFigures {
    /// The number of requests.
    pub requests: u64,
    /// The number of those that failed.
    pub errors: u64,
    /// The same by the names of their return codes, or as [`OTHER_CODE`].
    pub codes: BTreeMap<&'static str, u64>,
    /// The time that they took together, in seconds.
    pub seconds: f64,
    /// How many took at most so many seconds, and longer than the limit before.
    pub buckets: Vec<(f64, u64)>,
}

/// The figures of a certificate.
#[derive(Clone, Debug, Default)]
pub struct CertificateFigures {
    /// What it's for.
    pub kind: &'static str,
    /// Tells certificates of one kind apart. Empty if there is only one.
    pub id: String,
    /// The last second in which it's valid, since 1970.
    pub end: u64,
}
