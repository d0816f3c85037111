//! What an operator needs to know of a cluster's clients: failed logins, refusals and protocols.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Instant;

use parking_lot::Mutex;
use strongroom_wire::InstanceId;

use crate::log_limiter::LogLimiter;
use crate::peer::{Peer, Source};

/// The most incidents of each kind that are remembered.
const MAX_INCIDENTS: usize = 32;
/// The most characters of a reason.
const MAX_TEXT: usize = 300;

/// The clients of a cluster's nodes on this machine.
#[derive(Debug, Default)]
pub struct Clients {
    failed_logins: Mutex<Incidents>,
    refusals: Mutex<Incidents>,
    /// The connected processes, each with its protocol.
    connections: Mutex<HashMap<(InstanceId, u16), Connected>>,
    login_lines: LogLimiter,
}

/// Equal failures of one host, or of one program of a local user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The address or the process of the last one.
    pub peer: String,
    /// The user whose login failed, or the reason for the refusal.
    pub what: String,
    /// How often it happened.
    pub count: u64,
    /// When it happened last.
    pub last: Instant,
}

#[derive(Debug, Default)]
struct Connected {
    connections: usize,
    /// When the process last asked for the token's last removal. Only PKCS#11 modules ask.
    asked_for_removal_at: Option<u64>,
}

#[derive(Debug, Default)]
struct Incidents {
    /// The newest is first.
    recent: VecDeque<(Source, Incident)>,
    total: u64,
}

/// A connection that is counted until this is dropped.
pub(crate) struct Counted<'a> {
    clients: &'a Clients,
    key: (InstanceId, u16),
}

impl Clients {
    /// Returns where the last failed logins came from, the newest first.
    pub fn failed_logins(&self) -> Vec<Incident> {
        self.failed_logins.lock().list()
    }

    /// Returns the number of failed logins since the cluster's start.
    pub fn failed_login_count(&self) -> u64 {
        self.failed_logins.lock().total
    }

    /// Returns the last clients that were refused for their protocol, a certificate or a limit, the newest
    /// first.
    pub fn refusals(&self) -> Vec<Incident> {
        self.refusals.lock().list()
    }

    /// Returns the number of refused connections since the cluster's start.
    pub fn refusal_count(&self) -> u64 {
        self.refusals.lock().total
    }

    /// Returns the number of connected processes by the protocol in which they are served.
    pub fn by_protocol(&self) -> BTreeMap<u16, u64> {
        let mut counts = BTreeMap::new();
        for (_, protocol) in self.connections.lock().keys() {
            *counts.entry(*protocol).or_default() += 1;
        }
        counts
    }

    /// Remembers a failed login, and logs it at a limited rate.
    pub(crate) fn note_failed_login(&self, cluster: &str, peer: &Peer, user: &str) {
        note(&self.failed_logins, peer, user);
        self.login_lines.warn(format_args!("cluster {cluster}: a login of {user} failed, from {peer}"));
    }

    pub(crate) fn note_refusal(&self, peer: &Peer, why: &str) {
        note(&self.refusals, peer, why);
    }

    pub(crate) fn count(&self, instance: InstanceId, protocol: u16) -> Counted<'_> {
        let key = (instance, protocol);
        self.connections.lock().entry(key).or_default().connections += 1;
        Counted { clients: self, key }
    }

    /// Notes that a process knows of all removals of the token until `now`.
    pub(crate) fn note_asked_for_removal(&self, instance: InstanceId, protocol: u16, now: u64) {
        if let Some(connected) = self.connections.lock().get_mut(&(instance, protocol)) {
            connected.asked_for_removal_at = connected.asked_for_removal_at.max(Some(now));
        }
    }

    /// Returns whether a process follows the removals of the token, and hasn't asked since this one.
    pub(crate) fn has_missed_removal(&self, instance: InstanceId, protocol: u16, removed_at: u64) -> bool {
        let connections = self.connections.lock();
        let asked_at =
            connections.get(&(instance, protocol)).and_then(|connected| connected.asked_for_removal_at);
        asked_at.is_some_and(|asked_at| asked_at < removed_at)
    }
}

impl Incidents {
    fn list(&self) -> Vec<Incident> {
        self.recent.iter().map(|(_, incident)| incident.clone()).collect()
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let mut connections = self.clients.connections.lock();
        match connections.get_mut(&self.key) {
            Some(connected) if connected.connections > 1 => connected.connections -= 1,
            _ => _ = connections.remove(&self.key),
        }
    }
}

fn note(incidents: &Mutex<Incidents>, peer: &Peer, what: &str) {
    let what: String = what.chars().filter(|letter| !letter.is_control()).take(MAX_TEXT).collect();
    let source = peer.source();
    let peer = peer.to_string();
    let Incidents { recent, total } = &mut *incidents.lock();
    let known = recent.iter().position(|(from, incident)| *from == source && incident.what == what);
    let earlier = known.and_then(|at| recent.remove(at)).map_or(0, |(_, incident)| incident.count);
    recent.push_front((source, Incident { peer, what, count: earlier + 1, last: Instant::now() }));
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
            clients.note_refusal(&Peer::Tcp(([127, 0, 0, number], 1).into()), &"x".repeat(1000));
            clients.note_refusal(&Peer::Tcp(([127, 0, 0, 1], number.into()).into()), "old");
        }
        let refusals = clients.refusals();
        assert_eq!((refusals.len(), clients.refusal_count()), (MAX_INCIDENTS, 200));
        assert_eq!((refusals[0].peer.as_str(), refusals[0].count), ("127.0.0.1:101", 100));
        assert_eq!(refusals[1].what.len(), MAX_TEXT);
    }

    #[test]
    fn process_is_counted_once_until_its_last_connection_ends() {
        let clients = Clients::default();
        let [first, second, _other] =
            [(1, 13), (1, 13), (2, 12)].map(|(id, protocol)| clients.count(InstanceId([id; 16]), protocol));
        for connection in [first, second] {
            assert_eq!(clients.by_protocol(), [(12, 1), (13, 1)].into());
            drop(connection);
        }
        assert_eq!(clients.by_protocol(), [(12, 1)].into());
    }
}
