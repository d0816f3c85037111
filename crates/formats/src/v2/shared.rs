//! The records through which the daemons of several machines coordinate in etcd. A local store has none of
//! them.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use crate::cbor::blob;

/// The record that describes a store's latest commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Head {
    /// The store's revision before the commit.
    #[n(0)]
    pub base: u64,
    /// The store's revision after the commit.
    #[n(1)]
    pub revision: u64,
}

/// The record that identifies a daemon's last commit. Each commit requires that the daemon's fence is
/// unchanged, so overwriting the fence makes a commit that is still in flight fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fence {
    /// A random ID that the daemon generates each time it opens the store.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub start: [u8; 16],
    /// A random ID of the commit.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub commit: [u8; 16],
}

/// The record in which a running daemon reports its progress to the other daemons.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Presence {
    /// The same ID as in [`Fence::start`].
    #[cbor(n(0), with = "minicbor::bytes")]
    pub start: [u8; 16],
    /// The last revision that the daemon's nodes have applied.
    #[n(1)]
    pub applied: u64,
    /// Whether other daemons no longer wait for this daemon to apply their commits.
    #[n(2)]
    pub is_excluded: bool,
    /// The daemon's wall-clock time when it wrote the record, in seconds since 1970.
    #[n(3)]
    pub clock: u64,
    /// An opaque ID of the daemon's machine and data directory. A restarted daemon recognizes its own old
    /// presence by this ID.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub place: Vec<u8>,
    /// The daemon's encrypted [`NodeStates`].
    #[cbor(n(5), with = "minicbor::bytes")]
    pub nodes: Vec<u8>,
    /// Whether the daemon is still starting, and so hasn't served any request yet.
    #[n(6)]
    pub is_starting: bool,
}

/// A commit that is too large for one etcd transaction. Its writes are stored in separate [`Part`] records.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LargeCommit {
    /// The common prefix of the parts' keys.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub parts: Vec<u8>,
}

/// One batch of the writes of a [`LargeCommit`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Part {
    /// The writes in this batch.
    #[n(0)]
    pub writes: Vec<PartWrite>,
}

/// The write of one record within a [`Part`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartWrite {
    /// The record's key in etcd.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// The new value, or `None` to delete the record.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub value: Option<Vec<u8>>,
}

/// A request for a piece of a backup archive that is stored on another machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveRequest {
    /// The backup's ID.
    #[n(0)]
    pub id: String,
    /// The offset of the requested piece, in bytes.
    #[n(1)]
    pub from: u64,
}

/// The response to an [`ArchiveRequest`]: one piece of an encrypted backup archive.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ArchivePart {
    /// The request that is being answered.
    #[n(0)]
    pub request: ArchiveRequest,
    /// The length of the whole archive, in bytes.
    #[n(1)]
    pub len: u64,
    /// The bytes of this piece.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub content: Vec<u8>,
}

/// A machine that serves nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Machine {
    /// The machine's host name, which is only used for display.
    #[n(0)]
    pub name: String,
    /// The nodes that the machine serves.
    #[n(1)]
    pub nodes: Vec<MachineNode>,
}

/// A node that a [`Machine`] serves.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MachineNode {
    /// The node's number.
    #[n(0)]
    pub node: u16,
    /// The node's TCP address, if it has one.
    #[n(1)]
    pub address: Option<String>,
}

/// The assignment of PKCS#11 slots to cluster names, across all machines that share clusters.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Layout {
    /// The cluster name in each occupied slot.
    #[n(0)]
    pub slots: BTreeMap<usize, String>,
    /// The slots and local clusters of each machine.
    #[n(1)]
    pub machines: Vec<MachineLayout>,
}

/// The slots and local clusters of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MachineLayout {
    /// The ID of the machine's daemon.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub daemon: [u8; 16],
    /// The machine's host name, which is only used for display.
    #[n(1)]
    pub host: String,
    /// The cluster name in each slot of the machine's `client.toml`.
    #[n(2)]
    pub slots: BTreeMap<usize, String>,
    /// The names of the clusters that are stored in the machine's data directory rather than in etcd.
    #[n(3)]
    pub local_clusters: BTreeSet<String>,
}

/// The state of a daemon's nodes, as the daemon publishes it to the other daemons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeStates {
    /// The numbers of the nodes that are disconnected, and so receive no changes.
    #[n(0)]
    pub disconnected: Vec<u16>,
    /// The users who are logged in on these nodes. Only clusters with the `cloudhsm` profile list them.
    #[n(1)]
    pub logged_in: Vec<LoggedIn>,
}

/// A user who is logged in.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct LoggedIn {
    /// The user's role.
    #[n(0)]
    pub role: super::Role,
    /// The user's name.
    #[n(1)]
    pub user: String,
}

/// An invitation for another machine to join this group of machines, and share its clusters.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct Invitation {
    /// The secret that the invited machine must prove it knows.
    #[cbor(n(0), with = "blob")]
    pub secret: Blob,
    /// When the invitation expires, in seconds since 1970.
    #[n(1)]
    pub expires: u64,
}

/// An invited machine's response to an [`Invitation`].
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct Acceptance {
    /// The invited machine's public key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub public_key: Vec<u8>,
    /// The proof that the machine knows the invitation's secret.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub proof: Vec<u8>,
}

/// The key files that all machines share. A joining machine receives them.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct JoiningFiles {
    /// The files to write into the joining machine's data directory.
    #[n(0)]
    pub files: Vec<JoiningFile>,
}

/// A file that a joining machine receives.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct JoiningFile {
    /// The file's path, relative to the data directory.
    #[n(0)]
    pub path: String,
    /// The file's content.
    #[cbor(n(1), with = "blob")]
    pub content: Blob,
    /// Whether other users may read the file.
    #[n(2)]
    pub is_public: bool,
}
