//! The clients of a simulation, and the guarantees that they have.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use strongroom_model::{NodeId, Role, UserName};
use strongroom_node::state::{RecordKey, Revision};
use strongroom_node::{Connection, Node};
use strongroom_wire::{
    Attach, Availability, EarlierLogin, Envelope, Extras, Hello, InstanceId, Readiness, Reply, Request,
    Response, Ticket,
};

use super::expected_access::ExpectedOperation;
use super::view::View;
use super::world::World;

/// A login, as the client knows it.
#[derive(Clone, Debug)]
pub(super) struct Login {
    /// The number of the login.
    pub(super) number: u64,
    pub(super) role: Role,
    pub(super) user: UserName,
    /// The user's epoch.
    pub(super) epoch: u64,
    /// The node's revision when it issued the ticket.
    pub(super) revision: Revision,
    pub(super) ticket: Ticket,
}

impl Login {
    /// Returns whether the login is valid for a node with this view.
    pub(super) fn holds(&self, instance: InstanceId, view: &View) -> bool {
        view.user(self.role, &self.user).is_some_and(|user| user.epoch == self.epoch)
            && view.logouts.get(&instance).is_none_or(|logout| self.revision >= *logout)
    }
}

/// A client process.
pub(super) struct Client {
    pub(super) hello: Hello,
    pub(super) connections: BTreeMap<NodeId, Conn>,
    pub(super) login: Option<Login>,
    /// What its next login tells the node.
    pub(super) earlier_login: EarlierLogin,
    /// The revision of its last acknowledged logout.
    pub(super) logged_out: Revision,
}

/// A connection of a client.
pub(super) struct Conn {
    pub(super) connection: Connection,
    /// The login that the node last accepted.
    pub(super) attached_login: Option<Login>,
}

/// An answer, with the state that determines whether it's correct.
pub(super) struct ObservedReply {
    pub(super) node: Arc<Node>,
    /// The node's view.
    pub(super) view: View,
    /// The complete view, which a node that hadn't answered lately may have used.
    pub(super) late: Option<View>,
    /// The login that the node had to assume.
    pub(super) who: Option<Login>,
    pub(super) reply: Reply,
    /// Whether the node was reliable before and after the request.
    pub(super) healthy: bool,
    /// The number of nodes with all changes, before and after the request.
    pub(super) connected_count: usize,
}

impl ObservedReply {
    /// Returns whether the table allows an operation by one of the possible views.
    pub(super) fn allows(&self, expected_operation: &ExpectedOperation<'_>) -> bool {
        self.views().any(|view| view.allows(self.who.as_ref(), expected_operation))
    }

    /// Returns the views that the node may have used.
    pub(super) fn views(&self) -> impl Iterator<Item = &View> {
        [&self.view].into_iter().chain(&self.late)
    }

    pub(super) fn is_ok(&self) -> bool {
        self.reply.result.is_ok()
    }

    pub(super) fn response(self) -> Option<Response> {
        self.reply.result.ok()
    }

    /// Returns the result in one word.
    pub(super) fn word(&self) -> String {
        match &self.reply.result {
            Ok(_) => "ok".to_owned(),
            Err(error) => error.code.to_string(),
        }
    }
}

impl Client {
    pub(super) fn new(number: u8, availability: Availability) -> Self {
        let id = InstanceId([number; 16]);
        let hello = Hello { availability, ..Hello::new(id) };
        Self {
            hello,
            connections: BTreeMap::new(),
            login: None,
            earlier_login: EarlierLogin::None,
            logged_out: 0,
        }
    }

    pub(super) fn instance(&self) -> InstanceId {
        self.hello.instance
    }

    /// Opens a connection to `node`, unless the client already has one.
    fn ensure_connected(&mut self, node: &Arc<Node>) -> Result<(), String> {
        if let Entry::Vacant(entry) = self.connections.entry(node.id()) {
            let connection = node.connect(&self.hello).map_err(|error| format!("no connection: {error}"))?.0;
            entry.insert(Conn { connection, attached_login: None });
        }
        Ok(())
    }
}

impl World {
    /// Sends a request over a client's connection.
    pub(super) fn ask(
        &mut self,
        client: usize,
        node: &Arc<Node>,
        extras: Option<Extras>,
        request: Request,
    ) -> Result<ObservedReply, String> {
        let (healthy, connected_count, now) =
            (self.is_healthy(node.id()), self.connected_count(), self.now());
        let mut view = View::of(node);
        let late = self.is_silent(node.id()).then(|| View::late(&self.before.content, node));
        let connected = self.is_connected(node.id());
        // Before it serves another machine's ticket, a daemon catches up, or fails to ask etcd.
        let is_unsure = self.several.is_some() && (self.is_stale() || !self.disk.is_calm());
        let attaches = self.rng.chance(900);
        let session = self.session;
        let client = &mut self.clients[client];
        let instance = client.instance();
        client.ensure_connected(node)?;
        let conn = client.connections.get_mut(&node.id()).expect("the client has just connected");
        let number = |login: &Option<Login>| login.as_ref().map(|login| login.number);
        // Without an attached login, the connection's last login applies.
        let attach = match &client.login {
            _ if number(&client.login) == number(&conn.attached_login) || !attaches => None,
            Some(login) => Some(Attach::Ticket(login.ticket.clone())),
            None => Some(Attach::Nobody),
        };
        if attach.is_some() {
            conn.attached_login = client.login.clone().filter(|login| login.ticket.expires > now);
        }
        let claimed = conn.attached_login.is_some() || matches!(attach, Some(Attach::Ticket(_)));
        // A node that has missed changes can't know whether a login has ended.
        let missed = |login: &Login| {
            let key = RecordKey::User(login.role, login.user.clone());
            let coordinator = self.cluster.as_ref().map(|cluster| &cluster.coordinator);
            !connected
                || coordinator
                    .is_some_and(|coordinator| coordinator.first_stale_record(node.id(), &[key]).is_some())
        };
        let in_doubt = conn.attached_login.as_ref().is_some_and(missed);
        let only_reads = request.is_idempotent();
        let envelope = Envelope { attach, session, extras: extras.map(Box::new), request };
        let reply = conn.connection.handle(envelope);
        if is_unsure && only_reads && reply.revision != view.revision {
            let state = self.disk.at(reply.revision).ok_or("the answer has a revision that never was")?;
            view = View::late(&*self.library.content(&state)?, node);
        }
        let holds_in =
            |view: &View| conn.attached_login.as_ref().is_some_and(|login| login.holds(instance, view));
        let holds = holds_in(&view);
        let holds_later = late.as_ref().filter(|_| is_unsure && !only_reads).map_or(holds, holds_in);
        let is_right = if is_unsure && conn.attached_login.is_some() {
            !reply.detached || connected && !(holds && holds_later)
        } else {
            reply.detached == (claimed && !holds && !in_doubt)
        };
        if !is_right {
            return Err(format!("the node says detached: {}, which is wrong", reply.detached));
        }
        if reply.detached {
            (client.login, conn.attached_login) = (None, None);
        }
        let who = conn.attached_login.clone().filter(|_| holds || holds_later);
        let healthy = healthy && self.is_healthy(node.id());
        if healthy && reply.readiness != Readiness::Ready {
            return Err(format!("a node that has everything calls itself {:?}", reply.readiness));
        }
        let connected_count = connected_count.min(self.connected_count());
        Ok(ObservedReply { node: Arc::clone(node), view, late, who, reply, healthy, connected_count })
    }

    /// Shows the ticket of a login that has just ended to all nodes, as a client does that has kept a copy.
    /// Only a node that calls itself stale may accept it.
    pub(super) fn show_ended_ticket(&self, client: usize, login: &Login) -> Result<(), String> {
        for node in self.daemons().flat_map(|(cluster, _)| cluster.nodes()) {
            let connected = node.connect(&self.clients[client].hello);
            let (mut connection, _) = connected.map_err(|error| format!("no connection: {error}"))?;
            let attach = Some(Attach::Ticket(login.ticket.clone()));
            let reply =
                connection.handle(Envelope { attach, session: 0, extras: None, request: Request::Renew });
            if reply.result.is_ok() && reply.readiness != Readiness::Stale {
                return Err(format!("node {} accepts a ticket after its logout", node.id().0));
            }
        }
        Ok(())
    }

    /// Closes all connections to a node.
    pub(super) fn hang_up(&mut self, node: NodeId) {
        for client in &mut self.clients {
            client.connections.remove(&node);
        }
        self.session_keys.retain(|key| key.node != node);
    }
}
