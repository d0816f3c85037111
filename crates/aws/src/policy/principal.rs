//! Principals: the accounts, users and roles to which a policy statement or a KMS grant applies.

use serde_json::Value;

use super::error::SyntaxError;
use crate::{AccountId, Caller, Identity, Region, quoted};

/// A principal in a policy statement or a KMS grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// Every caller, written as `*`.
    All,
    /// Every user and role of an account.
    Account(AccountId),
    /// One user or role of an account, such as `user/ann`.
    Identity(AccountId, String),
    /// The ARN of an account, user or role in another AWS partition (a group of regions, such as `aws-cn`).
    /// Partitions are isolated from each other, so such a principal never matches a caller.
    Foreign(String),
    /// An ARN that contains `*` or `?`, and the principal that the ARN names when read literally. AWS rejects
    /// such an ARN in a new policy, but a stored policy can contain one.
    Wildcard(String, Box<Self>),
    /// An AWS service or an identity provider. Neither ever calls the daemon's APIs.
    Other,
}

impl Principal {
    /// Parses `*`, an account ID, or an IAM or STS ARN. An ARN outside the partition of `region` becomes
    /// [`Self::Foreign`]. The ARN of a role session stands for the role.
    pub fn read(text: &str, region: &Region) -> Option<Self> {
        if text == "*" {
            return Some(Self::All);
        }

        let own_partition = region.partition();
        let (partition, account, name) = match text.splitn(6, ':').collect::<Vec<_>>()[..] {
            // A bare account ID is short for the account's root ARN.
            [account] => (own_partition, account, "root"),
            ["arn", partition, "iam" | "sts", "", account, name] => (partition, account, name),
            _ => return None,
        };

        let account = account.parse().ok()?;
        let principal = match name.split_once('/') {
            None if name == "root" => Self::Account(account),
            Some(("assumed-role", session)) => {
                let role = session.split('/').next()?;
                Self::Identity(account, format!("role/{role}"))
            }
            Some(("user" | "role" | "federated-user", rest)) if !rest.is_empty() => {
                Self::Identity(account, name.to_owned())
            }
            _ => return None,
        };

        if partition != own_partition {
            return Some(Self::Foreign(text.to_owned()));
        }
        if name.contains(['*', '?']) {
            return Some(Self::Wildcard(text.to_owned(), Box::new(principal)));
        }
        Some(principal)
    }

    /// Parses the `Principal` or `NotPrincipal` element of a statement.
    ///
    /// # Errors
    ///
    /// Returns [`SyntaxError::InvalidPrincipal`] with the first value that isn't a valid principal.
    pub fn read_all(element: &Value, region: &Region) -> Result<Vec<Self>, SyntaxError> {
        let by_kind = match element {
            Value::String(text) if text == "*" => return Ok(vec![Self::All]),
            Value::Object(by_kind) if !by_kind.is_empty() => by_kind,
            _ => return Err(SyntaxError::InvalidPrincipal(element.clone())),
        };

        let mut principals = Vec::new();
        for (kind, values) in by_kind {
            let values = values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice);
            for value in values {
                let principal = match (kind.as_str(), value.as_str()) {
                    ("AWS", Some(text)) => Self::read(text, region),
                    ("Service" | "Federated" | "CanonicalUser", Some(_)) => Some(Self::Other),
                    _ => None,
                };
                principals.push(principal.ok_or_else(|| SyntaxError::InvalidPrincipal(value.clone()))?);
            }
        }
        Ok(principals)
    }

    /// Returns the principal's account, or `None` unless the principal is an account, user or role in the
    /// policy's own partition.
    pub fn account(&self) -> Option<&AccountId> {
        match self {
            Self::Account(account) | Self::Identity(account, _) => Some(account),
            Self::Wildcard(_, literal) => literal.account(),
            Self::All | Self::Foreign(_) | Self::Other => None,
        }
    }

    /// Explains why AWS would reject the principal in `region`. Returns `None` if the principal is valid.
    pub fn violation(&self, region: &Region) -> Option<String> {
        match self {
            Self::Foreign(arn) => Some(format!(
                "{} isn't in the partition of {region}: use an ARN that begins with arn:{}",
                quoted(arn),
                region.partition()
            )),
            Self::Wildcard(arn, _) => Some(format!(
                "{} has a wildcard, which the ARN of a principal can't have: name the account, and add a \
                 condition ArnLike for aws:PrincipalArn",
                quoted(arn)
            )),
            Self::All | Self::Account(_) | Self::Identity(..) | Self::Other => None,
        }
    }

    /// Returns whether the principal covers a caller. `is_allow` is whether the statement's effect is
    /// `Allow`.
    ///
    /// The effect matters for a caller without an identity. Such a caller gets every permission that any user
    /// or role of its account is granted, and isn't affected by denials for individual users or roles.
    pub fn includes(&self, caller: &Caller, is_allow: bool) -> bool {
        match self {
            Self::All => true,
            Self::Account(account) => *account == caller.account,
            Self::Identity(account, name) => {
                *account == caller.account
                    && caller.identity.as_ref().map_or(is_allow, |identity| is_named_by(identity, name))
            }
            Self::Wildcard(_, literal) => literal.includes(caller, is_allow),
            Self::Foreign(_) | Self::Other => false,
        }
    }
}

/// Returns whether a principal's `name`, such as `role/app`, refers to `identity`.
fn is_named_by(identity: &Identity, name: &str) -> bool {
    if identity.as_str() == name {
        return true;
    }

    // The ARN of a role session omits the role's path, so `role/app` also refers to `role/team/app`.
    name.strip_prefix("role/").is_some_and(|role| identity.parts() == ("role", role))
}
