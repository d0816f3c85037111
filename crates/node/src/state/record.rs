//! The records that make up a cluster's state.
//!
//! Logins aren't records. A client holds a *ticket*, which is an encrypted proof of its login, and the
//! records only determine which tickets are no longer valid.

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
    /// The cluster's only policy record.
    Policy,
    /// A user, by role and name.
    User(Role, UserName),
    /// A token object, by its handle.
    Object(Handle),
    /// The last logout of a client process.
    Revocation(InstanceId),
    /// A quorum token, by the SHA-256 hash of the data that approvers sign.
    Token([u8; 32]),
    /// One node's count of a user's failed logins. Only the `cloudhsm` profile counts on each node.
    Failures(NodeId, Role, UserName),
    /// The cluster's key and certificates. A cluster has at most one such record.
    Identity,
    /// The settings for client certificates. This record is missing until one of the settings is changed.
    ClientTrust,
}

impl RecordKey {
    pub(crate) const fn is_user_or_object(&self) -> bool {
        matches!(self, Self::User(..) | Self::Object(_))
    }
}

/// A record's content. Cloning is cheap, so that all replicas in one daemon can share the content.
#[derive(Clone, Debug)]
pub enum Record {
    /// The content of [`RecordKey::Policy`].
    Policy(Arc<Policy>),
    /// The content of a [`RecordKey::User`].
    User(Arc<User>),
    /// The content of a [`RecordKey::Object`].
    Object(Arc<StoredObject>),
    /// The content of a [`RecordKey::Revocation`].
    Revocation(Revocation),
    /// The content of a [`RecordKey::Token`].
    Token(Arc<QuorumToken>),
    /// The content of a [`RecordKey::Failures`]: the number of consecutive failed logins.
    Failures(u32),
    /// The content of [`RecordKey::Identity`].
    Identity(Arc<Identity>),
    /// The content of [`RecordKey::ClientTrust`].
    ClientTrust(Arc<ClientTrust>),
}

impl Record {
    /// Returns whether the record is of the kind that belongs under `key`.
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

/// The settings that apply to the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The token's label, at most 32 bytes of UTF-8.
    pub label: String,
    /// The set of rules that the cluster's nodes enforce.
    pub profile: Profile,
    /// The HSM type, the FIPS mode and the optional behaviors (quirks) that the cluster imitates with the
    /// `cloudhsm` profile.
    pub cloudhsm_options: CloudHsmOptions,
    /// The crypto user who logs in if the PIN contains no user name. Initially this is the first crypto user
    /// that was created.
    pub default_user: Option<UserName>,
    /// The numbers of approvals that officers' operations need, and the lifetimes of quorum tokens.
    pub quorum: QuorumSettings,
    /// Whether the daemon's owner may reset passwords, or `None` for the profile's default.
    pub password_reset: Option<bool>,
}

impl Policy {
    /// Creates a policy with the `standard` profile and default settings.
    pub(crate) fn standard(label: String) -> Self {
        Self {
            label,
            profile: Profile::Standard,
            cloudhsm_options: CloudHsmOptions::default(),
            default_user: None,
            quorum: QuorumSettings::default(),
            password_reset: None,
        }
    }
}

/// A user's credentials. The role and the name are part of the record's key.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The Argon2id hash of the password, in the PHC string format.
    pub password: String,
    /// The login epoch: a random number that is replaced by every change that must invalidate the user's
    /// tickets.
    pub epoch: u64,
    /// The number of consecutive failed logins. The `cloudhsm` profile uses [`Record::Failures`] instead.
    pub failures: u32,
    /// The RSA-2048 public key that verifies the user's approvals, as a SubjectPublicKeyInfo in DER. If `mfa`
    /// is set, the key is also the user's second factor.
    pub public_key: Option<Blob>,
    /// Whether a login also requires a signature that `public_key` verifies.
    pub mfa: bool,
    /// Whether failed logins go uncounted, so that the user is never locked. The daemon sets this flag
    /// together with a password that can't be guessed. Setting another password clears the flag.
    pub never_locks: bool,
    /// A random number that distinguishes the user from earlier and later users of the same name. It stays
    /// the same in clusters that are restored from a backup. Users that were stored before format 6 have no
    /// ID.
    pub id: Option<u64>,
}

/// A quorum token: a user's request to perform one operation that other users must approve.
///
/// The change that performs the operation also deletes the token, so the token is used only once in the whole
/// cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumToken {
    /// The role of the user who requested the token.
    pub role: Role,
    /// The name of the user who requested the token.
    pub user: UserName,
    /// The process that can use the token, or all zeros if any process of the user can use it.
    pub instance: InstanceId,
    /// The kind of operation that the token allows.
    pub service: Service,
    /// The key that the operation applies to, if the service is for keys.
    pub key: Option<Handle>,
    /// When the token was created, in seconds since 1970.
    pub created: u64,
    /// When a request first presented enough approvals but then failed, in seconds since 1970. The token
    /// stays usable for `seconds_to_use` from then on.
    pub approved: Option<u64>,
    /// The seconds from `created` until the token must be approved.
    pub seconds_to_approve: u32,
    /// The seconds from `approved` until the token must be used.
    pub seconds_to_use: u32,
}

impl QuorumToken {
    pub(crate) fn is_requested_by(&self, role: Role, name: &UserName) -> bool {
        self.role == role && self.user == *name
    }
}

/// A process's logout. It invalidates all of the process's tickets that were issued before this record was
/// written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// When the last of the invalidated tickets expires, in seconds since 1970. The record may be deleted
    /// after that time.
    pub expires: u64,
}

impl User {
    /// Creates a user with a password. The epoch is random, so the tickets of earlier users of the same name
    /// aren't valid for the new user.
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
