//! What differs for the nodes of a token in SoftHSM's place.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::peer::Peer;

/// Who may connect to a token's nodes. Their sockets are open to all users, but the token's directory isn't.
#[derive(Debug)]
pub struct TokenPolicy {
    users: Mutex<BTreeSet<u32>>,
    pub(crate) skipped_handles: u32,
}

impl TokenPolicy {
    /// Creates a policy that admits nobody. The nodes skip so many handles of session objects.
    pub fn new(skipped_handles: u32) -> Self {
        Self { users: Mutex::default(), skipped_handles }
    }

    /// Admits the processes of a user from now on.
    pub fn admit(&self, user: u32) {
        self.users.lock().insert(user);
    }

    pub(crate) fn admits(&self, peer: &Peer) -> bool {
        matches!(peer, Peer::Unix { uid, .. } if self.users.lock().contains(uid))
    }
}
