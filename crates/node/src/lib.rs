//! A node: one HSM with its users, objects and sessions.
//!
//! A node does no I/O. It commits changes through a [`state::ClusterHandle`], and reads the time from a [`Clock`]. It doesn't
//! trust clients: it checks roles, ownership, attributes, usages and limits for each request.

#![forbid(unsafe_code)]

mod access;
mod announced;
pub mod audit;
mod builtin;
mod client_trust;
mod cluster_limits;
mod connection;
mod count;
mod crypt;
mod derivation;
mod encapsulation;
mod key_access;
mod key_material;
mod keys;
mod masked;
mod name_collisions;
mod namesakes;
mod node;
mod object;
mod object_creation;
mod objects;
mod occupancy;
mod overview;
mod process_group;
mod quorum;
mod rehearsal;
mod request_table;
pub mod rules;
mod search;
mod sharing;
mod staleness;
pub mod state;
mod ticket;
mod unique_ids;
mod users;
mod wrapping;

pub use connection::Connection;
pub use name_collisions::NameCollision;
pub use node::{Clock, Node, NodeParts, PasswordLimits, TokenHost};
pub use object::StoredObject;
pub use occupancy::Occupancy;
pub use overview::UserOverview;
pub use users::check_name;
