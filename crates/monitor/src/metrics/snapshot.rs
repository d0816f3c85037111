//! The figures of which metrics are made.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize};

/// The most names of operations, return codes and faults that are read from files.
const MAX_NAMES: usize = 1024;
/// The longest of them, in bytes.
const MAX_NAME: usize = 64;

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
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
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
    #[serde(deserialize_with = "by_name")]
    pub faults_happened: BTreeMap<&'static str, u64>,
    /// Its certificates.
    #[serde(skip)]
    pub certificates: Vec<CertificateFigures>,
    /// Its nodes.
    pub nodes: Vec<NodeFigures>,
}

/// The figures of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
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
    #[serde(deserialize_with = "by_name")]
    pub operations: BTreeMap<&'static str, OperationFigures>,
}

/// What the clients of a node occupy.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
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
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OperationFigures {
    /// The number of requests.
    pub requests: u64,
    /// The number of those that failed.
    pub errors: u64,
    /// The same by the names of their return codes, or as [`OTHER_CODE`].
    #[serde(deserialize_with = "by_name")]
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

impl ClusterFigures {
    /// Adds what an earlier daemon of the same token has counted.
    pub fn add_counters(&mut self, earlier: Self) {
        self.commits = self.commits.max(earlier.commits);
        add(&mut self.failed_logins, earlier.failed_logins);
        add(&mut self.refused_clients, earlier.refused_clients);
        add_all(&mut self.faults_happened, earlier.faults_happened);

        for (node, earlier) in self.nodes.iter_mut().zip(earlier.nodes) {
            for (name, earlier) in earlier.operations {
                node.operations.entry(name).and_modify(|later| later.add(&earlier)).or_insert(earlier);
            }
        }
    }
}

impl OperationFigures {
    fn add(&mut self, other: &Self) {
        add(&mut self.requests, other.requests);
        add(&mut self.errors, other.errors);
        add_all(&mut self.codes, other.codes.clone());
        self.seconds += other.seconds;
        for ((_, count), (_, more)) in self.buckets.iter_mut().zip(&other.buckets) {
            add(count, *more);
        }
    }
}

const fn add(count: &mut u64, more: u64) {
    *count = count.saturating_add(more);
}

fn add_all(counts: &mut BTreeMap<&'static str, u64>, more: BTreeMap<&'static str, u64>) {
    for (name, more) in more {
        add(counts.entry(name).or_default(), more);
    }
}

/// Reads a map, and interns its keys. Those that can't be labels are left out.
fn by_name<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    input: D,
) -> Result<BTreeMap<&'static str, T>, D::Error> {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let intern = |name: String| {
        let mut names = NAMES.lock();
        let is_label = name.len() <= MAX_NAME && !name.contains(['"', '\\', '\n']);
        if is_label && names.len() < MAX_NAMES && !names.contains(name.as_str()) {
            names.insert(name.clone().leak());
        }
        names.get(name.as_str()).copied()
    };

    let read = BTreeMap::<String, T>::deserialize(input)?;
    Ok(read.into_iter().filter_map(|(name, value)| Some((intern(name)?, value))).collect())
}
