//! The users who are logged in on this node's connections.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use strongroom_model::{Role, UserName};

use super::ticket::Principal;
use crate::node::Node;
use crate::state::LoginId;

/// Maps each authenticated connection of this node to its login, which is represented by a [`Principal`].
#[derive(Default)]
pub(crate) struct ConnectedUsers {
    next_id: AtomicU64,
    principals: Mutex<HashMap<u64, Principal>>,
}

/// Identifies a connection in [`ConnectedUsers`].
pub(crate) struct ConnectionId(u64);

impl ConnectedUsers {
    pub(crate) fn new_connection_id(&self) -> ConnectionId {
        ConnectionId(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    /// Sets the login of a connection, or removes the connection's entry if `principal` is `None`.
    pub(crate) fn set(&self, connection_id: &ConnectionId, principal: Option<&Principal>) {
        let mut principals = self.principals.lock();
        match principal {
            Some(principal) => principals.insert(connection_id.0, principal.clone()),
            None => principals.remove(&connection_id.0),
        };
    }
}

impl Node {
    /// Returns whether a user has a valid login on a connection to this node. Connections to other nodes
    /// don't count.
    pub fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        // The logins are copied, so that their lock is released before the replica is locked.
        let logins: Vec<Principal> = {
            let principals = self.auth.connected_users.principals.lock();
            principals.values().filter(|principal| principal.is_user(role, user)).cloned().collect()
        };

        let now = self.clock.now();
        let replica = self.replica.read();
        logins.iter().any(|login| login.is_valid(&replica) && !login.has_expired(now))
    }

    /// Returns the number of valid logins on connections to this node. Connections that share the login of
    /// one process count once.
    pub(crate) fn login_count(&self) -> usize {
        let logins: Vec<Principal> = self.auth.connected_users.principals.lock().values().cloned().collect();

        let now = self.clock.now();
        let replica = self.replica.read();
        let valid_logins = logins.iter().filter(|login| login.is_valid(&replica) && !login.has_expired(now));
        valid_logins.map(Principal::instance).collect::<HashSet<_>>().len()
    }

    /// Returns the IDs of the logins on connections to this node, without checking that they are still valid.
    pub fn login_ids(&self) -> Vec<LoginId> {
        self.auth.connected_users.principals.lock().values().map(Principal::id).collect()
    }

    /// Returns the users who have a valid login on a connection to this node.
    pub fn logged_in(&self) -> BTreeSet<(Role, UserName)> {
        let users: BTreeSet<_> =
            self.auth.connected_users.principals.lock().values().map(Principal::role_and_name).collect();
        users.into_iter().filter(|(role, user)| self.is_logged_in(*role, user)).collect()
    }
}
