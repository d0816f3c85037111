//! A snapshot of the daemon's state, from which the Prometheus metrics are rendered.
//!
//! `strongroom run` can start further daemons, one for each SoftHSM token that the program uses. Each of them
//! saves its [`ClusterMetrics`] to a file as JSON. The main daemon of the run reads those files, and adds up
//! the counters of the daemons that have served the same slot.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize};

/// The maximum number of distinct names of operations, return codes and faults that are read from saved
/// snapshots. Each name is leaked to make it `'static`, so this limit bounds the memory that a corrupt file
/// can take.
const MAX_INTERNED_NAMES: usize = 1024;
/// The maximum length of a name that is read from a saved snapshot, in bytes.
const MAX_NAME_BYTES: usize = 64;

/// The label value under which all return codes without a name are counted.
pub const OTHER_CODE: &str = "other";

/// The values of all metrics of a daemon.
#[derive(Clone, Debug, Default)]
pub struct DaemonMetrics {
    /// The clusters that the daemon serves.
    pub clusters: Vec<ClusterMetrics>,
    /// The names of the clusters that the daemon can't serve.
    pub unavailable: Vec<String>,
    /// The certificates that belong to the daemon and not to a cluster.
    pub certificates: Vec<CertificateMetrics>,
    /// The number of problems that `strongroom status` currently reports, keyed by the cluster's name. The
    /// key `None` stands for the daemon itself.
    pub problems: BTreeMap<Option<String>, ProblemCounts>,
    /// The free space on the disk that holds the data directory, if it can be determined.
    pub free_bytes: Option<u64>,
    /// The number of calls to the AWS APIs, by operation and outcome.
    pub aws_calls: Vec<AwsCallMetrics>,
    /// The number of records that the trail (the log of AWS calls) has lost.
    pub lost_trail_records: u64,
}

/// The number of current problems of a cluster or the daemon, by severity.
#[derive(Clone, Copy, Debug)]
pub struct ProblemCounts {
    /// The number of problems that keep something from working.
    pub bad: u64,
    /// The number of problems that only need attention.
    pub warnings: u64,
}

/// The number of calls to one AWS operation that had the same outcome.
#[derive(Clone, Copy, Debug)]
pub struct AwsCallMetrics {
    /// The name of the API.
    pub service: &'static str,
    /// The name of the operation.
    pub operation: &'static str,
    /// The name of the exception with which the calls failed, or `None` for successful calls.
    pub error: Option<&'static str>,
    /// The number of calls.
    pub count: u64,
}

/// The metrics of one cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClusterMetrics {
    /// The cluster's name.
    pub name: String,
    /// The number of committed changes.
    pub commits: u64,
    /// The number of token objects.
    pub objects: u64,
    /// The number of users who are locked after failed logins.
    pub locked_users: u64,
    /// The number of failed logins on this machine.
    pub failed_logins: u64,
    /// The number of connections that the nodes on this machine have rejected.
    pub refused_clients: u64,
    /// The number of connected processes for each protocol version.
    pub protocols: BTreeMap<u16, u64>,
    /// The number of backups of the cluster.
    pub backups: u64,
    /// When the newest backup was created, in seconds since 1970.
    pub last_backup: Option<u64>,
    /// The interval between scheduled backups in seconds, or `None` if no backups are scheduled.
    pub backup_interval: Option<u64>,
    /// The size of the cluster's audit logs on this machine, in bytes.
    pub audit_bytes: u64,
    /// The number of injected faults that are currently active.
    pub active_faults: u64,
    /// How many times each kind of fault has fired.
    #[serde(deserialize_with = "deserialize_interned_keys")]
    pub faults_happened: BTreeMap<&'static str, u64>,
    /// The cluster's certificates. They aren't saved with a snapshot.
    #[serde(skip)]
    pub certificates: Vec<CertificateMetrics>,
    /// The cluster's nodes, including nodes on other machines.
    pub nodes: Vec<NodeMetrics>,
}

/// The metrics of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeMetrics {
    /// The node's number.
    pub node: u16,
    /// Whether the node is running and connected to its cluster.
    pub is_up: bool,
    /// The number of open connections.
    pub connections: u64,
    /// The resources that the node's clients hold, or `None` if the node is on another machine.
    pub clients: Option<ClientMetrics>,
    /// The request statistics for each operation that the node has served, keyed by the operation's name.
    #[serde(deserialize_with = "deserialize_interned_keys")]
    pub operations: BTreeMap<&'static str, OperationMetrics>,
}

/// The resources that clients hold on one node.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ClientMetrics {
    /// The number of connected processes.
    pub processes: u64,
    /// The number of valid logins of those processes.
    pub logins: u64,
    /// The number of sessions that have session objects or multi-part operations.
    pub sessions_with_state: u64,
    /// The number of session objects.
    pub session_objects: u64,
    /// The number of active multi-part operations.
    pub operations: u64,
}

/// The statistics of one kind of request on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OperationMetrics {
    /// The number of requests.
    pub requests: u64,
    /// The number of requests that failed.
    pub errors: u64,
    /// The number of failed requests for each return code. Codes without a name count as [`OTHER_CODE`].
    #[serde(deserialize_with = "deserialize_interned_keys")]
    pub codes: BTreeMap<&'static str, u64>,
    /// The total duration of all requests, in seconds.
    pub seconds: f64,
    /// The latency histogram: each bucket's upper bound in seconds, and the number of requests between the
    /// previous bound and this bound. Unlike in Prometheus, the counts aren't cumulative.
    pub buckets: Vec<(f64, u64)>,
}

/// The expiry date of one certificate.
#[derive(Clone, Debug, Default)]
pub struct CertificateMetrics {
    /// The purpose of the certificate, such as `xks_proxy`.
    pub kind: &'static str,
    /// The identifier that distinguishes certificates of the same kind. It's empty if the kind has only one.
    pub id: String,
    /// The last second in which the certificate is valid, in seconds since 1970.
    pub end: u64,
}

impl ClusterMetrics {
    /// Adds the counters that an earlier daemon of the same token has saved. Gauges keep their current
    /// values.
    pub fn add_counters(&mut self, earlier: Self) {
        // The number of commits is the cluster's revision, which persists across daemons, so it isn't summed.
        self.commits = self.commits.max(earlier.commits);
        self.failed_logins = self.failed_logins.saturating_add(earlier.failed_logins);
        self.refused_clients = self.refused_clients.saturating_add(earlier.refused_clients);
        merge_counts(&mut self.faults_happened, &earlier.faults_happened);

        for (node, earlier) in self.nodes.iter_mut().zip(earlier.nodes) {
            for (name, earlier) in earlier.operations {
                node.operations.entry(name).and_modify(|current| current.merge(&earlier)).or_insert(earlier);
            }
        }
    }
}

impl OperationMetrics {
    fn merge(&mut self, other: &Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        merge_counts(&mut self.codes, &other.codes);
        self.seconds += other.seconds;

        for ((_, count), (_, other_count)) in self.buckets.iter_mut().zip(&other.buckets) {
            *count = count.saturating_add(*other_count);
        }
    }
}

fn merge_counts(counts: &mut BTreeMap<&'static str, u64>, other: &BTreeMap<&'static str, u64>) {
    for (name, other_count) in other {
        let count = counts.entry(name).or_default();
        *count = count.saturating_add(*other_count);
    }
}

/// Deserializes a map whose keys must be `'static`. Entries whose keys can't be interned are dropped.
fn deserialize_interned_keys<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<BTreeMap<&'static str, T>, D::Error> {
    let map = BTreeMap::<String, T>::deserialize(deserializer)?;
    Ok(map.into_iter().filter_map(|(name, value)| Some((intern(&name)?, value))).collect())
}

/// Returns a `'static` copy of a name. Returns `None` if the name isn't safe as the value of a Prometheus
/// label, or if too many names have been interned.
fn intern(name: &str) -> Option<&'static str> {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let mut names = NAMES.lock();
    let is_valid_label = name.len() <= MAX_NAME_BYTES && !name.contains(['"', '\\', '\n']);
    if is_valid_label && names.len() < MAX_INTERNED_NAMES && !names.contains(name) {
        names.insert(name.to_owned().leak());
    }
    names.get(name).copied()
}
