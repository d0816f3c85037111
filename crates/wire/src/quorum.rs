//! The message types for quorum tokens, approvals, challenges and key ownership, and a request's [`Extras`].
//!
//! Some operations need the approval of several users. The requesting user generates a *quorum token*, and
//! each approver signs it. Operations are grouped into *services*, and a service's *quorum value* is the
//! number of approvals that its operations need.

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Handle, KeyAcl, Library, Role, Service, UserName, at_most, limits};

/// The default for both lifetimes in [`QuorumSettings`], in seconds.
const DEFAULT_TOKEN_LIFETIME_SECS: u32 = 600;

/// Optional additions to a request, which most requests don't need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    /// Approved quorum tokens. Each token authorizes one operation of its service.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_APPROVALS_SENT }, _, _>")]
    pub approvals: Vec<Approval>,
    /// The ACL of the key that the request creates.
    #[serde(rename = "terms")]
    pub acl: KeyAcl,
    /// Whether the node should only check if AWS CloudHSM would accept the request, without executing it.
    #[serde(rename = "is_rehearsal")]
    pub is_dry_run: bool,
    /// The library that sends the request. With the `cloudhsm` profile, each library has its own rules. The
    /// node doesn't verify this claim, just as a real HSM couldn't.
    pub library: Library,
    /// The state of this process's previous login. Only login requests use this field.
    pub earlier_login: EarlierLogin,
}

/// The state of a process's previous login. If that login may still be valid, the next logout must revoke it
/// on all machines of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EarlierLogin {
    /// The process hasn't logged in before.
    #[default]
    None,
    /// A node has confirmed the logout.
    Ended,
    /// Nodes may still accept the previous login's ticket.
    MayHold,
}

impl Extras {
    /// Returns whether all fields have their default values, so that the extras needn't be sent.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether an idempotent request with these extras is still safe to retry. That is the case if no
    /// fields other than `library` and `earlier_login` are set.
    pub fn allows_retry(&self) -> bool {
        *self == Self { library: self.library, earlier_login: self.earlier_login, ..Self::default() }
    }
}

/// A quorum token with its approvers' signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// The token's complete `approval_data`: 80 bytes for each node that existed when the token was
    /// generated.
    pub data: Blob,
    /// The approvers' signatures over `data`.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_SIGNATURES_SENT }, _, _>")]
    pub signatures: Vec<Signature>,
}

/// An approver's signature: RSASSA-PKCS1-v1_5 with an RSA-2048 key over the SHA-256 digest of
/// `approval_data`.
///
/// A quorum token's file has that digest in its member `token`. With the digest as input,
/// `openssl pkeyutl -sign -pkeyopt digest:sha256` creates the signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The approver's name.
    pub user: UserName,
    /// The approver's role, if the token file specifies it.
    pub role: Option<Role>,
    /// The raw RSA signature.
    pub signature: Blob,
}

/// The purpose of a challenge. A user signs it to prove that they have the private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChallengeKind {
    /// Registering a key for approvals or as a second factor. The user must be logged in.
    Registration,
    /// Logging in with a second factor.
    Login,
}

/// A node's challenge together with the user's signature, which uses the same algorithm as [`Signature`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedChallenge {
    /// The 80 random bytes from the node.
    pub data: Blob,
    /// The signature over the SHA-256 digest of `data`.
    pub signature: Blob,
}

/// A public key that a user registers, and the proof that the user has the private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnKey {
    /// An RSA-2048 public key, as a SubjectPublicKeyInfo in DER.
    pub public_key: Blob,
    /// Signed challenges of the kind [`ChallengeKind::Registration`]. A node accepts only a challenge that it
    /// issued itself.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_CHALLENGES_SENT }, _, _>")]
    pub proof: Vec<SignedChallenge>,
}

/// A stored quorum token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumTokenInfo {
    /// The user who requested the token.
    pub user: UserName,
    /// The role of the user who requested the token.
    pub role: Role,
    /// The service in which the token allows one operation.
    pub service: Service,
    /// The key that the operation applies to, for the services `key-usage` and `key-management`.
    pub key: Option<Handle>,
    /// The number of approvals that the token needs.
    pub required: u8,
    /// The number of approvals so far. It's always 0 if the approvals are sent along with the operation.
    pub approvals: u8,
    /// The number of seconds until the token expires.
    pub seconds_left: u32,
}

/// The number of approvals that each service needs, and the lifetime of quorum tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumSettings {
    /// The quorum value of the `user` service. A value of 1 means that no approval is needed.
    pub user: u8,
    /// The quorum value of the `quorum` service.
    pub quorum: u8,
    /// The quorum value of the `cluster` service.
    pub cluster: u8,
    /// How long a newly generated token stays valid for approval, in seconds.
    pub generated: u32,
    /// How long an approved token stays valid for use, in seconds.
    pub approved: u32,
}

impl QuorumSettings {
    /// The highest number of approvals that a service can need.
    pub const MAX: u8 = 8;

    /// Returns the number of approvals that a service needs, or `None` if each key has its own quorum value.
    pub const fn of(&self, service: Service) -> Option<u8> {
        match service {
            Service::User => Some(self.user),
            Service::Quorum => Some(self.quorum),
            Service::Cluster => Some(self.cluster),
            Service::KeyManagement | Service::KeyUsage => None,
        }
    }

    /// Returns the lowest quorum value above 1, or `None` if no service needs approvals.
    pub fn smallest_quorum(&self) -> Option<u8> {
        [self.user, self.quorum, self.cluster].into_iter().filter(|value| *value > 1).min()
    }
}

impl Default for QuorumSettings {
    fn default() -> Self {
        Self {
            user: 1,
            quorum: 1,
            cluster: 1,
            generated: DEFAULT_TOKEN_LIFETIME_SECS,
            approved: DEFAULT_TOKEN_LIFETIME_SECS,
        }
    }
}

/// An object's owner and ACL, according to the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The crypto user who created the object, or `None` if it was created without a login.
    pub owner: Option<UserName>,
    /// The crypto users with whom the object is shared, and the object's quorum values.
    #[serde(rename = "terms")]
    pub acl: KeyAcl,
}
