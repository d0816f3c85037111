//! Counts the resources that clients use on a node, for the daemon's metrics.
//!
//! The PKCS#11 module opens and closes sessions locally, without a request. A node therefore knows only the
//! sessions that have a session object or a multi-part operation on the node.

use crate::node::Node;

/// A snapshot of the resources that clients use on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// The number of connected processes. Each forked child counts separately.
    pub clients: usize,
    /// The number of valid logins on the node's connections. A process and its forked children share one
    /// login.
    pub logins: usize,
    /// The number of sessions that have session objects or multi-part operations on the node.
    pub sessions_with_state: usize,
    /// The number of session objects.
    pub session_objects: usize,
    /// The number of unfinished multi-part operations.
    pub operations: usize,
}

impl Node {
    /// Counts the resources that clients currently use.
    pub fn occupancy(&self) -> Occupancy {
        let mut occupancy = Occupancy { logins: self.login_count(), ..Occupancy::default() };
        for process_group in self.process_groups() {
            process_group.add_occupancy(&mut occupancy);
        }
        occupancy
    }
}
