//! The records of a cluster that several daemons share in etcd. A store on one machine has none of them.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use crate::cbor::blob;

/// The last commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Head {
    /// The revision before it.
    #[n(0)]
    pub base: u64,
    /// The revision after it.
    #[n(1)]
    pub revision: u64,
}

/// What a daemon committed last. Whoever replaces it makes the daemon's unfinished commits fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Fence {
    /// Distinguishes the starts of the daemon.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub start: [u8; 16],
    /// Distinguishes its commits.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub commit: [u8; 16],
}

/// A daemon that serves the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Presence {
    /// Distinguishes the starts of the daemon.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub start: [u8; 16],
    /// The last revision that its nodes have.
    #[n(1)]
    pub applied: u64,
    /// Whether others have stopped waiting for it.
    #[n(2)]
    pub is_out: bool,
    /// Its time, in seconds since 1970.
    #[n(3)]
    pub clock: u64,
    /// The machine and the home directory, in a form that only tells whether they are the same.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub place: Vec<u8>,
    /// The state of its nodes, encrypted.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub nodes: Vec<u8>,
    /// Whether it hasn't answered anything since its start.
    #[n(6)]
    pub is_starting: bool,
}

/// A commit that is too large for one transaction. Its writes are in parts of their own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LargeCommit {
    /// The common beginning of the parts' keys.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub parts: Vec<u8>,
}

/// Some of the writes of a large commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Part {
    /// The writes.
    #[n(0)]
    pub writes: Vec<PartWrite>,
}

/// A write of one record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartWrite {
    /// Its key in etcd.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// Its value; `None` deletes it.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub value: Option<Vec<u8>>,
}

/// A machine wants a part of a backup's image.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImageRequest {
    /// The id of the backup.
    #[n(0)]
    pub id: String,
    /// Where the part begins.
    #[n(1)]
    pub from: u64,
}

/// A part of a backup's image. The image is encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImagePart {
    /// What was requested.
    #[n(0)]
    pub request: ImageRequest,
    /// The length of the whole image.
    #[n(1)]
    pub len: u64,
    /// The part.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub content: Vec<u8>,
}

/// A machine that serves nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Machine {
    /// Its host name, for people.
    #[n(0)]
    pub name: String,
    /// Its nodes.
    #[n(1)]
    pub nodes: Vec<MachineNode>,
}

/// A node of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MachineNode {
    /// Its number.
    #[n(0)]
    pub node: u16,
    /// Its TCP address.
    #[n(1)]
    pub address: Option<String>,
}

/// The slots and names of all machines of an installation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Layout {
    /// The name in each slot that has one.
    #[n(0)]
    pub slots: BTreeMap<usize, String>,
    /// What each machine has.
    #[n(1)]
    pub machines: Vec<MachineLayout>,
}

/// The slots and names of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MachineLayout {
    /// The ID of its daemon.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub daemon: [u8; 16],
    /// Its host name, for people.
    #[n(1)]
    pub host: String,
    /// The names in the slots of its `client.toml`.
    #[n(2)]
    pub slots: BTreeMap<usize, String>,
    /// The clusters in its home directory.
    #[n(3)]
    pub local_clusters: BTreeSet<String>,
}

/// The state of a daemon's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeStates {
    /// The nodes that don't get changes.
    #[n(0)]
    pub disconnected: Vec<u16>,
    /// The users who are logged in, under `cloudhsm`.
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

/// An invitation of a machine.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct Invitation {
    /// What the invited machine proves to know.
    #[cbor(n(0), with = "blob")]
    pub secret: Blob,
    /// When it ends, in seconds since 1970.
    #[n(1)]
    pub expires: u64,
}

/// The answer of an invited machine.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct Acceptance {
    /// Its public key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub public_key: Vec<u8>,
    /// The proof that it knows the secret.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub proof: Vec<u8>,
}

/// The keys that all machines of an installation have.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct JoiningFiles {
    /// Files of the home directory.
    #[n(0)]
    pub files: Vec<JoiningFile>,
}

/// A file of the home directory.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct JoiningFile {
    /// Its path in the home directory.
    #[n(0)]
    pub path: String,
    /// Its content.
    #[cbor(n(1), with = "blob")]
    pub content: Blob,
    /// Whether others may read it.
    #[n(2)]
    pub is_public: bool,
}
