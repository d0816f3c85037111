//! The part of the section `[aws]` that configures access to the API.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

use rustls::pki_types::ServerName;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::{AccountId, Identity, Region};

/// The default port of the API.
pub const DEFAULT_PORT: u16 = 5556;

/// The address of the API, and who can call it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ApiConfig {
    /// The address, by default `127.0.0.1:5556`. An address outside of the loopback range requires
    /// credentials.
    #[serde(deserialize_with = "strongroom_text::deserialize_socket_address")]
    pub listen: SocketAddr,
    /// The region of calls without one.
    pub region: Region,
    /// The account of callers without one.
    pub account: AccountId,
    /// The accepted credentials. If this is empty, everybody who reaches the port can call, for any account.
    pub credentials: Vec<Credential>,
    /// The host names that unsigned calls can use, in addition to `localhost`. The certificate for HTTPS
    /// has them, too.
    pub host_names: Vec<String>,
    /// Whether the daemon also serves HTTPS at the address.
    pub https: bool,
}

impl Default for ApiConfig {
    fn default() -> Self {
        let text = |text: &str| text.to_owned();
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT)),
            region: Region::try_from(text("us-east-1")).expect("a region"),
            account: AccountId::try_from(text("123456789012")).expect("an account"),
            credentials: Vec::new(),
            host_names: Vec::new(),
            https: false,
        }
    }
}

impl ApiConfig {
    /// Returns a message if the section has an error.
    pub fn problem(&self) -> Option<String> {
        if !self.listen.ip().is_loopback() && self.credentials.is_empty() {
            return Some(format!(
                "the AWS API can delete keys, so it listens on {} only with credentials: add \
                 [[aws.credentials]] with access_key and secret_key, or listen on 127.0.0.1. In a container \
                 for tests, use --aws-env-credentials",
                self.listen
            ));
        }
        let is_invalid = |name: &&String| name.ends_with('.') || ServerName::try_from(name.as_str()).is_err();
        if self.https
            && let Some(name) = self.host_names.iter().find(is_invalid)
        {
            return Some(format!(
                "host_names in the section [aws] has {name:?}, which the certificate for HTTPS can't name: \
                 write only a host name in ASCII or an IP address, such as kms.example or 10.0.1.5"
            ));
        }
        let mut keys: Vec<_> = self.credentials.iter().map(|credential| &credential.access_key).collect();
        keys.sort_unstable();
        if let Some(twice) = keys.windows(2).find(|pair| pair[0] == pair[1]) {
            return Some(format!("the section [aws] has the access key {:?} twice: remove one", twice[0]));
        }
        let broken = |key: &str| key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_alphanumeric());
        if let Some(key) = keys.iter().find(|key| broken(key)) {
            return Some(format!(
                "the access key {key:?} in the section [aws] must consist of letters and digits"
            ));
        }
        let empty = self.credentials.iter().find(|credential| credential.secret_key.expose().is_empty())?;
        Some(format!(
            "the secret key of the access key {:?} in the section [aws] is empty: set one",
            empty.access_key
        ))
    }
}

/// An access key and its secret.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credential {
    /// The access key's id.
    pub access_key: String,
    /// The secret key.
    pub secret_key: Secret,
    /// The session token, if the credentials are temporary.
    pub session_token: Option<Secret>,
    /// Its account. By default [`ApiConfig::account`].
    pub account: Option<AccountId>,
    /// The user or the role that key policies and grants name, such as `user/ann`. Without it the caller has
    /// the permissions of every user and role of the account.
    pub identity: Option<Identity>,
}

/// A secret text. It's wiped from memory, and never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    /// Returns the text, to compute a signature.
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
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from).map(Self::from)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Secret(..)")
    }
}
