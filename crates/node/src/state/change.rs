//! Changes to the cluster's state, and the trait that commits them.
//!
//! Commits are optimistic. A node builds a change from its own copy of the state, and lists the record
//! versions that it has relied on. The commit fails with a conflict if one of these records has changed in
//! the meantime.

use strongroom_model::{Error, Handle, Role, UserName};

use super::{CommitConstraint, Record, RecordKey, TicketAuthorization, TicketOrigin};

/// The number of a committed change. A record's version is the revision that last wrote it.
pub type Revision = u64;

/// The version of a record that a change expects at its commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The record doesn't exist.
    Absent,
    /// The record exists.
    Present,
    /// The record was last written by this revision.
    Version(Revision),
    /// The record has any version, or doesn't exist.
    Anything,
}

impl Expect {
    /// Returns whether a record meets the expectation. `version` is the revision that last wrote the record,
    /// or `None` if the record doesn't exist.
    pub fn is_met(self, version: Option<Revision>) -> bool {
        match self {
            Self::Absent => version.is_none(),
            Self::Present => version.is_some(),
            Self::Version(expected) => version == Some(expected),
            Self::Anything => true,
        }
    }
}

/// A write or a deletion of one record.
#[derive(Clone, Debug)]
pub struct Write {
    /// The record's key.
    pub key: RecordKey,
    /// The expected version of the record at the commit.
    pub expect: Expect,
    /// The record's new content, or `None` to delete the record.
    pub record: Option<Record>,
}

/// A set of writes that is committed atomically.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The writes, at most one for each key.
    pub writes: Vec<Write>,
    /// Records that the change depends on without writing them, with their expected versions.
    pub checks: Vec<(RecordKey, Expect)>,
    /// Conditions that the whole state must meet after the change.
    pub constraints: Vec<CommitConstraint>,
}

impl Change {
    /// Creates a change of one record.
    pub fn of(key: RecordKey, expect: Expect, record: Option<Record>) -> Self {
        Self::default().and(key, expect, record)
    }

    /// Adds a write, or a deletion if `record` is `None`.
    #[must_use]
    pub fn and(mut self, key: RecordKey, expect: Expect, record: Option<Record>) -> Self {
        self.writes.push(Write { key, expect, record });
        self
    }

    /// Makes the change depend on the version of a record that the change doesn't write.
    #[must_use]
    pub fn given(mut self, key: RecordKey, expect: Expect) -> Self {
        self.checks.push((key, expect));
        self
    }

    /// Adds a constraint that the state must meet after the change.
    #[must_use]
    pub fn with_constraint(mut self, constraint: CommitConstraint) -> Self {
        self.constraints.push(constraint);
        self
    }
}

/// A committed change, as all replicas apply it.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The change's sequence number, which is one higher than that of the previous change.
    pub revision: Revision,
    /// The written records; `None` for deleted ones.
    pub writes: Vec<(RecordKey, Option<Record>)>,
}

/// The reason why a commit failed. No part of a failed change is applied.
#[derive(Clone, Debug)]
pub enum CommitError {
    /// A record that the change depends on has changed. The caller should rebuild the change from the current
    /// state, and retry.
    Conflict,
    /// The store failed. The code is `CKR_DEVICE_MEMORY` if the store is full, and `CKR_DEVICE_ERROR`
    /// otherwise.
    Failed(Error),
}

/// A node's connection to its cluster.
///
/// A cluster can span several machines. A *ticket* proves a login to any node, so a logout must reach every
/// node that may accept the ticket. The methods with default implementations aren't needed by a cluster whose
/// nodes are always up to date.
pub trait ClusterHandle: Send + Sync {
    /// Makes a change durable, and applies it to all connected nodes, including this node, before returning.
    ///
    /// The caller must not hold a lock on the node's replica. The commit of a logout doesn't wait for other
    /// machines, so the caller must follow it with [`Self::sync_logout`].
    ///
    /// # Errors
    ///
    /// Fails if the change conflicts with another change, or if the store fails.
    fn commit(&self, change: Change) -> Result<Revision, CommitError>;

    /// Returns a handle that no token object has ever had. The handle is at most [`Handle::MAX_TOKEN`].
    ///
    /// # Errors
    ///
    /// Fails if a new range of handles must be reserved, and the store can't record the reservation.
    fn fresh_handle(&self) -> Result<Handle, Error>;

    /// Returns the cluster's nodes, and the [membership epoch](Self::epoch) of that list.
    fn members(&self) -> (Vec<strongroom_wire::Member>, u64);

    /// Returns the membership epoch: the version of the node list, which grows whenever a node is added,
    /// moved or removed. The node calls this method for each request.
    fn epoch(&self) -> u64;

    /// Returns the number of connected nodes. If a client requires its token keys to be on two nodes, the
    /// node calls this method for each use of such a key.
    fn connected_count(&self) -> usize;

    /// Returns whether this node receives the cluster's changes. A disconnected node's state may be stale.
    fn is_connected(&self) -> bool;

    /// Returns whether a node on any machine would miss a change that is committed now. A stopped node counts
    /// as disconnected.
    fn has_disconnected_nodes(&self) -> bool {
        false
    }

    /// Returns the latest revision that has reached every node that may respond to clients. The node calls
    /// this method for each request.
    fn synced_revision(&self) -> Revision {
        Revision::MAX
    }

    /// Waits until a revision has reached every node that may respond to clients.
    ///
    /// A response that reveals the revision must not be sent earlier. Otherwise a client could see a change
    /// on one node, and then miss the change on another node. Other machines may still be missing logouts
    /// when this method returns.
    fn sync(&self, _revision: Revision) {}

    /// Returns the ID of this machine, if the cluster can span several machines.
    fn machine(&self) -> Option<[u8; 16]> {
        None
    }

    /// Ensures that this node can't miss a logout of a ticket: the node receives all earlier logouts, and
    /// later logouts wait for it. Returns `false` on failure, in which case the node counts as disconnected.
    ///
    /// The node calls this method for each request with a login. `_authorization` caches the result, so
    /// normally only the first call is slow. The caller must not hold a lock on the node's replica.
    fn authorize_ticket(&self, _origin: &TicketOrigin, _authorization: &mut TicketAuthorization) -> bool {
        true
    }

    /// Waits until the revision of a ticket's logout has reached every node that may accept the ticket.
    /// [`Revision::MAX`] means the latest revision.
    fn sync_logout(&self, _revision: Revision, _origin: &TicketOrigin) {}

    /// Checks that this node has the current versions of the given user and policy records.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED` if the node missed a change of one of the records while it was disconnected.
    fn check_not_stale(&self, _keys: &[RecordKey]) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether a user is logged in on another connected node.
    fn is_logged_in(&self, _role: Role, _user: &UserName) -> bool {
        false
    }

    /// Copies a user's record and the policy to the nodes that have missed a change of these records.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if there's no such user, `CKR_DEVICE_ERROR` if a node is disconnected.
    fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error>;
}
