//! A node: one HSM with its users, objects and sessions.
//!
//! A node does no I/O. It commits changes through a [`state::ClusterHandle`], and reads the time from a [`Clock`]. It doesn't
//! trust clients: it checks roles, ownership, attributes, usages and limits for each request.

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

pub use node::{Clock, Node, NodeParts, PasswordLimits, TokenHost};
pub use objects::name_collisions::NameCollision;
pub use objects::stored_object::StoredObject;
pub use overview::UserOverview;
pub use requests::connection::Connection;
pub use sessions::occupancy::Occupancy;
pub use users::check_name;
