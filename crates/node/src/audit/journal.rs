//! The node's side of the audit log. It passes events to the sink, and tracks the context that events need:
//! the session handles and logins of clients, and the changes that this node is committing.
//!
//! A client logs in on one node, and then presents a ticket, which proves that login, to the other nodes.
//! Each node logs the login once, when it first sees the password or the ticket.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_model::{Result, Role, UserName};
use strongroom_wire::{Hello, InstanceId};

use super::event::{AuditSink, Event, NODE_SESSION};
use super::opcode::{self, Opcode};
use super::replicated;
use crate::state::{Change, Record, RecordKey, Replica};
use crate::users::ticket::Principal;

/// The maximum number of logins that the journal remembers for one process. Beyond that number the oldest
/// login is evicted, and may be logged a second time.
const MAX_REMEMBERED_LOGINS: usize = 8;

/// The maximum number of failures of unauthenticated clients that are logged per second. Any process that
/// reaches a node's socket can cause such failures, and could otherwise fill the disk.
const MAX_FAILURES_PER_SECOND: u32 = 10;

/// Writes a node's audit events. The journal records nothing until [`Self::start`] has set a sink.
#[derive(Default)]
pub(crate) struct Journal {
    sink: OnceLock<Arc<dyn AuditSink>>,
    clients: Mutex<Clients>,
    /// The keys of the records that this node is currently committing. Each value is the number of
    /// unfinished commits that write the record.
    own_writes: Mutex<HashMap<RecordKey, usize>>,
    failure_limiter: Mutex<FailureLimiter>,
}

/// Limits the rate at which failures of unauthenticated clients are logged.
#[derive(Default)]
struct FailureLimiter {
    /// The current second, counted since 1970.
    second: u64,
    /// The number of failures that were logged in `second`.
    logged: u32,
    /// The number of failures that were dropped since the last logged failure.
    omitted: u64,
}

/// The connected processes.
#[derive(Default)]
struct Clients {
    by_instance: HashMap<InstanceId, Client>,
    /// The number of session handles that the node has assigned.
    assigned_session_count: u32,
}

/// One connected process.
struct Client {
    /// The session handle under which the log records the process.
    session: u32,
    connection_count: usize,
    /// The role, name and login epoch of each login that this node has logged for the process.
    logins: Vec<(Role, UserName, u64)>,
}

/// Marks the records of a change as this node's own writes, until the guard is dropped.
pub(crate) struct CommitGuard<'a> {
    journal: &'a Journal,
    keys: Vec<RecordKey>,
}

impl Journal {
    /// Sets the sink. Returns `false` if the journal already has a sink.
    pub(crate) fn start(&self, sink: Arc<dyn AuditSink>) -> bool {
        self.sink.set(sink).is_ok()
    }

    /// Returns whether the journal has a sink.
    pub(crate) fn is_enabled(&self) -> bool {
        self.sink.get().is_some()
    }

    /// Checks that the sink has space for the events of the next request.
    pub(crate) fn reserve(&self) -> Result<()> {
        self.sink.get().map_or(Ok(()), |sink| sink.reserve())
    }

    pub(crate) fn write(&self, events: &[Event]) -> Result<()> {
        match self.sink.get() {
            Some(sink) if !events.is_empty() => sink.write(events),
            _ => Ok(()),
        }
    }

    /// Writes the events of an unauthenticated client's failure, unless too many such failures were logged in
    /// the current second. `now` is in seconds since 1970.
    pub(crate) fn write_failure(&self, now: u64, events: &[Event]) -> Result<()> {
        let Some(omitted) = self.failure_limiter.lock().try_acquire(now) else { return Ok(()) };

        if omitted > 0 {
            let note = format!("{omitted} failures of unauthenticated clients were omitted");
            self.write(&[Event { note: Some(note), ..Event::by_node(opcode::FAILURES_OMITTED) }])?;
        }
        self.write(events)
    }

    /// Writes events that belong to no request, so that no client can be told about a write error. The error
    /// is only reported in the daemon's log, and the sink retries the events in its next write.
    pub(crate) fn write_best_effort(&self, events: &[Event]) {
        if let Err(error) = self.write(events) {
            tracing::error!("the audit log lags behind: {error}");
        }
    }

    pub(crate) fn add_connection(&self, instance: InstanceId) {
        if self.is_enabled() {
            self.clients.lock().get_or_insert(instance).connection_count += 1;
        }
    }

    /// Removes a closed connection. After the last connection of a process, logs that the process's logins
    /// have ended without a logout.
    pub(crate) fn remove_connection(&self, hello: &Hello) {
        if !self.is_enabled() {
            return;
        }
        let Some(client) = self.clients.lock().remove_connection(hello.instance) else { return };

        let is_forked_child = hello.instance != hello.process_group;
        let opcode = if is_forked_child { opcode::CLOSE_SESSION } else { opcode::APP_FINALIZE };
        let events =
            client.logins.iter().map(|(role, name, _)| user_event(opcode, client.session, *role, name));
        self.write_best_effort(&events.collect::<Vec<_>>());
    }

    /// Returns the session handle under which the log records a process. A new process is assigned the next
    /// handle.
    pub(crate) fn session_handle(&self, instance: InstanceId) -> u32 {
        self.clients.lock().get_or_insert(instance).session
    }

    /// Remembers a login that is logged as part of its own request, so that it isn't logged again when the
    /// client presents its ticket.
    pub(crate) fn remember_login(&self, instance: InstanceId, principal: &Principal) {
        if self.is_enabled() {
            self.clients.lock().get_or_insert(instance).remember(principal);
        }
    }

    /// Logs the login of a client that has presented a ticket, unless this node has already logged that
    /// login.
    pub(crate) fn record_ticket_login(&self, instance: InstanceId, principal: &Principal) {
        if !self.is_enabled() {
            return;
        }

        let session = {
            let mut clients = self.clients.lock();
            let client = clients.get_or_insert(instance);
            let is_new_login = client.remember(principal);
            if !is_new_login {
                return;
            }
            client.session
        };
        self.write_best_effort(&[user_event(opcode::LOGIN, session, principal.role, &principal.user)]);
    }

    /// Removes the logins of a process that has logged out, on this node or on another node.
    pub(crate) fn clear_logins(&self, instance: InstanceId) {
        if self.is_enabled()
            && let Some(client) = self.clients.lock().by_instance.get_mut(&instance)
        {
            client.logins.clear();
        }
    }

    /// Marks a change as this node's own until the returned guard is dropped. The request that causes the
    /// change has its own events, so [`Self::replication_events`] must not log the change again.
    pub(crate) fn track_commit(&self, change: &Change) -> CommitGuard<'_> {
        if !self.is_enabled() {
            return CommitGuard { journal: self, keys: Vec::new() };
        }

        let written_keys = change.writes.iter().map(|write| &write.key);
        let keys: Vec<_> = written_keys.filter(|key| is_audited(key)).cloned().collect();

        let mut own_writes = self.own_writes.lock();
        for key in &keys {
            *own_writes.entry(key.clone()).or_default() += 1;
        }
        CommitGuard { journal: self, keys }
    }

    /// Returns the events for writes that are about to be applied to `replica`, except for this node's own
    /// writes.
    pub(crate) fn replication_events<'a>(
        &self,
        replica: &Replica,
        writes: impl Iterator<Item = (&'a RecordKey, Option<&'a Record>)> + Clone,
    ) -> Vec<Event> {
        if !self.is_enabled() {
            return Vec::new();
        }

        let own_writes = self.own_writes.lock();
        replicated::events(replica, writes.filter(|(key, _)| !own_writes.contains_key(key)))
    }
}

impl Drop for CommitGuard<'_> {
    fn drop(&mut self) {
        if self.keys.is_empty() {
            return;
        }

        let mut own_writes = self.journal.own_writes.lock();
        for key in &self.keys {
            let count = own_writes.get_mut(key).expect("`track_commit` has counted the key");
            *count -= 1;
            if *count == 0 {
                own_writes.remove(key);
            }
        }
    }
}

impl FailureLimiter {
    /// Counts a failure. Returns `None` if this failure must be omitted from the log. Otherwise returns the
    /// number of failures that were omitted since the last logged one.
    fn try_acquire(&mut self, now: u64) -> Option<u64> {
        if self.second != now {
            self.second = now;
            self.logged = 0;
        }

        if self.logged >= MAX_FAILURES_PER_SECOND {
            self.omitted += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.omitted))
    }
}

impl Clients {
    /// Returns a process's entry. A new entry gets the next session handle.
    fn get_or_insert(&mut self, instance: InstanceId) -> &mut Client {
        self.by_instance.entry(instance).or_insert_with(|| {
            self.assigned_session_count = self.assigned_session_count.wrapping_add(1);
            let session = NODE_SESSION.wrapping_add(self.assigned_session_count);
            Client { session, connection_count: 0, logins: Vec::new() }
        })
    }

    /// Removes a connection of a process. If it was the last connection, removes and returns the process's
    /// entry.
    fn remove_connection(&mut self, instance: InstanceId) -> Option<Client> {
        // The entry is missing if the client connected before the log was started.
        let client = self.by_instance.get_mut(&instance)?;
        client.connection_count = client.connection_count.saturating_sub(1);
        if client.connection_count > 0 {
            return None;
        }
        self.by_instance.remove(&instance)
    }
}

impl Client {
    /// Remembers a login. Returns whether the login is new.
    fn remember(&mut self, principal: &Principal) -> bool {
        let login = (principal.role, principal.user.clone(), principal.epoch());
        if self.logins.contains(&login) {
            return false;
        }

        if self.logins.len() == MAX_REMEMBERED_LOGINS {
            self.logins.remove(0);
        }
        self.logins.push(login);
        true
    }
}

/// Returns whether a write of a record can cause an event when it's replicated.
fn is_audited(key: &RecordKey) -> bool {
    key.is_user_or_object() || matches!(key, RecordKey::Policy | RecordKey::ClientTrust)
}

/// Returns an event in which a user is both the actor and the affected user.
fn user_event(opcode: Opcode, session: u32, role: Role, name: &UserName) -> Event {
    Event { session, actor: Some((role, name.clone())), ..Event::by_node(opcode).about_user(role, name) }
}
