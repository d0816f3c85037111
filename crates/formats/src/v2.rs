//! Format 2: CBOR arrays in which each member has its number's place.
//!
//! Numbers are never changed or used again. A new member is an `Option`, or has a `#[cbor(default)]`.

mod archive;
mod backup;
mod cluster;
mod convert;
mod policy;
mod shared;

use minicbor::{Decode, Encode};
use strongroom_model::Attributes;

pub use archive::{
    ApiRecords, ClusterLayout, Image, ImageItem, Installation, NamedBytes, NestedBackup, RawRecord,
};
pub use backup::{Backup, BackupHeader, BackupRecord, CountedFailures};
pub use cluster::{Cluster, Count, FormerKey, FormerKeys, Members, Missed, Slot, State, Version};
pub use policy::{HsmType, Mode, Policy, Profile, Quirks, QuorumSettings};
pub use shared::{
    Acceptance, Fence, Head, ImagePart, ImageRequest, Invitation, JoiningFile, JoiningFiles, LargeCommit,
    Layout, LoggedIn, Machine, MachineLayout, MachineNode, NodeStates, Part, PartWrite, Presence,
};

use crate::cbor::attributes;

/// A record of the state that all nodes share.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[cbor(flat)]
pub enum Record {
    /// The cluster's policy.
    #[n(0)]
    Policy(#[n(0)] Policy),
    /// A user.
    #[n(1)]
    User(#[n(0)] User),
    /// A token object.
    #[n(2)]
    Object(#[n(0)] Object),
    /// A client instance that logged out.
    #[n(3)]
    Logout(#[n(0)] Logout),
    /// A quorum token.
    #[n(4)]
    QuorumToken(#[n(0)] QuorumToken),
    /// The number of wrong passwords that one node counted for one user.
    #[n(5)]
    Failures(#[n(0)] u32),
    /// The cluster's key and certificates.
    #[n(6)]
    Identity(#[n(0)] Identity),
    /// The clients that are accepted by their certificates.
    #[n(7)]
    ClientTrust(#[n(0)] ClientTrust),
}

/// The role of a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Role {
    /// Crypto officer.
    #[n(0)]
    Admin,
    /// Crypto user.
    #[n(1)]
    CryptoUser,
    /// The officer of a cluster that isn't activated.
    #[n(2)]
    UnactivatedAdmin,
    /// Appliance user.
    #[n(3)]
    Appliance,
}

/// A user.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct User {
    /// The password's Argon2id hash in PHC form.
    #[n(0)]
    pub password: String,
    /// A number that changes when tickets of earlier logins become void.
    #[n(1)]
    pub epoch: u64,
    /// Wrong passwords since the last right one, where all nodes count together.
    #[n(2)]
    pub failures: u32,
    /// The approver's key, as SubjectPublicKeyInfo in DER.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub public_key: Option<Vec<u8>>,
    /// Whether that key is a second factor.
    #[n(4)]
    pub mfa: bool,
    /// Whether wrong passwords don't count; `None` for no.
    #[n(5)]
    pub never_locks: Option<bool>,
    /// A random number that tells the user from others of the same name; `None` before format 6.
    #[n(6)]
    pub id: Option<u64>,
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("User").field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

/// An object.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Object {
    /// The crypto user that owns it.
    #[n(0)]
    pub owner: Option<String>,
    /// Crypto users that it's shared with.
    #[n(1)]
    pub share_with: Vec<String>,
    /// The number of approvals that its management takes.
    #[n(2)]
    pub manage_quorum: u8,
    /// The number of approvals that a use takes.
    #[n(3)]
    pub use_quorum: u8,
    /// All attributes but key material.
    #[cbor(n(4), with = "attributes")]
    pub attributes: Attributes,
    /// [`KeyMaterial`], sealed; empty if there is none.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub key_material: Vec<u8>,
}

/// The attributes of an object that are key material.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyMaterial(#[cbor(n(0), with = "attributes")] pub Attributes);

/// A client instance that logged out.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Logout {
    /// When the last ticket has expired that it voids, in seconds since 1970.
    #[n(0)]
    pub expires: u64,
}

/// The services that quorum tokens are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Service {
    /// Users.
    #[n(0)]
    User,
    /// Quorum values.
    #[n(1)]
    Quorum,
    /// The clients that the cluster accepts.
    #[n(2)]
    Cluster,
    /// Management of one key.
    #[n(3)]
    KeyManagement,
    /// One use of one key.
    #[n(4)]
    KeyUsage,
}

/// A quorum token.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct QuorumToken {
    /// The requester's role.
    #[n(0)]
    pub role: Role,
    /// The requester's name.
    #[n(1)]
    pub user: String,
    /// The requester's client instance.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub instance: [u8; 16],
    /// The service.
    #[n(3)]
    pub service: Service,
    /// The handle of the key, for the services of keys.
    #[n(4)]
    pub key: Option<u64>,
    /// When it was made, in seconds since 1970.
    #[n(5)]
    pub created: u64,
    /// When it had enough approvals for an operation that then failed, in seconds since 1970.
    #[n(6)]
    pub approved: Option<u64>,
    /// The seconds for approving the token, and then for using it; `None` for 600 each.
    #[n(7)]
    pub lifetimes: Option<(u32, u32)>,
}

/// A cluster's key and certificates, in DER.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Identity {
    /// The public key, as SubjectPublicKeyInfo.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub public_key_info: Vec<u8>,
    /// The private key in PKCS#8, sealed.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub private_key: Vec<u8>,
    /// The request for the customer's certificate.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub request: Option<Vec<u8>>,
    /// The certificate by the first HSM's hardware.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub hsm: Option<Vec<u8>>,
    /// The hardware's certificate by AWS's root.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub aws_hardware: Option<Vec<u8>>,
    /// The hardware's certificate by the manufacturer's root.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub manufacturer_hardware: Option<Vec<u8>>,
    /// The certificate by the customer.
    #[cbor(n(6), with = "minicbor::bytes")]
    pub cluster: Option<Vec<u8>>,
    /// The customer's certificate.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub trust_anchor: Option<Vec<u8>>,
    /// The key that replaces this one when the customer has certified it.
    #[n(8)]
    pub next: Option<Box<Self>>,
}

/// The clients that are accepted by their certificates.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct ClientTrust {
    /// Certificates that clients' certificates must come from.
    #[n(0)]
    pub anchors: Vec<TrustAnchor>,
    /// The last reference that was given.
    #[n(1)]
    pub last: u32,
    /// Whether clients without a certificate are refused.
    #[n(2)]
    pub enforced: bool,
}

/// A certificate that clients' certificates may come from.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct TrustAnchor {
    /// Its number, which no other has had.
    #[n(0)]
    pub reference: u32,
    /// The certificate in DER.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub certificate: Vec<u8>,
}
