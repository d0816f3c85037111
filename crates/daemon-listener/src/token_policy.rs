//! Decides which operating system users may connect to a daemon's nodes in SoftHSM mode. In that mode, the
//! daemon serves a token that is stored in one of SoftHSM's token directories.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_node::TokenHost;

use crate::peer::Peer;

/// The users who may connect to a token's nodes in SoftHSM mode.
///
/// The permissions of the token's directory decide who may use the token, but the nodes' sockets are open to
/// all users. The daemon therefore authorizes a user who has proved read access to the directory, and the
/// listener checks each connection against this list.
pub struct TokenPolicy {
    authorized_uids: Mutex<BTreeSet<u32>>,
    /// The daemon's callbacks for the token, such as for unlocking it. The listener passes them to each node.
    pub(crate) host: Arc<dyn TokenHost>,
}

impl TokenPolicy {
    /// Creates a policy that authorizes no user yet.
    pub fn new(host: Arc<dyn TokenHost>) -> Self {
        Self { authorized_uids: Mutex::default(), host }
    }

    /// Allows all processes of the user `uid` to connect.
    pub fn authorize(&self, uid: u32) {
        self.authorized_uids.lock().insert(uid);
    }

    /// Returns whether `peer` is a local process of an authorized user.
    pub(crate) fn is_authorized(&self, peer: &Peer) -> bool {
        matches!(peer, Peer::Unix { uid, .. } if self.authorized_uids.lock().contains(uid))
    }
}

impl fmt::Debug for TokenPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenPolicy").field("users", &self.authorized_uids).finish_non_exhaustive()
    }
}
