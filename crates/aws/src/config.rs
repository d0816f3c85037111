//! The settings in the `[aws]` section of the daemon's configuration that control access to the AWS APIs.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

use rustls::pki_types::ServerName;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::{AccountId, Identity, Region};

/// The port on which the AWS APIs listen by default.
pub const DEFAULT_PORT: u16 = 5556;

/// Where the AWS APIs listen, and who can call them.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ApiConfig {
    /// The listening address, by default `127.0.0.1:5556`. An address outside the loopback range requires
    /// credentials.
    #[serde(deserialize_with = "strongroom_text::deserialize_socket_address")]
    pub listen: SocketAddr,
    /// The region for calls that don't specify a region.
    pub region: Region,
    /// The account for callers whose credentials don't specify an account.
    pub account: AccountId,
    /// The accepted credentials. If the list is empty, any client that reaches the port can act as any
    /// account.
    pub credentials: Vec<Credential>,
    /// The host names that calls can use in addition to `localhost`, if no credentials are configured. The
    /// HTTPS certificate also contains these names.
    pub host_names: Vec<String>,
    /// Whether the daemon accepts HTTPS in addition to HTTP at the listening address.
    pub https: bool,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT)),
            region: "us-east-1".parse().expect("the default region is valid"),
            account: "123456789012".parse().expect("the default account is valid"),
            credentials: Vec::new(),
            host_names: Vec::new(),
            https: false,
        }
    }
}

/// An invalid setting in the `[aws]` section.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The address is outside the loopback range, and no credentials are configured.
    #[error(
        "the AWS API can delete keys, so it listens on {0} only with credentials: add [[aws.credentials]] with \
         access_key and secret_key, or listen on 127.0.0.1. In a container for tests, use --aws-env-credentials"
    )]
    CredentialsRequired(SocketAddr),
    /// HTTPS is on, and this entry of `host_names` can't appear in a certificate.
    #[error(
        "host_names in the section [aws] lists {0:?}, which isn't a valid name for the HTTPS certificate: \
         write only a host name in ASCII or an IP address, such as kms.example or 10.0.1.5"
    )]
    InvalidHostName(String),
    /// Two credentials have this access key.
    #[error("the section [aws] has the access key {0:?} twice: remove one")]
    DuplicateAccessKey(String),
    /// This access key is empty, or has a character that is neither a letter nor a digit.
    #[error("the access key {0:?} in the section [aws] must consist of letters and digits")]
    InvalidAccessKey(String),
    /// The secret key that belongs to this access key is empty.
    #[error("the secret key of the access key {0:?} in the section [aws] is empty: set one")]
    EmptySecretKey(String),
}

impl ApiConfig {
    /// Checks the rules that deserialization can't enforce, and returns the first violation.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !self.listen.ip().is_loopback() && self.credentials.is_empty() {
            return Err(ConfigError::CredentialsRequired(self.listen));
        }
        if self.https
            && let Some(name) = self.host_names.iter().find(|name| !is_valid_in_certificate(name))
        {
            return Err(ConfigError::InvalidHostName(name.clone()));
        }

        let mut keys: Vec<_> = self.credentials.iter().map(|credential| &credential.access_key).collect();
        keys.sort_unstable();
        if let Some(pair) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(ConfigError::DuplicateAccessKey(pair[0].clone()));
        }
        if let Some(key) = keys.into_iter().find(|key| !is_valid_access_key(key)) {
            return Err(ConfigError::InvalidAccessKey(key.clone()));
        }

        match self.credentials.iter().find(|credential| credential.secret_key.expose().is_empty()) {
            Some(credential) => Err(ConfigError::EmptySecretKey(credential.access_key.clone())),
            None => Ok(()),
        }
    }
}

fn is_valid_in_certificate(host_name: &str) -> bool {
    !host_name.ends_with('.') && ServerName::try_from(host_name).is_ok()
}

fn is_valid_access_key(key: &str) -> bool {
    !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// An access key that the APIs accept, and the caller that the key identifies.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credential {
    /// The access key ID.
    pub access_key: String,
    /// The secret access key, with which the caller signs requests.
    pub secret_key: Secret,
    /// The session token, if the credentials are temporary.
    pub session_token: Option<Secret>,
    /// The account of the caller. The default is [`ApiConfig::account`].
    pub account: Option<AccountId>,
    /// The user or role by which key policies and grants refer to the caller, such as `user/ann`. A caller
    /// without an identity has the combined permissions of all users and roles in its account.
    pub identity: Option<Identity>,
}

/// A secret string, which is wiped from memory when dropped and hidden from `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    /// Returns the secret, for computing or checking a signature.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(Zeroizing::new(text))
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::from)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Secret(..)")
    }
}
