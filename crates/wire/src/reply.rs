//! The answers of nodes.

use std::slice::from_ref;

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Error, MtlsEnforcement, ObjectInfo, Role, UserName, Value};

use crate::calls::Judgement;
use crate::forecast::NoForecast;
use crate::message::{ClusterInfo, Ticket};
use crate::protocol::QuirkNames;
use crate::quorum::{Ownership, QuorumSettings, QuorumTokenInfo};

/// A node's answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The revision of the cluster's state on this node. A client's cache of objects is valid until it changes.
    pub revision: u64,
    /// The number of the last change of members. If it grows, the client sends [`Request::Info`](crate::Request::Info).
    pub epoch: u64,
    /// True if the node rejected the login in `attach`. It then treated the request as one without a login.
    pub detached: bool,
    /// Tells whether the node is connected and has time.
    pub readiness: Readiness,
    /// The outcome.
    pub result: Result<Response, Error>,
}

/// A node's connection to its cluster, and its load. A client can't notice otherwise that an answer is stale
/// (docs/reference/attacks.md, A34).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Readiness {
    /// The answer isn't stale: the node is connected, or the answer doesn't depend on the cluster's state.
    #[default]
    Ready,
    /// As `Ready`. The daemon also wants to know about calls of PKCS#11 functions, and the client, which uses TCP, can't see that
    /// in the [watch file](crate::WATCH_FILE).
    Watched,
    /// The node is disconnected from its cluster, so its data may be stale. It answered nevertheless.
    Stale,
    /// The node is disconnected from its cluster and rejected the request, which needs the cluster's state. Another node may
    /// carry it out.
    Disconnected,
    /// The node is overloaded and rejected the request. The client may send it again.
    Busy,
}

/// The result of a successful request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    /// Success without a result.
    Done,
    /// Bytes: a signature, ciphertext, plaintext, wrapped key, random bytes.
    Bytes(Blob),
    /// An object that the request created, changed or asked for.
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
        /// The ciphertext; not secret.
        ciphertext: Blob,
    },
    /// Several new keys, or new keys together with data for the caller.
    Derived {
        /// The new keys, in the mechanism's order.
        keys: Vec<ObjectInfo>,
        /// The data for the mechanism's parameters: a version, initialisation vectors, the output of a PRF.
        written: Blob,
    },
    /// Objects found.
    Found(Found),
    /// Attributes.
    Answers(Vec<AttributeResult>),
    /// A size in bytes.
    Size(u64),
    /// A new multi-part operation.
    Streaming {
        /// Its number on this node.
        stream: u64,
        /// The output for the first part.
        output: Blob,
    },
    /// A ticket.
    Ticket(Ticket),
    /// The cluster.
    Cluster(ClusterInfo),
    /// The mechanisms.
    Mechanisms(Vec<MechanismEntry>),
    /// The users.
    Users(Vec<UserInfo>),
    /// The stored quorum tokens.
    QuorumTokens(Vec<QuorumTokenInfo>),
    /// The number of approvals that each service needs.
    QuorumSettings(QuorumSettings),
    /// An object's owner.
    Ownership(Ownership),
    /// The trust anchors for clients' certificates.
    TrustAnchors(Vec<TrustAnchorInfo>),
    /// The setting that decides whether clients need a certificate.
    MtlsEnforcement(MtlsEnforcement),
    /// The names in an announced call. The daemon replaces this by a [`Self::Verdict`].
    CallNames {
        /// The user who is logged in.
        user: Option<UserName>,
        /// The label of the key.
        key: Option<String>,
    },
    /// What happens to an announced call.
    Verdict(Box<Judgement>),
    /// As [`Self::Cluster`], for a cluster with quirks. It needs protocol 14.
    ClusterWithQuirks(Box<ClusterInfo>, QuirkNames),
    /// A rehearsal has found no refusal, but can't rule one out. It needs protocol 14.
    NoForecast(NoForecast),
    /// The last removal of the token. It needs protocol 18.
    LastRemoval(LastRemoval),
}

impl Response {
    /// Returns the objects that the request created, changed or asked for by their handles.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectInfo> {
        let (objects, more): (&[_], &[_]) = match self {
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
        objects.iter().chain(more)
    }
}

/// The last time that a fault plan removed a cluster's token.
///
/// A module has missed a removal if `removed_at` is later than `now` in the previous response. Unlike counts,
/// these times can be compared after a restart of the daemon, and between the daemons of several machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRemoval {
    /// When the removal began, in microseconds since 1970; 0 if this daemon has had none.
    pub removed_at: u64,
    /// The daemon's current time, in the same unit.
    pub now: u64,
    /// Whether the token is still out of its slot.
    pub is_removed: bool,
}

/// A trust anchor for clients' certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustAnchorInfo {
    /// Its number, which the cluster never uses again.
    pub reference: u32,
    /// The certificate, in DER.
    pub certificate: Blob,
}

/// Objects found, in order of handles.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    /// The objects.
    pub objects: Vec<ObjectInfo>,
    /// True if there are more objects after the last one.
    pub more: bool,
}

/// The result of reading one attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttributeResult {
    /// Its value.
    Value(Value),
    /// The attribute can't be read.
    Sensitive,
    /// The object has no such attribute.
    Invalid,
}

/// A mechanism that the cluster's profile allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MechanismEntry {
    /// The type (`CKM_*`).
    pub kind: u64,
    /// The smallest key size, in the mechanism's unit.
    pub min_key: u64,
    /// The largest key size.
    pub max_key: u64,
    /// `CKF_*`, with `CKF_HW`.
    pub flags: u64,
}

/// Information about a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserInfo {
    /// Its name.
    pub name: UserName,
    /// Its role.
    pub role: Role,
    /// True if too many wrong passwords have locked the user.
    pub locked: bool,
    /// True if the user logs in with a second factor.
    pub mfa: bool,
    /// True if the user can approve quorum tokens.
    pub quorum: bool,
}
