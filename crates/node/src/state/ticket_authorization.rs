//! Tracks which machines of a cluster may accept a ticket, so that a logout waits only for those machines.

use std::any::Any;

use strongroom_wire::InstanceId;

/// The process group and the machine of the login that a ticket proves. A renewed ticket has the same origin.
#[derive(Clone, Copy, Debug)]
pub struct TicketOrigin {
    /// The processes that can use the ticket.
    pub process_group: InstanceId,
    /// The machine that checked the password. This machine accepts the ticket without notifying the other
    /// machines. With `None`, every machine notifies the others, and the logout waits for all machines.
    pub machine: Option<[u8; 16]>,
}

/// The cluster's record that a connection may use its ticket. The connection stores this value, but only the
/// cluster reads and writes the fields.
#[derive(Debug, Default)]
pub struct TicketAuthorization {
    /// The number of the store for which the ticket is authorized, or 0 if it isn't authorized yet.
    pub store_number: u64,
    /// A guard that is set in a cluster on several machines, unless the ticket names this machine as its
    /// origin. Logouts wait for this machine until the guard is dropped.
    pub remote_login: Option<Box<dyn Any + Send + Sync>>,
}
