//! Tracks a cluster's clients for the operator: failed logins, rejected connections and protocol versions.
//!
//! A fault plan can remove the cluster's token from its slot. This module also records which processes have
//! learned of the last such removal.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Instant;

use parking_lot::Mutex;
use strongroom_wire::InstanceId;

use crate::log_limiter::LogLimiter;
use crate::peer::{Peer, Source};

/// The maximum number of incidents in each [`IncidentLog`].
const MAX_INCIDENTS: usize = 32;
/// The maximum length of an incident's user name or reason, in characters.
const MAX_DETAIL_CHARS: usize = 300;

/// The clients that connect to a cluster's nodes on this machine.
#[derive(Debug, Default)]
pub struct Clients {
    failed_logins: Mutex<IncidentLog>,
    rejections: Mutex<IncidentLog>,
    /// The connected processes, keyed by their instance ID and protocol version.
    processes: Mutex<HashMap<(InstanceId, u16), ConnectedProcess>>,
    failed_login_limiter: LogLimiter,
}

/// A group of identical failures that came from one host, or from one program of a local user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The address or the process from which the latest failure came.
    pub peer: String,
    /// The user whose login failed, or the reason why the connection was rejected.
    pub detail: String,
    /// The number of failures in the group.
    pub count: u64,
    /// The time of the latest failure.
    pub last: Instant,
}

#[derive(Debug, Default)]
struct ConnectedProcess {
    connections: usize,
    /// When the process last asked whether the token had been removed, in microseconds since 1970. Only
    /// PKCS#11 modules send that query (`Request::LastRemoval`).
    removal_queried_at: Option<u64>,
}

#[derive(Debug, Default)]
struct IncidentLog {
    /// The latest incidents, newest first.
    recent: VecDeque<(Source, Incident)>,
    /// The number of all failures, including those that have been evicted from `recent`.
    total: u64,
}

/// A guard that counts one connection of a process until the guard is dropped.
pub(crate) struct ClientRegistration<'a> {
    clients: &'a Clients,
    key: (InstanceId, u16),
}

impl Clients {
    /// Returns the latest failed logins, grouped by source and user, newest first.
    pub fn failed_logins(&self) -> Vec<Incident> {
        self.failed_logins.lock().list()
    }

    /// Returns the number of failed logins since the cluster started.
    pub fn failed_login_count(&self) -> u64 {
        self.failed_logins.lock().total
    }

    /// Returns the latest connections that were rejected because of their protocol version, a certificate or
    /// a limit, newest first.
    pub fn rejections(&self) -> Vec<Incident> {
        self.rejections.lock().list()
    }

    /// Returns the number of rejected connections since the cluster started.
    pub fn rejection_count(&self) -> u64 {
        self.rejections.lock().total
    }

    /// Returns the number of connected processes for each negotiated protocol version.
    pub fn by_protocol(&self) -> BTreeMap<u16, u64> {
        let mut counts = BTreeMap::new();
        for (_, protocol) in self.processes.lock().keys() {
            *counts.entry(*protocol).or_default() += 1;
        }
        counts
    }

    /// Records a failed login, and writes a rate-limited warning to the log.
    pub(crate) fn record_failed_login(&self, cluster: &str, peer: &Peer, user: &str) {
        record_incident(&self.failed_logins, peer, user);
        self.failed_login_limiter
            .warn(format_args!("cluster {cluster}: a login of {user} failed, from {peer}"));
    }

    pub(crate) fn record_rejection(&self, peer: &Peer, reason: &str) {
        record_incident(&self.rejections, peer, reason);
    }

    /// Registers a connection of a process. The process counts as connected while it has any registration.
    pub(crate) fn register(&self, instance: InstanceId, protocol: u16) -> ClientRegistration<'_> {
        let key = (instance, protocol);
        self.processes.lock().entry(key).or_default().connections += 1;
        ClientRegistration { clients: self, key }
    }

    /// Records that a process has queried the token's last removal, and so knows of all removals up to `now`,
    /// in microseconds since 1970.
    pub(crate) fn record_removal_query(&self, instance: InstanceId, protocol: u16, now: u64) {
        if let Some(process) = self.processes.lock().get_mut(&(instance, protocol)) {
            process.removal_queried_at = process.removal_queried_at.max(Some(now));
        }
    }

    /// Returns whether the token was removed, at `removed_at`, after a process had sent its latest query
    /// about removals. Returns false for a process that has never sent that query.
    pub(crate) fn has_missed_removal(&self, instance: InstanceId, protocol: u16, removed_at: u64) -> bool {
        let processes = self.processes.lock();
        let queried_at = processes.get(&(instance, protocol)).and_then(|process| process.removal_queried_at);
        queried_at.is_some_and(|queried_at| queried_at < removed_at)
    }
}

impl IncidentLog {
    fn list(&self) -> Vec<Incident> {
        self.recent.iter().map(|(_, incident)| incident.clone()).collect()
    }
}

impl Drop for ClientRegistration<'_> {
    fn drop(&mut self) {
        let mut processes = self.clients.processes.lock();
        if let Some(process) = processes.get_mut(&self.key)
            && process.connections > 1
        {
            process.connections -= 1;
        } else {
            processes.remove(&self.key);
        }
    }
}

/// Adds a failure to the front of a log, and merges it with earlier identical failures from the same source.
fn record_incident(log: &Mutex<IncidentLog>, peer: &Peer, detail: &str) {
    // A client can influence the detail, which is later printed to the operator's terminal.
    let detail: String =
        detail.chars().filter(|character| !character.is_control()).take(MAX_DETAIL_CHARS).collect();
    let source = peer.source();
    let peer = peer.to_string();

    let IncidentLog { recent, total } = &mut *log.lock();
    let index = recent.iter().position(|(known, incident)| *known == source && incident.detail == detail);
    let previous_count =
        index.and_then(|index| recent.remove(index)).map_or(0, |(_, incident)| incident.count);

    let incident = Incident { peer, detail, count: previous_count + 1, last: Instant::now() };
    recent.push_front((source, incident));
    recent.truncate(MAX_INCIDENTS);
    *total += 1;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incidents_are_grouped_by_host_and_bounded() {
        let clients = Clients::default();
        for number in 2..102 {
            clients.record_rejection(&Peer::Tcp(([127, 0, 0, number], 1).into()), &"x".repeat(1000));
            clients.record_rejection(&Peer::Tcp(([127, 0, 0, 1], number.into()).into()), "old");
        }
        let rejections = clients.rejections();
        assert_eq!((rejections.len(), clients.rejection_count()), (MAX_INCIDENTS, 200));
        assert_eq!((rejections[0].peer.as_str(), rejections[0].count), ("127.0.0.1:101", 100));
        assert_eq!(rejections[1].detail.len(), MAX_DETAIL_CHARS);
    }

    #[test]
    fn process_is_counted_once_until_its_last_connection_ends() {
        let clients = Clients::default();
        let [first, second, _other] = [(1, 13), (1, 13), (2, 12)]
            .map(|(id, protocol)| clients.register(InstanceId([id; 16]), protocol));
        for connection in [first, second] {
            assert_eq!(clients.by_protocol(), [(12, 1), (13, 1)].into());
            drop(connection);
        }
        assert_eq!(clients.by_protocol(), [(12, 1)].into());
    }
}
