//! The caller of an operation: its account, its IAM user or role, and where the request came from.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_model::UnusualAnswer;
use thiserror::Error;

use crate::Region;

/// The Base32 alphabet, which AWS uses for unique IDs and access keys.
pub(crate) const BASE32: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// The number of Base32 digits that follow the prefix of a unique ID.
const UNIQUE_ID_DIGITS: usize = 17;
/// The maximum length of a user's or role's name, including its path.
const MAX_NAME_LEN: usize = 512;

/// Who makes a call, and in which region. Every resource belongs to one account and one region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// The account of the access key.
    pub account: AccountId,
    /// The region in the signature's scope.
    pub region: Region,
    /// The IAM user or role, if the configuration assigns one to the access key.
    pub identity: Option<Identity>,
    /// The ID of the call, which appears in logs and in the response header `x-amzn-RequestId`.
    pub request_id: String,
    /// Where the call came from.
    pub origin: Origin,
    /// The unusual but valid form of signature that a signing operation must return, if a fault plan (a
    /// test's list of faults to inject) requests one.
    pub chosen_signature: Option<UnusualAnswer>,
}

/// Where a call came from. The [`trail`](crate::trail) records these values, and policy conditions test them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origin {
    /// The client's IP address.
    pub address: Option<IpAddr>,
    /// The value of the `User-Agent` header.
    pub agent: String,
    /// The access key ID in the request's signature, or an empty string if the request is unsigned.
    pub access_key: String,
}

impl Caller {
    /// Creates a caller that acts as the account itself, not as one of its users or roles.
    pub fn new(account: AccountId, region: Region, request_id: impl Into<String>) -> Self {
        Self {
            account,
            region,
            identity: None,
            request_id: request_id.into(),
            origin: Origin::default(),
            chosen_signature: None,
        }
    }

    /// Returns the ARN of the caller's user or role, or the account's root ARN if the caller has neither.
    pub fn arn(&self) -> String {
        let name = self.identity.as_ref().map_or("root", Identity::as_str);
        format!("arn:{}:iam::{}:{name}", self.region.partition(), self.account)
    }

    /// Returns the caller's value for the condition key `aws:PrincipalType`.
    pub fn kind(&self) -> &'static str {
        match self.identity.as_ref().map(Identity::parts) {
            None => "Account",
            Some(("role", _)) => "AssumedRole",
            Some(_) => "User",
        }
    }

    /// Returns the caller's value for the condition key `aws:userid`.
    ///
    /// An account is identified by its number, and a user or role by an ID that is derived from its ARN. A
    /// role's ID ends with the session name, for which Strongroom uses the name of the role.
    pub fn unique_id(&self) -> String {
        let Some(identity) = &self.identity else { return self.account.to_string() };

        let digest = Sha256::digest(self.arn());
        let id: String = digest[..UNIQUE_ID_DIGITS]
            .iter()
            .map(|byte| char::from(BASE32.as_bytes()[usize::from(byte % 32)]))
            .collect();

        // `AROA` and `AIDA` are AWS's prefixes for the IDs of roles and users.
        match identity.parts() {
            ("role", name) => format!("AROA{id}:{name}"),
            _ => format!("AIDA{id}"),
        }
    }
}

/// The name of an IAM user or role: `user/NAME` or `role/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct Identity(String);

/// A string that isn't a valid [`Identity`].
#[derive(Debug, PartialEq, Eq, Error)]
#[error("{0:?} isn't the name of a user or a role: use one such as user/ann or role/app")]
pub struct IdentityError(String);

impl Identity {
    /// Returns the identity as it appears at the end of an ARN, such as `user/team/ann`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the kind, `user` or `role`, and the name without a path.
    pub fn parts(&self) -> (&str, &str) {
        let (kind, name) = self.0.split_once('/').unwrap_or(("user", &self.0));
        (kind, name.rsplit('/').next().unwrap_or(name))
    }
}

impl TryFrom<String> for Identity {
    type Error = IdentityError;

    fn try_from(text: String) -> Result<Self, IdentityError> {
        let name = text.strip_prefix("user/").or_else(|| text.strip_prefix("role/"));
        if !name.is_some_and(is_valid_name) {
            return Err(IdentityError(text));
        }
        Ok(Self(text))
    }
}

fn is_valid_name(name: &str) -> bool {
    (1..=MAX_NAME_LEN).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+=,.@_-/".contains(&byte))
}

/// The twelve-digit ID of an AWS account.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AccountId(String);

/// A string that isn't a valid [`AccountId`].
#[derive(Debug, PartialEq, Eq, Error)]
#[error("{0:?} isn't an account: use a number of twelve digits, such as 123456789012")]
pub struct AccountIdError(String);

impl AccountId {
    /// Returns the twelve digits, including leading zeros.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for AccountId {
    type Err = AccountIdError;

    fn from_str(text: &str) -> Result<Self, AccountIdError> {
        if text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit()) {
            Ok(Self(text.to_owned()))
        } else {
            Err(AccountIdError(text.to_owned()))
        }
    }
}

impl TryFrom<String> for AccountId {
    type Error = AccountIdError;

    fn try_from(text: String) -> Result<Self, AccountIdError> {
        text.parse()
    }
}

impl From<AccountId> for String {
    fn from(account: AccountId) -> Self {
        account.0
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// AWS IAM User Guide, "IAM policy elements: Variables and tags", "Principal key values".
    #[test]
    fn each_kind_of_caller_has_a_type_and_an_id() {
        let caller = |identity: Option<&str>| {
            let mut caller = Caller::new("111111111111".parse().unwrap(), "us-east-1".parse().unwrap(), "");
            caller.identity = identity.map(|name| name.to_owned().try_into().unwrap());
            caller
        };
        for (identity, kind, start, end) in [
            (None, "Account", "111111111111", "111111111111"),
            (Some("user/team/ann"), "User", "AIDA", ""),
            (Some("role/app"), "AssumedRole", "AROA", ":app"),
        ] {
            let caller = caller(identity);
            let id = caller.unique_id();
            assert_eq!(caller.kind(), kind, "{identity:?}");
            assert!(id.starts_with(start) && id.ends_with(end), "{identity:?}: {id}");
        }
        // Policies can name it, so it stays.
        assert_eq!(caller(Some("user/ann")).unique_id(), "AIDACBNSLXFUFV2MAP5IO");
        assert_ne!(caller(Some("user/ann")).unique_id(), caller(Some("user/bob")).unique_id());
    }

    #[test]
    fn accounts_are_numbers_of_twelve_digits() {
        for (text, is_valid) in [
            ("111111111111", true),
            ("11111111111", false),
            ("1111111111111", false),
            ("11111111111a", false),
        ] {
            let json = format!("{text:?}");
            let account = serde_json::from_str::<AccountId>(&json).ok();
            assert_eq!(account.is_some(), is_valid, "{text}");
            assert!(account.is_none_or(|account| serde_json::to_string(&account).unwrap() == json));
        }
    }

    #[test]
    fn identities_are_names_of_users_and_roles() {
        let longest = format!("user/{}", "a".repeat(512));
        for (text, is_valid) in [
            ("user/ann", true),
            ("role/team/app+1@x", true),
            (&longest, true),
            (&format!("{longest}a"), false),
            ("user/", false),
            ("user/an n", false),
            ("group/team", false),
            ("ann", false),
        ] {
            assert_eq!(Identity::try_from(text.to_owned()).is_ok(), is_valid, "{text}");
        }
    }
}
