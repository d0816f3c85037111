//! The cluster's state: records, changes, and each node's in-memory copy of the state, which is called a
//! replica.
//!
//! The state is a map from [`RecordKey`] to [`Record`]. A node builds a [`Change`] from its [`Replica`], and
//! commits the change through the [`ClusterHandle`]. The cluster then sends an [`Update`] to every node.

mod change;
mod commit_constraint;
mod identity;
mod index;
mod masking_keys;
mod record;
mod replica;
mod stored;
mod ticket_authorization;
mod update;

pub use change::{Change, ClusterHandle, CommitError, Committed, Expect, Revision, Write};
pub use commit_constraint::{CommitConstraint, Counted, Pending};
pub use identity::{ClientTrust, Identity, TrustAnchor};
pub(crate) use index::Index;
pub use masking_keys::{LoginId, MaskingKeySet, MaskingKeys};
pub use record::{Policy, QuorumToken, Record, RecordKey, Revocation, User};
pub use replica::Replica;
pub(crate) use replica::Versioned;
pub(crate) use stored::parse_user_name;
pub use ticket_authorization::{TicketAuthorization, TicketOrigin};
pub use update::{Update, Written};
