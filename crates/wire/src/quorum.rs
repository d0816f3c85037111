//! Quorum tokens, approvals, challenges, and the owners of keys.

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Handle, KeyTerms, Library, Role, Service, UserName, at_most, limits};

/// Additions to a request that few requests need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    /// Approved quorum tokens. Each is valid for one operation that its service protects.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_APPROVALS_SENT }, _, _>")]
    pub approvals: Vec<Approval>,
    /// The terms of the key that the request creates.
    pub terms: KeyTerms,
    /// Asks whether AWS CloudHSM would carry out the request, instead of carrying it out.
    pub is_rehearsal: bool,
    /// The library whose rules apply under `cloudhsm`. A client may name any, as it could with a real HSM.
    pub library: Library,
    /// For a login: what became of the last one of this process.
    pub earlier_login: EarlierLogin,
}

/// The state of a process's last login.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EarlierLogin {
    /// There was none.
    #[default]
    None,
    /// A node has confirmed its logout.
    Ended,
    /// Nodes may still accept its ticket.
    MayHold,
}

impl Extras {
    /// Reports whether there are no additions.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Reports whether the additions change nothing about sending the request twice.
    pub fn allow_repetition(&self) -> bool {
        *self == Self { library: self.library, earlier_login: self.earlier_login, ..Self::default() }
    }
}

/// A quorum token with its approvers' signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// The token's complete `approval_data`: 80 bytes for each node at the time when it was generated.
    pub data: Blob,
    /// The signatures.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_SIGNATURES_SENT }, _, _>")]
    pub signatures: Vec<Signature>,
}

/// An approver's signature: RSASSA-PKCS1-v1_5 with an RSA-2048 key over the SHA-256 digest of `approval_data`
/// (`openssl pkeyutl -sign -pkeyopt digest:sha256` with the file's `token` as input).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The approver.
    pub user: UserName,
    /// The approver's role, if the file has it.
    pub role: Option<Role>,
    /// The signature.
    pub signature: Blob,
}

/// The purpose of a challenge. A user signs it to prove that they have the private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChallengeKind {
    /// To register a key for approvals or as second factor. The user must be logged in.
    Registration,
    /// To log in with a second factor.
    Login,
}

/// A node's challenge with a signature over the SHA-256 digest of `data`, of the same kind as [`Signature`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedChallenge {
    /// The 80 random bytes from the node.
    pub data: Blob,
    /// The signature.
    pub signature: Blob,
}

/// A public key that a user registers, and the proof that the user has the private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnKey {
    /// RSA-2048, as SubjectPublicKeyInfo in DER.
    pub public_key: Blob,
    /// Signed challenges ([`ChallengeKind::Registration`]). Each node needs one of its own.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_CHALLENGES_SENT }, _, _>")]
    pub proof: Vec<SignedChallenge>,
}

/// A stored quorum token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumTokenInfo {
    /// The user who requested it.
    pub user: UserName,
    /// That user's role.
    pub role: Role,
    /// The service whose operations it allows.
    pub service: Service,
    /// The key, if the service protects keys.
    pub key: Option<Handle>,
    /// The number of approvals that it needs.
    pub required: u8,
    /// The number of approvals that it has; always 0 if they come together with the operation.
    pub approvals: u8,
    /// Seconds until it expires.
    pub seconds_left: u32,
}

/// The number of approvals that each service needs, and the lifetime of quorum tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumSettings {
    /// For the service `user`; 1 means that it needs no approval.
    pub user: u8,
    /// For the service `quorum`.
    pub quorum: u8,
    /// For the service `cluster`.
    pub cluster: u8,
    /// The time for approving a token, in seconds.
    pub generated: u32,
    /// The time for using an approved token, in seconds.
    pub approved: u32,
}

impl QuorumSettings {
    /// The highest number of approvals that a service can need.
    pub const MAX: u8 = 8;

    /// Returns the number of approvals that a service needs; `None` if each key has its own number.
    pub const fn of(&self, service: Service) -> Option<u8> {
        match service {
            Service::User => Some(self.user),
            Service::Quorum => Some(self.quorum),
            Service::Cluster => Some(self.cluster),
            Service::KeyManagement | Service::KeyUsage => None,
        }
    }

    /// Returns the fewest approvals that a service needs, or `None` if no service needs approvals.
    pub fn smallest_quorum(&self) -> Option<u8> {
        [self.user, self.quorum, self.cluster].into_iter().filter(|value| *value > 1).min()
    }
}

impl Default for QuorumSettings {
    fn default() -> Self {
        Self { user: 1, quorum: 1, cluster: 1, generated: 600, approved: 600 }
    }
}

/// An object's owner and its terms, as one node has them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The crypto user who created it; `None` if it was created without a login.
    pub owner: Option<UserName>,
    /// The crypto users that share it, and its quorum values.
    pub terms: KeyTerms,
}
