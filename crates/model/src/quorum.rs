//! Quorum approval (M of N) and related access controls: the enforcement of mutual TLS, and the ACLs of keys.
//!
//! To perform a protected operation, a user generates a *quorum token*, and approvers sign it. The *quorum
//! value* is the number of approvals that the operation needs.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Result, Role, UserName, at_most, limits};

/// A group of operations that share a quorum value (AWS CloudHSM User Guide, "Supported AWS CloudHSM
/// service names and types for quorum authentication with CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli-service-names.html>).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Service {
    /// `user`: creating and deleting users, changing other users' passwords, removing their second factor.
    User,
    /// `quorum`: changing how many approvals a service needs.
    Quorum,
    /// `cluster`: changing which clients the cluster accepts.
    Cluster,
    /// `key-management`: wrapping, sharing and changing a quorum-protected key, and unwrapping with it.
    KeyManagement,
    /// `key-usage`: one use of a quorum-protected key.
    KeyUsage,
}

impl Service {
    /// The start of CloudHSM's error message for a quorum token with too few signatures.
    pub const TOO_FEW_APPROVALS: &str = "Too few quorum approvals";
    /// The error message of AWS's cloudhsm-cli for a wrong signature, and for a quorum token that the caller
    /// can't use.
    pub const INVALID_PAIR: &str = "Invalid username-signature pair for quorum authorization";
    /// All services.
    pub const ALL: [Self; 5] = [Self::User, Self::Quorum, Self::Cluster, Self::KeyManagement, Self::KeyUsage];

    /// Returns the number that identifies the service in a token's `approval_data`. The numbers of `user` and
    /// `quorum` match CloudHSM's, and the others are Strongroom's own.
    pub const fn number(self) -> u16 {
        match self {
            Self::User => 3,
            Self::Quorum => 4,
            Self::Cluster => 5,
            Self::KeyManagement => 6,
            Self::KeyUsage => 7,
        }
    }

    /// Returns CloudHSM's error message for a request whose approval is missing.
    pub const fn refusal(self) -> &'static str {
        match self {
            Self::KeyUsage => "Quorum Failed",
            _ => "Quorum approval is required for this operation",
        }
    }

    /// Returns the role of the users who can approve.
    pub const fn approvers(self) -> Role {
        if self.is_for_a_key() { Role::CryptoUser } else { Role::Admin }
    }

    /// Returns whether each quorum token of the service applies to a single key. That key then defines the
    /// quorum value.
    pub const fn is_for_a_key(self) -> bool {
        matches!(self, Self::KeyManagement | Self::KeyUsage)
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Quorum => "quorum",
            Self::Cluster => "cluster",
            Self::KeyManagement => "key-management",
            Self::KeyUsage => "key-usage",
        })
    }
}

impl FromStr for Service {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::ALL.into_iter().find(|service| service.to_string() == text).ok_or_else(|| {
            Error::bad_argument(format!(
                "unknown service {text:?}: use user, quorum, cluster, key-management or key-usage"
            ))
        })
    }
}

/// Whether clients must have a certificate that the customer's CA issued.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MtlsEnforcement {
    /// `none`: clients can connect without a certificate.
    #[default]
    None,
    /// `cluster`: every client needs a certificate.
    Cluster,
}

impl fmt::Display for MtlsEnforcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "none",
            Self::Cluster => "cluster",
        })
    }
}

impl FromStr for MtlsEnforcement {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "none" => Ok(Self::None),
            "cluster" => Ok(Self::Cluster),
            _ => Err(Error::bad_argument(format!(
                "unknown level of enforcement {text:?}: use none or cluster"
            ))),
        }
    }
}

/// The access control list of a key: the users that it's shared with, and its quorum values. The quorum
/// values can't change after the key is created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyAcl {
    /// The crypto users that the key is shared with.
    #[serde(deserialize_with = "at_most::<{ limits::MAX_USERS }, _, _>")]
    pub share_with: Vec<UserName>,
    /// The number of approvals needed to manage the key, from 2 to 8. With 0 or 1, it needs no approval.
    pub manage_quorum: u8,
    /// The number of approvals needed for each use of the key, from 2 to 8. With 0 or 1, it needs no
    /// approval.
    pub use_quorum: u8,
}

impl KeyAcl {
    /// The error message of AWS's cloudhsm-cli for a quorum value of 0 or 1.
    pub const QUORUM_TOO_LOW: &str =
        "The manage key and use key quorum values must be set to a value greater than 1";

    /// Returns the service and the number of approvals needed to wrap the key, or to wrap or unwrap with it.
    ///
    /// Wrapping needs at least as many approvals as using the key. Otherwise it would bypass the quorum,
    /// because a wrapped key can be used elsewhere without approvals (docs/reference/attacks.md, A32).
    pub fn wrap_quorum(&self) -> (Service, u8) {
        if self.manage_quorum > 1 {
            (Service::KeyManagement, self.manage_quorum.max(self.use_quorum))
        } else {
            (Service::KeyUsage, self.use_quorum)
        }
    }

    /// Returns whether the key is neither shared nor quorum-protected.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_named_and_numbered_apart() {
        for service in Service::ALL {
            assert_eq!(service.to_string().parse::<Service>().unwrap(), service);
            assert_eq!(Service::ALL.iter().filter(|other| other.number() == service.number()).count(), 1);
        }
        assert!("registration".parse::<Service>().is_err());
    }
}
