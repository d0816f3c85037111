//! Chooses and performs the next step.

use std::sync::Arc;

use strongroom_node::Node;

use super::action::Action;
use super::world::World;

/// The kinds of steps.
#[derive(Clone, Copy)]
enum Act {
    LogIn,
    LogOut,
    MakeKey,
    UseKey,
    Find,
    Relabel,
    Share,
    Destroy,
    Persist,
    Copy,
    Look,
    CloseSession,
    MakeUser,
    ChangePassword,
    DeleteUser,
    Users,
    Together,
    Quorum,
    InitToken,
    Cut,
    Heal,
    Stop,
    Start,
    Add,
    Remove,
    Replicate,
    NetworkFaults,
    Tick,
    Pass,
    HangUp,
    Store,
    Crash,
}

/// The weight of each kind.
const WEIGHTS: [(usize, Act); 32] = [
    (60, Act::LogIn),
    (12, Act::LogOut),
    (90, Act::MakeKey),
    (110, Act::UseKey),
    (40, Act::Find),
    (30, Act::Relabel),
    (50, Act::Share),
    (40, Act::Destroy),
    (15, Act::Persist),
    (15, Act::Copy),
    (30, Act::Look),
    (6, Act::CloseSession),
    (20, Act::MakeUser),
    (25, Act::ChangePassword),
    (15, Act::DeleteUser),
    (10, Act::Users),
    (15, Act::Together),
    (90, Act::Quorum),
    (1, Act::InitToken),
    (30, Act::Cut),
    (50, Act::Heal),
    (20, Act::Stop),
    (30, Act::Start),
    (10, Act::Add),
    (8, Act::Remove),
    (15, Act::Replicate),
    (30, Act::NetworkFaults),
    (30, Act::Tick),
    (25, Act::Pass),
    (10, Act::HangUp),
    (10, Act::Store),
    (14, Act::Crash),
];

impl World {
    /// Performs the next step.
    ///
    /// # Errors
    ///
    /// A message, if an answer was impossible.
    pub(super) fn act(&mut self) -> Result<Action, String> {
        self.doing = "the daemon".to_owned();
        self.session = self.rng.weighted(&[(2, 1), (1, 2)]);
        self.choose_daemon();
        self.disk.next_step();
        self.was_broken = self.disk.is_broken();
        if self.cluster.is_none() {
            self.disk.recover();
            return self.crash();
        }
        if self.planted.is_some()
            && let Some(action) = self.plant()
        {
            return Ok(action);
        }
        // A failed store works again only after a restart of the daemon.
        if self.disk.is_broken() && self.rng.chance(300) {
            return self.crash();
        }
        if self.several.is_some() && self.rng.chance(80) {
            return match self.rng.weighted(&[(5, 0), (2, 1), (1, 2)]) {
                0 => Ok(self.trouble_store()),
                1 => Ok(self.pause()),
                _ => self.restore_snapshot(),
            };
        }
        match self.rng.weighted(&WEIGHTS) {
            Act::Cut => self.cut(),
            Act::Heal => self.heal(),
            Act::Stop => self.stop(),
            Act::Start => self.start(),
            Act::Add => self.add(),
            Act::Remove => self.remove(),
            Act::NetworkFaults => Ok(self.network_faults()),
            Act::Tick => Ok(self.tick()),
            Act::Pass => Ok(self.let_time_pass()),
            Act::Store => Ok(self.trouble_store()),
            Act::Crash => self.crash(),
            act => self.act_as_client(act),
        }
    }

    /// Chooses a client and a node, and performs a step in which that client sends requests.
    fn act_as_client(&mut self, act: Act) -> Result<Action, String> {
        let officers = matches!(act, Act::DeleteUser | Act::Replicate | Act::MakeUser | Act::ChangePassword);
        let any = self.rng.chance(150);
        let client = match self.rng.below(self.clients.len()) {
            // The first client is an officer's.
            _ if officers && !any => 0,
            0 if !any && !matches!(act, Act::LogIn | Act::Quorum | Act::Find | Act::LogOut) => 1,
            client => client,
        };
        let Some(node) = self.some_node(client) else {
            return Ok(Action::new("nobody", "no node runs"));
        };

        let wants_login = matches!(
            act,
            Act::MakeKey
                | Act::UseKey
                | Act::Find
                | Act::Share
                | Act::Destroy
                | Act::Quorum
                | Act::DeleteUser
        );
        let act = if wants_login && self.clients[client].login.is_none() && self.rng.chance(700) {
            Act::LogIn
        } else {
            act
        };

        let (number, at) = (client + 1, node.id().0);
        self.doing = format!("client {number} at node {at}");
        match act {
            Act::LogIn => self.log_in(client, &node),
            Act::LogOut => self.log_out(client, &node),
            Act::MakeKey => self.make_key(client, &node),
            Act::UseKey => self.use_key(client, &node),
            Act::Find => self.find(client, &node),
            Act::Relabel => self.relabel(client, &node),
            Act::Share => self.share(client, &node),
            Act::Destroy => self.destroy(client, &node),
            Act::Persist => self.persist(client, &node),
            Act::Copy => self.copy(client, &node),
            Act::Look => self.look(client, &node),
            Act::CloseSession => self.close_session(client, &node),
            Act::MakeUser => self.make_user(client, &node),
            Act::ChangePassword => self.change_password(client, &node),
            Act::DeleteUser => self.delete_user(client, &node),
            Act::Users => self.list_users(client, &node),
            Act::Together => self.change_users_together(),
            Act::Quorum => self.quorum(client, &node),
            Act::InitToken => self.init_token(client, &node),
            Act::Replicate => self.replicate(client, &node),
            _ => Ok(self.let_go(client, &node)),
        }
    }

    /// Chooses a node, mostly one that the client is connected to.
    fn some_node(&mut self, client: usize) -> Option<Arc<Node>> {
        let mut nodes = self.running();
        if self.rng.chance(600) && nodes.iter().any(|node| self.is_connected(node.id())) {
            nodes.retain(|node| self.is_connected(node.id()));
        }
        if self.rng.chance(500) {
            let known = &self.clients[client].connections;
            let near: Vec<_> = nodes.iter().filter(|node| known.contains_key(&node.id())).cloned().collect();
            if !near.is_empty() {
                nodes = near;
            }
        }
        self.rng.pick(&nodes).cloned()
    }
}
