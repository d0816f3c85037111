//! The records that make up a cluster's state.

use std::sync::Arc;

use strongroom_crypto::password::{self, HashCost};
use strongroom_crypto::random;
use strongroom_model::{Blob, CloudHsmOptions, Handle, NodeId, Profile, Result, Role, Service, UserName};
use strongroom_wire::{InstanceId, QuorumSettings};

use super::{ClientTrust, Identity};
use crate::objects::stored_object::StoredObject;

/// The key of a record in the cluster's state. It isn't a cryptographic key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RecordKey {
    /// The policy; there is one.
    Policy,
    /// A user.
    User(Role, UserName),
    /// A token object.
    Object(Handle),
    /// A client instance that logged out.
    Revocation(InstanceId),
    /// A quorum token, by SHA-256 of its `approval_data`.
    Token([u8; 32]),
    /// The wrong passwords that one node counts for one user, where nodes count for themselves.
    Failures(NodeId, Role, UserName),
    /// The cluster's key and certificates; there is one, or none.
    Identity,
    /// The rules for client certificates. There's no such record while all clients are accepted.
    ClientTrust,
}

/// A record's content. Cheap to clone: replicas in one daemon share it.
#[derive(Clone, Debug)]
pub enum Record {
    /// For [`RecordKey::Policy`].
    Policy(Arc<Policy>),
    /// For [`RecordKey::User`].
    User(Arc<User>),
    /// For [`RecordKey::Object`].
    Object(Arc<StoredObject>),
    /// For [`RecordKey::Revocation`].
    Revocation(Revocation),
    /// For [`RecordKey::Token`].
    Token(Arc<QuorumToken>),
    /// For [`RecordKey::Failures`].
    Failures(u32),
    /// For [`RecordKey::Identity`].
    Identity(Arc<Identity>),
    /// For [`RecordKey::ClientTrust`].
    ClientTrust(Arc<ClientTrust>),
}

impl Record {
    /// Whether it's of its key's kind.
    pub fn fits(&self, key: &RecordKey) -> bool {
        matches!(
            (key, self),
            (RecordKey::Policy, Self::Policy(_))
                | (RecordKey::User(..), Self::User(_))
                | (RecordKey::Object(_), Self::Object(_))
                | (RecordKey::Revocation(_), Self::Revocation(_))
                | (RecordKey::Token(_), Self::Token(_))
                | (RecordKey::Failures(..), Self::Failures(_))
                | (RecordKey::Identity, Self::Identity(_))
                | (RecordKey::ClientTrust, Self::ClientTrust(_))
        )
    }
}

/// What holds for the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The token's label, at most 32 bytes of UTF-8.
    pub label: String,
    /// What the cluster allows.
    pub profile: Profile,
    /// Which HSM it plays under `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// Whose a PIN without a colon is; the first crypto user made.
    pub default_user: Option<UserName>,
    /// How many approvals are needed.
    pub quorum: QuorumSettings,
    /// Whether the daemon's owner may reset passwords; `None` for the profile's default.
    pub password_reset: Option<bool>,
}

/// A user. Only what's needed to check a password is kept of it.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// Argon2id, in PHC form.
    pub password: String,
    /// Another after every change that must void the user's tickets.
    pub epoch: u64,
    /// Wrong passwords since the last right one, where all nodes count together.
    pub failures: u32,
    /// The RSA-2048 public key that the user approves with, and that is its second factor if it has one:
    /// SubjectPublicKeyInfo in DER.
    pub public_key: Option<Blob>,
    /// Whether a login takes a signature by that key too.
    pub mfa: bool,
    /// Whether wrong passwords don't count, because the daemon has set one that nobody can guess. Any other
    /// password ends this.
    pub never_locks: bool,
    /// A random number that tells the user from earlier and later users of the same name, also in clones of
    /// the cluster. A user from before format 6 has none.
    pub id: Option<u64>,
}

/// A quorum token: the wish of one user, in one program, to have one thing done that others must approve.
/// It's deleted by the change that does the thing, so it's used once in the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumToken {
    /// Who asked.
    pub role: Role,
    /// Its name.
    pub user: UserName,
    /// In which process; all zeros if any process of the user can use it.
    pub instance: InstanceId,
    /// What for.
    pub service: Service,
    /// For which key.
    pub key: Option<Handle>,
    /// When it was made, in seconds since 1970.
    pub created: u64,
    /// When enough had approved it for something that then failed: it may be used for a while from then on.
    pub approved: Option<u64>,
    /// The seconds from `created` until the token must be approved.
    pub seconds_to_approve: u32,
    /// The seconds from `approved` until the token must be used.
    pub seconds_to_use: u32,
}

/// A logout: tickets that were issued before the revision that wrote this are void.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// When the last ticket that it voids has expired, so that the record may be dropped; seconds since 1970.
    pub expires: u64,
}

impl User {
    /// A user with this password and an epoch that no earlier user of the name had.
    ///
    /// # Errors
    ///
    /// `CKR_HOST_MEMORY` if the password can't be hashed.
    pub fn with_password(password: &[u8], cost: HashCost) -> Result<Self> {
        let epoch = u64::from_le_bytes(random::bytes());
        Ok(Self {
            password: password::hash(password, cost)?,
            epoch,
            failures: 0,
            public_key: None,
            mfa: false,
            never_locks: false,
            id: Some(u64::from_le_bytes(random::bytes())),
        })
    }
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("User")
            .field("epoch", &self.epoch)
            .field("failures", &self.failures)
            .field("mfa", &self.mfa)
            .finish_non_exhaustive()
    }
}
