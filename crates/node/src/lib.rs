//! A node: one emulated HSM. The nodes of a cluster have the same users and token objects, and each node has
//! its own session objects.
//!
//! A node does no I/O. It commits changes through a [`state::ClusterHandle`], and reads the time from a
//! [`Clock`]. A node doesn't trust its clients: it checks roles, ownership, attributes, usages and limits for
//! each request.
//!
//! A request enters at [`Connection::handle`], which authenticates the client and calls the request's
//! handler. The handlers are grouped by subject in `keys`, `objects`, `quorum` and `users`.

#![forbid(unsafe_code)]

mod access;
pub mod audit;
mod client_trust;
mod cluster_limits;
mod keys;
mod masked;
mod node;
mod objects;
mod overview;
mod quorum;
mod requests;
pub mod rules;
mod sessions;
pub mod state;
mod users;

pub use node::{Clock, Node, NodeParts, TokenHost};
pub use objects::name_collisions::NameCollision;
pub use objects::stored_object::StoredObject;
pub use overview::UserOverview;
pub use requests::connection::Connection;
pub use sessions::occupancy::Occupancy;
pub use users::{PasswordLengthError, PasswordLimits, check_name};
