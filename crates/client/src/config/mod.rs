//! The client's configuration: the clusters and their nodes' addresses. It comes from `client.toml`
//! ([`client_toml`]) or from AWS CloudHSM's own file ([`cloudhsm`]); [`search_order`] has the orders in
//! which programs look for them.

mod client_toml;
mod cloudhsm;
mod error;
mod file;
mod logging;
mod search;
mod search_order;
mod tls;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use strongroom_model::{CloudHsmOptions, Profile, ProfileSettings};
use strongroom_wire::{Availability, quirks_file};

use crate::TokenDaemon;

pub use cloudhsm::{ADDRESS_PLACEHOLDER, AddressRecord};
pub use error::ConfigError;
pub use logging::Logging;
pub use search::{Choice, Resolver};
pub use search_order::{CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller, HOME_VARIABLE, STARTED_VARIABLE, Step};
pub use strongroom_os::places::client::{
    CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE, CLOUDHSM_JCE_FILE, CLOUDHSM_KSP_FILE,
    CLOUDHSM_PROVIDER_FILE,
};
pub use tls::{Tls, TlsFiles};

/// The name of the file in each directory that the client searches.
const FILE: &str = "client.toml";
/// The largest configuration file, in MiB. It has room for thousands of clusters.
pub const MAX_CONFIG_MIB: u64 = 4;
/// The default of `reconnect_ms`.
const RECONNECT_MS: u64 = 3000;
/// The default of `call_timeout_ms`. A commit to a slow disk or an overloaded node can take seconds.
const CALL_TIMEOUT_MS: u64 = 60_000;
/// The default of `spin_us`. Operations on P-256 take less even on a shared core, and RSA signatures take
/// more. Beyond it, waking a core adds only about a tenth.
const SPIN_US: u64 = 200;

/// The clusters that an application can use: one slot for each, in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The clusters; at least one if the configuration comes from a file.
    pub clusters: Vec<ClusterConfig>,
    /// The settings of the log, if the configuration is AWS CloudHSM's.
    pub logging: Option<Logging>,
}

/// The configuration of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The cluster's name in the configuration; only messages use it.
    pub name: String,
    /// The file that the cluster comes from, for messages.
    pub file: Option<PathBuf>,
    /// Addresses of nodes, at least one. The client learns the others from any of them.
    pub nodes: Vec<Endpoint>,
    /// How long a request waits for nodes that the client has reached before, in milliseconds.
    pub reconnect_ms: u64,
    /// How long a request waits for a node's answer, in milliseconds; 0: without limit. Generating and
    /// deriving keys may take ten times as long. After that the client prefers other nodes for a while, and
    /// repeats the request if that does no harm.
    pub call_timeout_ms: u64,
    /// The policy for repeating requests.
    pub retry: Retry,
    /// How long a single caller polls for its answer before it sleeps, in microseconds; 0: not at all.
    pub spin_us: u64,
    /// True if nodes that the cluster reports get requests only while none of [`Self::nodes`] can be reached.
    pub prefer_listed: bool,
    /// True if the client uses shared memory for nodes on this machine that support it.
    pub shared_memory: bool,
    /// The form in which applications get the public keys of some curves; `None`: as the cluster has them.
    pub ec_point: Option<EcPoint>,
    /// The number of nodes that must have a token key when it's created or used.
    pub availability: Availability,
    /// The name that the cluster must have; `None`: any name.
    pub cluster_id: Option<String>,
    /// The certificates for nodes that the client reaches over TCP. Without them it can't use such nodes.
    pub tls: Option<Tls>,
    /// True if the Java provider returns the values of extractable keys.
    pub clear_key_extraction: bool,
    /// True if the module and the Java provider offer ECDH without a KDF.
    pub ecdh_without_kdf: bool,
    /// True if the module can store certificates under `cloudhsm`.
    pub certificate_storage: bool,
    /// The file of the device that the module imitates.
    pub twin: Option<PathBuf>,
    /// True if the twin also applies the device's defaults that protect keys less.
    pub weak_defaults: bool,
    /// True if the module asks for the cluster's quirks in `C_Initialize`, and assumes the usual ones if no
    /// node answers. AWS CloudHSM's file sets this, because its nodes are on other machines.
    pub connect_at_initialize: bool,
    /// Set if the cluster is a token in SoftHSM's place, whose daemon starts on demand.
    pub token: Option<Arc<TokenDaemon>>,
}

/// The policy for repeating a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Retry {
    /// Once, if the request is idempotent.
    #[default]
    Standard,
    /// Never.
    Off,
}

/// The form of `CKA_EC_POINT` for keys on Edwards and Montgomery curves, such as Ed25519.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EcPoint {
    /// The key's bytes, as PKCS#11 3.2 has it (section 6.3).
    Raw,
    /// The bytes in a DER OCTET STRING, as SoftHSM has it.
    Der,
}

/// The address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Endpoint {
    /// The absolute path of a local socket, or of its port file.
    Unix(PathBuf),
    /// A TCP address, for TLS.
    Tcp {
        /// An address or a name.
        host: String,
        /// The port.
        port: u16,
    },
}

impl ClusterConfig {
    /// Returns the configuration of a cluster with default settings.
    pub fn new(name: impl Into<String>, nodes: Vec<Endpoint>) -> Self {
        Self {
            name: name.into(),
            file: None,
            nodes,
            reconnect_ms: RECONNECT_MS,
            call_timeout_ms: CALL_TIMEOUT_MS,
            retry: Retry::default(),
            spin_us: SPIN_US,
            prefer_listed: false,
            shared_memory: true,
            ec_point: None,
            availability: Availability::default(),
            cluster_id: None,
            tls: None,
            clear_key_extraction: false,
            ecdh_without_kdf: false,
            certificate_storage: false,
            twin: None,
            weak_defaults: false,
            connect_at_initialize: false,
            token: None,
        }
    }

    /// Returns the profile that the cluster is known to have before a node is reached: `cloudhsm` if a daemon
    /// on this machine says so, and otherwise `standard`.
    pub fn local_profile(&self) -> ProfileSettings {
        let socket = self.nodes.iter().find_map(|node| match node {
            Endpoint::Unix(socket) => Some(socket),
            Endpoint::Tcp { .. } => None,
        });
        socket.and_then(|socket| quirks_file::read_beside(socket)).map_or_else(
            ProfileSettings::default,
            |quirks| {
                ProfileSettings::new(
                    Profile::CloudHsm,
                    CloudHsmOptions { quirks, ..CloudHsmOptions::default() },
                )
            },
        )
    }

    /// Returns how long a request waits for a node's answer.
    pub(crate) fn call_timeout(&self) -> Option<Duration> {
        (self.call_timeout_ms > 0).then(|| Duration::from_millis(self.call_timeout_ms))
    }
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some(path) = text.strip_prefix("unix:") else {
            return Err(format!(
                "{text:?} isn't the address of a node; write \"unix:\" and the path of its socket, or list hosts in `servers`"
            ));
        };
        // A relative path would lead elsewhere for each application.
        if !Path::new(path).is_absolute() || path.contains('\0') {
            let root = std::path::absolute("/").unwrap_or_default();
            return Err(format!("{text:?}: the path of a node's socket must begin with {}", root.display()));
        }
        Ok(Self::Unix(PathBuf::from(path)))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
            Self::Tcp { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Self::Tcp { host, port } => write!(f, "{host}:{port}"),
        }
    }
}
