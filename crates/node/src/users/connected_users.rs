//! The users who are logged in on this node's connections.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use strongroom_model::{Role, UserName};

use crate::node::Node;
use crate::state::LoginId;
use crate::users::ticket::Principal;

/// The users of this node's connections.
#[derive(Default)]
pub(crate) struct ConnectedUsers {
    next: AtomicU64,
    principals: Mutex<HashMap<u64, Principal>>,
}

/// The number of a connection.
pub(crate) struct ConnectionId(u64);

impl ConnectedUsers {
    pub(crate) fn new_connection_id(&self) -> ConnectionId {
        ConnectionId(self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Sets the user of a connection.
    pub(crate) fn set(&self, connection_id: &ConnectionId, principal: Option<&Principal>) {
        let mut principals = self.principals.lock();
        match principal {
            Some(principal) => principals.insert(connection_id.0, principal.clone()),
            None => principals.remove(&connection_id.0),
        };
    }
}

impl Node {
    /// Returns whether a user has a valid login on a connection to this node. Connections to other nodes don't count.
    pub fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        let principals: Vec<Principal> = {
            let principals = self.auth.connected_users.principals.lock();
            let same = |principal: &&Principal| principal.role == role && principal.user == *user;
            principals.values().filter(same).cloned().collect()
        };
        let now = self.clock.now();
        let replica = self.replica.read();
        principals.iter().any(|principal| principal.is_valid(&replica) && !principal.has_expired(now))
    }

    /// Returns the number of processes whose valid logins are on connections to this node.
    pub(crate) fn login_count(&self) -> usize {
        let principals: Vec<Principal> =
            self.auth.connected_users.principals.lock().values().cloned().collect();
        let now = self.clock.now();
        let replica = self.replica.read();
        let valid =
            principals.iter().filter(|principal| principal.is_valid(&replica) && !principal.has_expired(now));
        valid.map(Principal::instance).collect::<HashSet<_>>().len()
    }

    /// Returns the ids of the logins on connections to this node.
    pub fn login_ids(&self) -> Vec<LoginId> {
        self.auth.connected_users.principals.lock().values().map(Principal::id).collect()
    }

    /// Returns the users with a valid login on a connection to this node.
    pub fn logged_in(&self) -> BTreeSet<(Role, UserName)> {
        let users: BTreeSet<_> =
            self.auth.connected_users.principals.lock().values().map(Principal::role_and_name).collect();
        users.into_iter().filter(|(role, user)| self.is_logged_in(*role, user)).collect()
    }
}
