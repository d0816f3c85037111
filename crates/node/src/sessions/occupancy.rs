//! What clients occupy on a node, for metrics.
//!
//! The module opens and closes sessions without a request, so a node knows only those that have left something on it.

use crate::node::Node;

/// What clients occupy on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// The connected processes. Each fork counts.
    pub clients: usize,
    /// The valid logins on its connections. A process shares one with its forks.
    pub logins: usize,
    /// The sessions that have session objects or multi-part operations on the node.
    pub sessions_with_state: usize,
    /// The session objects.
    pub session_objects: usize,
    /// The multi-part operations that haven't ended.
    pub operations: usize,
}

impl Node {
    /// Returns what clients occupy now.
    pub fn occupancy(&self) -> Occupancy {
        let mut occupancy = Occupancy { logins: self.login_count(), ..Occupancy::default() };
        for process_group in self.process_groups() {
            process_group.add_occupancy(&mut occupancy);
        }
        occupancy
    }
}
