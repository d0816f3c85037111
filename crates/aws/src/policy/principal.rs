//! The principals of policies and grants: whom they are about.

use serde_json::Value;

use crate::{AccountId, Caller, Identity, Region, shown};

/// Whom a statement or a grant is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// Everybody.
    All,
    /// Every user and role of an account.
    Account(AccountId),
    /// A user or a role of an account, such as `user/ann`.
    Identity(AccountId, String),
    /// The ARN of an account, a user or a role in another partition of AWS. Partitions share nothing, so none
    /// of them calls this API.
    Foreign(String),
    /// An ARN with `*` or `?`, and the principal that it names if these are ordinary characters. AWS refuses
    /// such an ARN in a new policy, but a stored policy can have one.
    Wildcard(String, Box<Self>),
    /// A service of AWS or an identity provider. None of them calls this API.
    Other,
}

impl Principal {
    /// Parses `*`, an account's number, or an ARN of IAM or STS, as a region has them. The session of a role
    /// counts as the role.
    pub fn read(text: &str, region: &Region) -> Option<Self> {
        if text == "*" {
            return Some(Self::All);
        }
        let own = region.partition();
        let (partition, account, name) = match text.splitn(6, ':').collect::<Vec<_>>()[..] {
            [account] => (own, account, "root"),
            ["arn", partition, "iam" | "sts", "", account, name] => (partition, account, name),
            _ => return None,
        };
        let account = account.parse().ok()?;
        let principal = match name.split_once('/') {
            None if name == "root" => Some(Self::Account(account)),
            Some(("assumed-role", session)) => {
                let role = session.split('/').next()?;
                Some(Self::Identity(account, format!("role/{role}")))
            }
            Some(("user" | "role" | "federated-user", rest)) if !rest.is_empty() => {
                Some(Self::Identity(account, name.to_owned()))
            }
            _ => None,
        }?;

        if partition != own {
            return Some(Self::Foreign(text.to_owned()));
        }
        if name.contains(['*', '?']) {
            return Some(Self::Wildcard(text.to_owned(), Box::new(principal)));
        }
        Some(principal)
    }

    /// Returns the account, if there is one.
    pub fn account(&self) -> Option<&AccountId> {
        match self {
            Self::Account(account) | Self::Identity(account, _) => Some(account),
            Self::Wildcard(_, literal) => literal.account(),
            Self::All | Self::Foreign(_) | Self::Other => None,
        }
    }

    /// Returns why AWS refuses the principal in a region.
    pub fn violation(&self, region: &Region) -> Option<String> {
        match self {
            Self::Foreign(arn) => Some(format!(
                "{} isn't in the partition of {region}: use an ARN that begins with arn:{}",
                shown(arn),
                region.partition()
            )),
            Self::Wildcard(arn, _) => Some(format!(
                "{} has a wildcard, which the ARN of a principal can't have: name the account, and add a \
                 condition ArnLike for aws:PrincipalArn",
                shown(arn)
            )),
            Self::All | Self::Account(_) | Self::Identity(..) | Self::Other => None,
        }
    }

    /// Returns whether a caller is among them. A caller without a name has what is allowed to any user or
    /// role of its account, and nothing that is denied to single ones applies to it.
    pub fn includes(&self, caller: &Caller, allows: bool) -> bool {
        match self {
            Self::All => true,
            Self::Account(account) => *account == caller.account,
            Self::Identity(account, name) => {
                *account == caller.account
                    && caller.identity.as_ref().map_or(allows, |identity| is_same(identity, name))
            }
            Self::Wildcard(_, literal) => literal.includes(caller, allows),
            Self::Foreign(_) | Self::Other => false,
        }
    }
}

/// Returns whether both are the same user or role. The session of a role has no path.
fn is_same(identity: &Identity, name: &str) -> bool {
    let last = |name: &str| name.rsplit('/').next().map(str::to_owned);
    identity.as_str() == name
        || (name.starts_with("role/")
            && name.matches('/').count() == 1
            && identity.as_str().starts_with("role/")
            && last(identity.as_str()) == last(name))
}

/// Reads the principals of a statement.
pub(super) fn read_all(principal: &Value, region: &Region) -> Result<Vec<Principal>, String> {
    let wrong = |what: &Value| {
        format!(
            "contains a statement with one or more invalid principals. Instead of {what}, use \"*\", or \
             {{\"AWS\": ...}} with account numbers or the ARNs of users and roles"
        )
    };
    let kinds = match principal {
        Value::String(text) if text == "*" => return Ok(vec![Principal::All]),
        Value::Object(kinds) if !kinds.is_empty() => kinds,
        other => return Err(wrong(other)),
    };
    let mut principals = Vec::new();
    for (kind, texts) in kinds {
        let texts = match texts {
            Value::Array(texts) => texts.as_slice(),
            text => std::slice::from_ref(text),
        };
        for text in texts {
            let principal = match (kind.as_str(), text.as_str()) {
                ("AWS", Some(text)) => Principal::read(text, region),
                ("Service" | "Federated" | "CanonicalUser", Some(_)) => Some(Principal::Other),
                _ => None,
            };
            principals.push(principal.ok_or_else(|| wrong(text))?);
        }
    }
    Ok(principals)
}
