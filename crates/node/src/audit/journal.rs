//! A node's side of the audit log: its sink, the session handles and logins of its clients, and the changes that it commits.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_model::{Result, Role, UserName};
use strongroom_wire::{Hello, InstanceId};

use super::event::{AuditSink, Event, NODE_SESSION};
use super::{opcode, replicated};
use crate::state::{Change, Record, RecordKey, Replica};
use crate::users::ticket::Principal;

/// The most logins that the journal remembers for one process. If there are more, it may log an old one again.
const MAX_LOGINS: usize = 8;

/// The most failures of unauthenticated clients that are logged in one second. Anybody who reaches a node's socket can cause
/// them, and could fill the disk otherwise.
const MAX_FAILURES: u32 = 10;

/// The journal of a node. Without a sink it does nothing.
#[derive(Default)]
pub(crate) struct Journal {
    sink: OnceLock<Arc<dyn AuditSink>>,
    clients: Mutex<Clients>,
    /// The records that this node's uncommitted changes write, with the number of these changes.
    own: Mutex<HashMap<RecordKey, usize>>,
    failures: Mutex<Failures>,
}

/// Failures of unauthenticated clients.
#[derive(Default)]
struct Failures {
    second: u64,
    logged: u32,
    omitted: u64,
}

/// The connected processes.
#[derive(Default)]
struct Clients {
    by_instance: HashMap<InstanceId, Client>,
    /// The number of session handles that the node has given out.
    given: u32,
}

struct Client {
    session: u32,
    connections: usize,
    /// The logins that this node has logged.
    logins: Vec<(Role, UserName, u64)>,
}

/// A change that this node commits, until this is dropped.
pub(crate) struct CommitGuard<'a> {
    journal: &'a Journal,
    keys: Vec<RecordKey>,
}

impl Journal {
    /// Sets the sink. Returns `false` if there was one already.
    pub(crate) fn start(&self, sink: Arc<dyn AuditSink>) -> bool {
        self.sink.set(sink).is_ok()
    }

    /// Returns whether there's a sink.
    pub(crate) fn is_enabled(&self) -> bool {
        self.sink.get().is_some()
    }

    /// Checks that there's space for the events of the next request.
    pub(crate) fn reserve(&self) -> Result<()> {
        self.sink.get().map_or(Ok(()), |sink| sink.reserve())
    }

    /// Writes events.
    pub(crate) fn write(&self, events: &[Event]) -> Result<()> {
        match self.sink.get() {
            Some(sink) if !events.is_empty() => sink.write(events),
            _ => Ok(()),
        }
    }

    /// Writes the events of an unauthenticated client's failure, unless there were too many in this second.
    pub(crate) fn write_failure(&self, now: u64, events: &[Event]) -> Result<()> {
        let omitted = {
            let mut failures = self.failures.lock();
            if failures.second != now {
                (failures.second, failures.logged) = (now, 0);
            }
            if failures.logged >= MAX_FAILURES {
                failures.omitted += 1;
                return Ok(());
            }
            failures.logged += 1;
            std::mem::take(&mut failures.omitted)
        };
        if omitted > 0 {
            let note = format!("{omitted} failures of unauthenticated clients were omitted");
            self.write(&[Event { note: Some(note), ..Event::by_node(opcode::FAILURES_OMITTED) }])?;
        }
        self.write(events)
    }

    /// Writes events that no request waits for.
    fn write_later(&self, events: &[Event]) {
        if let Err(error) = self.write(events) {
            tracing::error!("the audit log lags behind: {error}");
        }
    }

    pub(crate) fn add_connection(&self, instance: InstanceId) {
        if self.is_enabled() {
            self.clients.lock().get(instance).connections += 1;
        }
    }

    /// Removes a closed connection. After the last one of a process, logs that its logins have ended without a logout.
    pub(crate) fn remove_connection(&self, hello: &Hello) {
        if !self.is_enabled() {
            return;
        }
        let mut clients = self.clients.lock();
        // The client may have connected before the log began.
        let Some(client) = clients.by_instance.get_mut(&hello.instance) else { return };
        client.connections = client.connections.saturating_sub(1);
        if client.connections > 0 {
            return;
        }
        let Client { session, logins, .. } =
            clients.by_instance.remove(&hello.instance).expect("it was found under this lock");
        drop(clients);
        let opcode =
            if hello.instance == hello.process_group { opcode::APP_FINALIZE } else { opcode::CLOSE_SESSION };
        let ended = logins.iter().map(|(role, name, _)| Event {
            session,
            actor: Some((*role, name.clone())),
            ..Event::by_node(opcode).about_user(*role, name)
        });
        self.write_later(&ended.collect::<Vec<_>>());
    }

    /// Returns the session handle of a process.
    pub(crate) fn session_handle(&self, instance: InstanceId) -> u32 {
        self.clients.lock().get(instance).session
    }

    /// Remembers a login on this node. Its request is logged separately.
    pub(crate) fn remember_login(&self, instance: InstanceId, principal: &Principal) {
        if self.is_enabled() {
            self.clients.lock().get(instance).remember(principal);
        }
    }

    /// Logs the login of a client that came with a ticket, unless it's logged already.
    pub(crate) fn record_ticket_login(&self, instance: InstanceId, principal: &Principal) {
        if !self.is_enabled() {
            return;
        }
        let session = {
            let mut clients = self.clients.lock();
            let client = clients.get(instance);
            if !client.remember(principal) {
                return;
            }
            client.session
        };
        let (role, name) = (principal.role, principal.user.clone());
        let event = Event::by_node(opcode::LOGIN).about_user(role, &name);
        self.write_later(&[Event { session, actor: Some((role, name)), ..event }]);
    }

    /// Forgets the logins of a process that logged out on any node.
    pub(crate) fn clear_logins(&self, instance: InstanceId) {
        if self.is_enabled()
            && let Some(client) = self.clients.lock().by_instance.get_mut(&instance)
        {
            client.logins.clear();
        }
    }

    /// Remembers that this node commits a change, until the returned value is dropped.
    pub(crate) fn track_commit(&self, change: &Change) -> CommitGuard<'_> {
        let mut keys = Vec::new();
        if self.is_enabled() {
            let is_logged = |key: &&RecordKey| {
                matches!(
                    key,
                    RecordKey::Object(_) | RecordKey::User(..) | RecordKey::Policy | RecordKey::ClientTrust
                )
            };
            keys.extend(change.writes.iter().map(|write| &write.key).filter(is_logged).cloned());
            let mut own = self.own.lock();
            keys.iter().for_each(|key| *own.entry(key.clone()).or_default() += 1);
        }
        CommitGuard { journal: self, keys }
    }

    /// Returns the events for writes of other nodes that the replica will apply.
    pub(crate) fn replication_events<'a>(
        &self,
        state: &Replica,
        writes: impl Iterator<Item = (&'a RecordKey, Option<&'a Record>)> + Clone,
    ) -> Vec<Event> {
        if !self.is_enabled() {
            return Vec::new();
        }
        let own = self.own.lock();
        replicated::events(state, writes, |key| own.contains_key(key))
    }

    /// Writes the events of applied writes.
    pub(crate) fn write_replication_events(&self, events: &[Event]) {
        if !events.is_empty() {
            self.write_later(events);
        }
    }
}

impl Drop for CommitGuard<'_> {
    fn drop(&mut self) {
        if self.keys.is_empty() {
            return;
        }
        let mut own = self.journal.own.lock();
        for key in &self.keys {
            let count = own.get_mut(key).expect("`track_commit` has counted the key");
            *count -= 1;
            if *count == 0 {
                own.remove(key);
            }
        }
    }
}

impl Clients {
    fn get(&mut self, instance: InstanceId) -> &mut Client {
        let Self { by_instance, given } = self;
        by_instance.entry(instance).or_insert_with(|| {
            *given = given.wrapping_add(1);
            Client { session: NODE_SESSION.wrapping_add(*given), connections: 0, logins: Vec::new() }
        })
    }
}

impl Client {
    /// Remembers a login. Returns whether it's new.
    fn remember(&mut self, principal: &Principal) -> bool {
        let login = (principal.role, principal.user.clone(), principal.epoch());
        if self.logins.contains(&login) {
            return false;
        }
        if self.logins.len() == MAX_LOGINS {
            self.logins.remove(0);
        }
        self.logins.push(login);
        true
    }
}
