//! User names and roles, and the [`Profile`] that selects a cluster's rules.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// The name of every new cluster's first officer (user administrator). `CKU_SO` logs in as this user.
pub const FIRST_OFFICER: &str = "admin";
/// The default name of a new crypto user.
pub const FIRST_USER: &str = "app";

/// The role of a user (AWS CloudHSM User Guide, "Managing HSM users with CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-hsm-users-chsm-cli.html>).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Crypto officer, `admin`: manages users and quorums, and can't use keys.
    Admin,
    /// Crypto user, `crypto-user`: owns and uses keys.
    CryptoUser,
    /// The user `admin` before the cluster is activated. Setting the password turns this user into an
    /// officer.
    UnactivatedAdmin,
    /// Appliance user, `app_user`: the user with which CloudHSM's nodes copy state among themselves. Clients
    /// can't log in with this role.
    Appliance,
}

impl Role {
    /// Returns the name that AWS's cloudhsm-cli uses for the role.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::CryptoUser => "crypto-user",
            Self::UnactivatedAdmin => "unactivated-admin",
            Self::Appliance => "internal(APPLIANCE_USER)",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "admin" => Ok(Self::Admin),
            "crypto-user" => Ok(Self::CryptoUser),
            _ => Err(Error::bad_argument(format!("unknown role {text:?}: use admin or crypto-user"))),
        }
    }
}

/// The name of a user: 1 to 31 letters, digits and the characters `_`, `-` and `.`, stored in lowercase.
///
/// A name can't contain a colon, because a colon separates the name from the password in a PIN.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct UserName(String);

impl UserName {
    /// The maximum length of a name in bytes.
    pub const MAX_LEN: usize = 31;

    /// Returns [`FIRST_OFFICER`] as a user name.
    pub fn first_officer() -> Self {
        Self(FIRST_OFFICER.to_owned())
    }

    /// Returns [`FIRST_USER`] as a user name.
    pub fn first_user() -> Self {
        Self(FIRST_USER.to_owned())
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for UserName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let is_valid = (1..=Self::MAX_LEN).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_valid {
            return Err(Error::bad_argument(
                "a user name must have 1 to 31 letters, digits or the characters _ - .",
            ));
        }

        Ok(Self(text.to_ascii_lowercase()))
    }
}

impl TryFrom<String> for UserName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl From<UserName> for String {
    fn from(name: UserName) -> Self {
        name.0
    }
}

impl fmt::Display for UserName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The set of rules that decides what a cluster allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Allows all of PKCS#11. Applications for SoftHSM run unchanged.
    #[default]
    Standard,
    /// Allows what AWS CloudHSM's Client SDK 5 allows.
    CloudHsm,
    /// Allows what `standard` allows, except for operations that known attacks use.
    Strict,
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Standard => "standard",
            Self::CloudHsm => "cloudhsm",
            Self::Strict => "strict",
        })
    }
}

impl FromStr for Profile {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "standard" => Ok(Self::Standard),
            "cloudhsm" => Ok(Self::CloudHsm),
            "strict" => Ok(Self::Strict),
            _ => Err(Error::bad_argument(format!(
                "unknown profile {text:?}: use standard, cloudhsm or strict"
            ))),
        }
    }
}
