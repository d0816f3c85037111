//! The replies that nodes send to clients.

use std::slice::from_ref;

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Error, MtlsEnforcement, ObjectInfo, Role, UserName, Value};

use crate::calls::CallEvaluation;
use crate::forecast::NoForecast;
use crate::message::{ClusterInfo, Ticket};
use crate::protocol::QuirkNames;
use crate::quorum::{Ownership, QuorumSettings, QuorumTokenInfo};

/// A node's reply to a request: the request's result, and the state of the node and the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The revision of the cluster's state on this node, which grows with each change. A client's cached
    /// objects are valid until the revision changes.
    pub revision: u64,
    /// The version of the cluster's list of nodes. When it grows, the client fetches the new list with
    /// [`Request::Info`](crate::Request::Info).
    pub epoch: u64,
    /// Whether the node rejected the login's [`Ticket`] in [`Envelope::attach`](crate::Envelope::attach). If
    /// so, the node handled the request without a login.
    pub detached: bool,
    /// Whether the node is connected to its cluster and has capacity for requests.
    pub readiness: Readiness,
    /// The result of the request.
    pub result: Result<Response, Error>,
}

/// The state of a node's connection to its cluster, and of its load. This is the only way for a client to
/// detect a stale reply (docs/reference/attacks.md, A34).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Readiness {
    /// The reply is up to date: either the node is connected, or the reply doesn't depend on the cluster's
    /// state.
    #[default]
    Ready,
    /// Like `Ready`, but the daemon also needs a notification before each call, because it injects faults or
    /// records calls. This variant is for TCP clients, which can't read the [watch page](crate::WATCH_FILE).
    Watched,
    /// The node handled the request while disconnected from its cluster, so the result may be out of date.
    Stale,
    /// The node rejected the request because it's disconnected from its cluster, and the request needs the
    /// cluster's state. Another node may be able to execute the request.
    Disconnected,
    /// The node rejected the request because it's overloaded. The client may retry.
    Busy,
}

/// The result of a successful request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    /// Success without a result.
    Done,
    /// A signature, a ciphertext, a plaintext, a wrapped key or random bytes.
    Bytes(Blob),
    /// The object that the request created, changed or looked up.
    Object(ObjectInfo),
    /// A key pair.
    Pair {
        /// The public key.
        public: ObjectInfo,
        /// The private key.
        private: ObjectInfo,
    },
    /// A new secret key, and the ciphertext from which the private key recovers it.
    Encapsulated {
        /// The secret key.
        object: ObjectInfo,
        /// The ciphertext, which isn't secret.
        ciphertext: Blob,
    },
    /// Several new keys, or new keys together with data for the caller.
    Derived {
        /// The new keys, in the mechanism's order.
        keys: Vec<ObjectInfo>,
        /// The bytes that the module writes back into the mechanism's parameters: a version, initialization
        /// vectors, or the output of a PRF.
        written: Blob,
    },
    /// One page of search results.
    Found(Found),
    /// The requested attributes, in the order of the request.
    Answers(Vec<AttributeResult>),
    /// A size in bytes.
    Size(u64),
    /// A new multi-part operation.
    Streaming {
        /// The operation's ID, which is valid only on this node.
        stream: u64,
        /// The output for the first part.
        output: Blob,
    },
    /// The ticket for a new or renewed login.
    Ticket(Ticket),
    /// Information about the cluster.
    Cluster(ClusterInfo),
    /// The mechanisms that the cluster's profile allows.
    Mechanisms(Vec<MechanismEntry>),
    /// The cluster's users.
    Users(Vec<UserInfo>),
    /// The stored quorum tokens.
    QuorumTokens(Vec<QuorumTokenInfo>),
    /// The number of approvals that each service needs.
    QuorumSettings(QuorumSettings),
    /// An object's owner and ACL.
    Ownership(Ownership),
    /// The trust anchors for client certificates.
    TrustAnchors(Vec<TrustAnchorInfo>),
    /// The setting that decides whether clients need a certificate.
    MtlsEnforcement(MtlsEnforcement),
    /// The names that the daemon needs to match a call against its fault plan (its list of failures to
    /// inject). Clients never see this variant, because the daemon replaces it with [`Self::Verdict`].
    CallNames {
        /// The user who is logged in.
        user: Option<UserName>,
        /// The label of the key.
        key: Option<String>,
    },
    /// The fault plan's verdict on a call notification.
    Verdict(Box<CallEvaluation>),
    /// Like [`Self::Cluster`], with the names of the cluster's quirks. Requires protocol 14.
    ClusterWithQuirks(Box<ClusterInfo>, QuirkNames),
    /// The result of a dry run that can't predict whether AWS CloudHSM would accept the request. Requires
    /// protocol 14.
    NoForecast(NoForecast),
    /// The last removal of the token by a fault plan. Requires protocol 18.
    LastRemoval(LastRemoval),
}

impl Response {
    /// Returns the objects that the request created, changed or looked up by handle.
    /// Search results aren't included.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectInfo> {
        // The two keys of a pair aren't in one slice, so the result is a chain of two slices.
        let (first, second): (&[_], &[_]) = match self {
            Self::Object(object) | Self::Encapsulated { object, .. } => (from_ref(object), &[]),
            Self::Pair { public, private } => (from_ref(public), from_ref(private)),
            Self::Derived { keys, .. } => (keys, &[]),
            Self::Done
            | Self::Bytes(_)
            | Self::Found(_)
            | Self::Answers(_)
            | Self::Size(_)
            | Self::Streaming { .. }
            | Self::Ticket(_)
            | Self::Cluster(_)
            | Self::Mechanisms(_)
            | Self::Users(_)
            | Self::QuorumTokens(_)
            | Self::QuorumSettings(_)
            | Self::Ownership(_)
            | Self::TrustAnchors(_)
            | Self::MtlsEnforcement(_)
            | Self::CallNames { .. }
            | Self::ClusterWithQuirks(..)
            | Self::NoForecast(_)
            | Self::LastRemoval(_)
            | Self::Verdict(_) => (&[], &[]),
        };
        first.iter().chain(second)
    }
}

/// The last time that a fault plan simulated the removal of a cluster's token from its slot.
///
/// A module has missed a removal if `removed_at` is later than the `now` of the previous response. This uses
/// times instead of a counter, because times can be compared after a restart of the daemon, and between the
/// daemons of several machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRemoval {
    /// The start of the removal, in microseconds since the Unix epoch, or 0 if this daemon has had no
    /// removal.
    pub removed_at: u64,
    /// The daemon's current time, in microseconds since the Unix epoch.
    pub now: u64,
    /// Whether the token is still out of its slot.
    pub is_removed: bool,
}

/// A CA whose client certificates the cluster accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustAnchorInfo {
    /// The anchor's number, which the cluster never reuses.
    pub reference: u32,
    /// The certificate, in DER.
    pub certificate: Blob,
}

/// One page of search results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    /// The matching objects, sorted by handle.
    pub objects: Vec<ObjectInfo>,
    /// Whether more objects match after the last one in `objects`.
    pub more: bool,
}

/// The result of reading one attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttributeResult {
    /// The attribute's value.
    Value(Value),
    /// The attribute exists, but its value must not be revealed.
    Sensitive,
    /// The object has no such attribute.
    Invalid,
}

/// A mechanism that the cluster's profile allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MechanismEntry {
    /// The mechanism's type (`CKM_*`).
    pub kind: u64,
    /// The minimum key size, in the unit that PKCS#11 specifies for the mechanism.
    pub min_key: u64,
    /// The maximum key size, in the same unit as `min_key`.
    pub max_key: u64,
    /// The mechanism's `CKF_*` flags, including `CKF_HW`.
    pub flags: u64,
}

/// Information about a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserInfo {
    /// The user's name.
    pub name: UserName,
    /// The user's role.
    pub role: Role,
    /// Whether too many wrong passwords have locked the user.
    pub locked: bool,
    /// Whether the user logs in with a second factor.
    pub mfa: bool,
    /// Whether the user can approve quorum tokens.
    pub quorum: bool,
}
