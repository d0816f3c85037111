//! What a cluster on several machines must know of a ticket, so that a logout waits only for the machines that may serve it.

use std::any::Any;

use strongroom_wire::InstanceId;

/// Where a ticket comes from. Renewals don't change it.
#[derive(Clone, Copy, Debug)]
pub struct TicketOrigin {
    /// The processes that can use the ticket.
    pub process_group: InstanceId,
    /// The machine that checked the password, and serves the ticket without telling the others. With `None`, each machine tells
    /// them, and the logout waits for all.
    pub machine: Option<[u8; 16]>,
}

/// The cluster's note that a connection may use its ticket. Only the cluster reads and writes the members.
#[derive(Debug, Default)]
pub struct Admission {
    /// The number of the store for which it holds; 0 for none.
    pub store_number: u64,
    /// Makes logouts wait for this machine, until it's dropped.
    pub guest: Option<Box<dyn Any + Send + Sync>>,
}
