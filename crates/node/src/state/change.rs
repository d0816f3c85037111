//! Changes to the cluster's state, and the trait that commits them.

use strongroom_model::{Error, Handle, Role, UserName};

use super::{Admission, CommitConstraint, Record, RecordKey, TicketOrigin};

/// The number of a committed change. A record's version is the revision that last wrote it.
pub type Revision = u64;

/// The version of a record that a change expects at its commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The record doesn't exist.
    Absent,
    /// The record exists.
    Present,
    /// This revision was the last to write the record.
    Version(Revision),
    /// Any version, or none.
    Anything,
}

impl Expect {
    /// Returns whether a record meets the expectation. `version` is the revision that last wrote it; `None` if it doesn't exist.
    pub fn is_met(self, version: Option<Revision>) -> bool {
        match self {
            Self::Absent => version.is_none(),
            Self::Present => version.is_some(),
            Self::Version(expected) => version == Some(expected),
            Self::Anything => true,
        }
    }
}

/// One record written or, with `None`, deleted.
#[derive(Clone, Debug)]
pub struct Write {
    /// The record's key.
    pub key: RecordKey,
    /// The expected version of the record at the commit.
    pub expect: Expect,
    /// Its new content.
    pub record: Option<Record>,
}

/// A set of writes that is committed whole or not at all.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The writes; at most one per key.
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

    /// Adds a write.
    #[must_use]
    pub fn and(mut self, key: RecordKey, expect: Expect, record: Option<Record>) -> Self {
        self.writes.push(Write { key, expect, record });
        self
    }

    /// Adds a check of a record that it doesn't write.
    #[must_use]
    pub fn given(mut self, key: RecordKey, expect: Expect) -> Self {
        self.checks.push((key, expect));
        self
    }

    /// Adds a constraint.
    #[must_use]
    pub fn demanding(mut self, constraint: CommitConstraint) -> Self {
        self.constraints.push(constraint);
        self
    }
}

/// A committed change, as all replicas apply it.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The number of the change: that of the previous one plus 1.
    pub revision: Revision,
    /// The written records; `None` for deleted ones.
    pub writes: Vec<(RecordKey, Option<Record>)>,
}

/// The reasons why a change isn't committed. No part of it is then.
#[derive(Clone, Debug)]
pub enum CommitError {
    /// A record has changed that the change depends on: decide again with the current state.
    Conflict,
    /// The store failed: with `CKR_DEVICE_MEMORY` if it's full, else with `CKR_DEVICE_ERROR`.
    Failed(Error),
}

/// A node's connection to its cluster.
pub trait ClusterHandle: Send + Sync {
    /// Makes a change durable and applies it to all connected nodes, this one included, before it returns. Must not be called
    /// with a lock on the node's replica. For a logout, only [`Self::settle_logout`] waits for other machines.
    ///
    /// # Errors
    ///
    /// See [`CommitError`].
    fn commit(&self, change: Change) -> Result<Revision, CommitError>;

    /// Returns a handle that no token object has had, at most [`Handle::MAX_TOKEN`].
    ///
    /// # Errors
    ///
    /// Those of the store, if it has to reserve a new range of handles.
    fn fresh_handle(&self) -> Result<Handle, Error>;

    /// Returns the cluster's nodes and the epoch of their list.
    fn members(&self) -> (Vec<strongroom_wire::Member>, u64);

    /// Returns the epoch of the list of nodes, which grows with each node that is added, moved or removed. Called for each
    /// request.
    fn epoch(&self) -> u64;

    /// Returns how many nodes are connected. Called for requests that use token keys, if the client requires that
    /// two nodes have them.
    fn connected_count(&self) -> usize;

    /// Returns whether this node receives changes. If not, its state may be stale.
    fn is_connected(&self) -> bool;

    /// Returns whether a node on any machine would miss a change now. Stopped nodes count.
    fn has_disconnected_nodes(&self) -> bool {
        false
    }

    /// Returns the last revision that every node has. Nodes that may not answer don't count. Called for each request.
    fn settled(&self) -> Revision {
        Revision::MAX
    }

    /// Waits until all nodes that may answer have a revision. An answer that reveals it must not be sent earlier, or else a client
    /// could see a change on one node, and then its absence on another. Other machines may still lack logouts.
    fn settle(&self, _revision: Revision) {}

    /// Returns the id of this machine, if the cluster can have several.
    fn machine(&self) -> Option<[u8; 16]> {
        None
    }

    /// Makes sure that this node has the earlier logouts of a ticket, and that later ones wait for it. Returns false if that fails:
    /// then the node counts as disconnected. Called for each request with a login, and slow only with a new `admission`. Must not
    /// be called with a lock on the node's replica.
    fn admit(&self, _origin: &TicketOrigin, _admission: &mut Admission) -> bool {
        true
    }

    /// Waits until all nodes that may serve a ticket have the revision of its logout; [`Revision::MAX`] stands for the last one.
    fn settle_logout(&self, _revision: Revision, _origin: &TicketOrigin) {}

    /// Checks that none of these records of users and policy is stale on this node.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED` if it missed a change of one while it was disconnected.
    fn must_not_be_stale(&self, _keys: &[RecordKey]) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether a user is logged in on another connected node.
    fn is_logged_in(&self, _role: Role, _user: &UserName) -> bool {
        false
    }

    /// Copies a user's record and the policy to the nodes on which they are stale.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if there's no such user, `CKR_DEVICE_ERROR` if a node is disconnected.
    fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error>;
}
