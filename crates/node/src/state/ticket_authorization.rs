//! Tracks which machines of a cluster may accept a ticket, so that a logout waits only for those machines.
//!
//! A ticket is an encrypted proof of a login, which a client can present to any node. The machine that
//! checked the password can accept the ticket right away. Any other machine first registers a *remote login*,
//! so that the logout knows to wait for it.

use std::any::Any;

use strongroom_wire::InstanceId;

/// The process group and the machine of the login that a ticket proves. A renewed ticket has the same origin.
#[derive(Clone, Copy, Debug)]
pub struct TicketOrigin {
    /// The processes that can use the ticket.
    pub process_group: InstanceId,
    /// The machine that checked the password, and therefore needn't register a remote login. With `None`,
    /// every machine must register, and the logout waits for all machines.
    pub machine: Option<[u8; 16]>,
}

/// A cache of the cluster's decision that a connection may use its ticket. The connection stores this value,
/// but only the cluster reads and writes the fields.
#[derive(Debug, Default)]
pub struct TicketAuthorization {
    /// Identifies the database in which the ticket was authorized, or is 0 if it isn't authorized yet. The
    /// cluster's number grows when it moves to another database, which invalidates the authorization.
    pub store_number: u64,
    /// The registration of a remote login, if this machine needs one. Logouts wait for this machine until the
    /// value is dropped.
    pub remote_login: Option<Box<dyn Any + Send + Sync>>,
}
