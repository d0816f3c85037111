//! What differs for the nodes of a token in SoftHSM's place.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_node::TokenHost;

use crate::peer::Peer;

/// Who may connect to a token's nodes. Their sockets are open to all users, but the token's directory isn't.
pub struct TokenPolicy {
    users: Mutex<BTreeSet<u32>>,
    pub(crate) host: Arc<dyn TokenHost>,
}

impl TokenPolicy {
    /// Creates a policy that admits nobody.
    pub fn new(host: Arc<dyn TokenHost>) -> Self {
        Self { users: Mutex::default(), host }
    }

    /// Admits the processes of a user from now on.
    pub fn admit(&self, user: u32) {
        self.users.lock().insert(user);
    }

    pub(crate) fn admits(&self, peer: &Peer) -> bool {
        matches!(peer, Peer::Unix { uid, .. } if self.users.lock().contains(uid))
    }
}

impl fmt::Debug for TokenPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenPolicy").field("users", &self.users).finish_non_exhaustive()
    }
}
