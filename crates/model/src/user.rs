//! Users, roles, passwords and profiles.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Result, ReturnCode};

/// The crypto officer that every cluster begins with, and that `CKU_SO` logs in as.
pub const FIRST_OFFICER: &str = "admin";
/// The name of a crypto user who is created without one.
pub const FIRST_USER: &str = "app";

/// The role of a user (AWS CloudHSM User Guide, "Managing HSM users with CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-hsm-users-chsm-cli.html>).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Crypto officer, `admin`: manages users and quorums, and can't use keys.
    Admin,
    /// Crypto user, `crypto-user`: owns and uses keys.
    CryptoUser,
    /// The `admin` before the cluster is activated. Setting its password makes it an officer.
    UnactivatedAdmin,
    /// Appliance user, `app_user`: CloudHSM's nodes copy state as this user. Nobody can log in as it.
    Appliance,
}

impl Role {
    /// Returns the name that cloudhsm-cli has for it.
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
            _ => Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("unknown role {text:?}: use admin or crypto-user"),
            )),
        }
    }
}

/// The name of a user: 1 to 31 letters, digits and `_`, `-`, `.`, in lower case. It has no colon, because that separates the name
/// from the password in a PIN.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct UserName(String);

impl UserName {
    /// The length of the longest name.
    pub const MAX_LEN: usize = 31;

    /// Returns the name of the officer that every cluster begins with.
    pub fn first_officer() -> Self {
        Self(FIRST_OFFICER.to_owned())
    }

    /// Returns the name of a crypto user who is created without one.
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
        let valid = (1..=Self::MAX_LEN).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if valid {
            Ok(Self(text.to_ascii_lowercase()))
        } else {
            Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "a user name must have 1 to 31 letters, digits or the characters _ - .",
            ))
        }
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

/// The profile of a cluster, which decides what it allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Allows all of PKCS#11. Applications for SoftHSM run unchanged.
    #[default]
    Standard,
    /// Allows what AWS CloudHSM's Client SDK 5 allows.
    CloudHsm,
    /// As `standard`, without operations that known attacks use.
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
            _ => Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                format!("unknown profile {text:?}: use standard, cloudhsm or strict"),
            )),
        }
    }
}
