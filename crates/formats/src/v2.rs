//! Record format 2: each struct is a CBOR array, in which a field's number is its index.
//!
//! Field numbers must never be changed or reused. A new field must be an `Option` or have `#[cbor(default)]`,
//! so that older records remain readable. A note such as "before format 6" refers to the
//! [home format](crate::HOME), which counts such additions.
//!
//! This file has the records that a cluster replicates to all its nodes.

mod archive;
mod backup;
mod cluster;
mod convert;
mod policy;
mod shared;

use minicbor::{Decode, Encode};
use strongroom_model::Attributes;

pub use archive::{
    ApiRecords, Archive, ArchiveItem, ClusterLayout, Installation, NamedBytes, NestedBackup, RawRecord,
};
pub use backup::{Backup, BackupHeader, BackupRecord, CountedFailures};
pub use cluster::{Cluster, Count, Members, Missed, PreviousKey, PreviousKeys, Slot, State, Version};
pub use policy::{HsmType, Mode, Policy, Profile, Quirks, QuorumSettings};
pub use shared::{
    Acceptance, ArchivePart, ArchiveRequest, Fence, Head, Invitation, JoiningFile, JoiningFiles, LargeCommit,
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
    /// A client's logout.
    #[n(3)]
    Logout(#[n(0)] Logout),
    /// A quorum token.
    #[n(4)]
    QuorumToken(#[n(0)] QuorumToken),
    /// The number of failed logins that one node has counted for one user.
    #[n(5)]
    Failures(#[n(0)] u32),
    /// The cluster's TLS key and certificates.
    #[n(6)]
    Identity(#[n(0)] Identity),
    /// The rules for client certificates.
    #[n(7)]
    ClientTrust(#[n(0)] ClientTrust),
}

/// The role of a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Role {
    /// A crypto officer, who manages users but can't use keys.
    #[n(0)]
    Admin,
    /// A crypto user, who owns and uses keys.
    #[n(1)]
    CryptoUser,
    /// The officer of a cluster that isn't activated.
    #[n(2)]
    UnactivatedAdmin,
    /// AWS CloudHSM's appliance user.
    #[n(3)]
    Appliance,
}

/// A user's credentials and login state. The user's role and name are part of the record's key.
#[derive(Clone, PartialEq, Encode, Decode)]
pub struct User {
    /// The password's Argon2id hash, as a PHC string.
    #[n(0)]
    pub password: String,
    /// The login epoch. Changing it invalidates all earlier logins of the user.
    #[n(1)]
    pub epoch: u64,
    /// The number of failed logins since the last successful one, if all nodes share one count.
    #[n(2)]
    pub failures: u32,
    /// The public key that verifies the user's approvals, as SubjectPublicKeyInfo in DER.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub public_key: Option<Vec<u8>>,
    /// Whether logins require a signature by `public_key` as a second factor.
    #[n(4)]
    pub mfa: bool,
    /// Whether failed logins never lock the user. `None` means `false`.
    #[n(5)]
    pub never_locks: Option<bool>,
    /// A random ID that distinguishes this user from other users of the same name. `None` before format 6.
    #[n(6)]
    pub id: Option<u64>,
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("User").field("epoch", &self.epoch).finish_non_exhaustive()
    }
}

/// A token object, such as a key or a certificate.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Object {
    /// The name of the crypto user who owns the object.
    #[n(0)]
    pub owner: Option<String>,
    /// The names of the crypto users with whom the object is shared.
    #[n(1)]
    pub share_with: Vec<String>,
    /// The number of approvals that are required to manage the object.
    #[n(2)]
    pub manage_quorum: u8,
    /// The number of approvals that are required to use the object.
    #[n(3)]
    pub use_quorum: u8,
    /// All attributes except those that are key material.
    #[cbor(n(4), with = "attributes")]
    pub attributes: Attributes,
    /// The encrypted [`KeyMaterial`], or empty if the object has none.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub key_material: Vec<u8>,
}

/// The attributes of an object that are key material.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyMaterial(#[cbor(n(0), with = "attributes")] pub Attributes);

/// The logout of one client process. It revokes the *tickets* with which that process proves its login.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Logout {
    /// The time by which all revoked tickets have expired, in seconds since 1970.
    #[n(0)]
    pub expires: u64,
}

/// The group of operations that a quorum token authorizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Service {
    /// Managing users.
    #[n(0)]
    User,
    /// Changing quorum values.
    #[n(1)]
    Quorum,
    /// Changing which client certificates the cluster accepts.
    #[n(2)]
    Cluster,
    /// Managing one key.
    #[n(3)]
    KeyManagement,
    /// Using one key once.
    #[n(4)]
    KeyUsage,
}

/// A quorum token, which approvers sign to allow one operation of one user.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct QuorumToken {
    /// The requester's role.
    #[n(0)]
    pub role: Role,
    /// The requester's name.
    #[n(1)]
    pub user: String,
    /// The ID of the requester's client process.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub instance: [u8; 16],
    /// The group of operations that the token authorizes.
    #[n(3)]
    pub service: Service,
    /// The handle of the key, if the service is key management or key usage.
    #[n(4)]
    pub key: Option<u64>,
    /// When the token was created, in seconds since 1970.
    #[n(5)]
    pub created: u64,
    /// When the token was first approved, in seconds since 1970. It is stored only if the approved operation
    /// failed, so that the token still exists.
    #[n(6)]
    pub approved: Option<u64>,
    /// The time limits for approving the token and then for using it, in seconds. `None` means 600 each.
    #[n(7)]
    pub lifetimes: Option<(u32, u32)>,
}

/// A cluster's TLS key and its certificates. All values are in DER.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Identity {
    /// The public key, as SubjectPublicKeyInfo.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub public_key_info: Vec<u8>,
    /// The private key in PKCS#8, encrypted under the cluster's masking key.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub private_key: Vec<u8>,
    /// The certificate signing request that the customer signs to initialize the cluster.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub request: Option<Vec<u8>>,
    /// The certificate of the cluster's key, issued by the first HSM's hardware key.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub hsm: Option<Vec<u8>>,
    /// The certificate of the hardware key, issued by the emulated AWS root.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub aws_hardware: Option<Vec<u8>>,
    /// The certificate of the hardware key, issued by the emulated manufacturer's root.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub manufacturer_hardware: Option<Vec<u8>>,
    /// The certificate of the cluster's key, issued by the customer's CA.
    #[cbor(n(6), with = "minicbor::bytes")]
    pub cluster: Option<Vec<u8>>,
    /// The certificate of the customer's CA.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub trust_anchor: Option<Vec<u8>>,
    /// A prepared new key. It replaces this identity once the customer has certified it.
    #[n(8)]
    pub next: Option<Box<Self>>,
}

/// The rules for client certificates.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct ClientTrust {
    /// The CAs to which a client's certificate must chain.
    #[n(0)]
    pub anchors: Vec<TrustAnchor>,
    /// The last [`TrustAnchor::reference`] that was assigned.
    #[n(1)]
    pub last: u32,
    /// Whether clients without a certificate are rejected.
    #[n(2)]
    pub enforced: bool,
}

/// A CA whose client certificates the cluster accepts.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct TrustAnchor {
    /// The number that identifies this anchor. Numbers aren't reused.
    #[n(0)]
    pub reference: u32,
    /// The CA's certificate, in DER.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub certificate: Vec<u8>,
}
