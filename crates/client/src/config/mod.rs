//! The client's configuration: the clusters and their nodes' addresses.
//!
//! The configuration comes from `client.toml` ([`client_toml`]) or from AWS CloudHSM's own file
//! ([`cloudhsm`]). [`search_order`] defines where each program looks for these files.

mod client_toml;
mod cloudhsm;
mod error;
mod file;
mod logging;
mod paths;
mod search;
mod search_order;
mod text_file;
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
pub use error::{ConfigError, ParseEndpointError};
pub use logging::Logging;
pub use search::{Choice, Resolver};
pub use search_order::{CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller, HOME_VARIABLE, STARTED_VARIABLE, Step};
pub use strongroom_os::places::client::{
    CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE, CLOUDHSM_JCE_FILE, CLOUDHSM_KSP_FILE,
    CLOUDHSM_PROVIDER_FILE,
};
pub use tls::{Tls, TlsFiles};

/// The name of the configuration file in each directory that the client searches.
const FILE_NAME: &str = "client.toml";
/// The maximum size of a configuration file, in MiB. This is enough for thousands of clusters.
pub const MAX_CONFIG_MIB: u64 = 4;
const DEFAULT_RECONNECT_MS: u64 = 3000;
/// The default of `call_timeout_ms`. It's generous, because a commit to a slow disk or a request to an
/// overloaded node can take seconds.
const DEFAULT_CALL_TIMEOUT_MS: u64 = 60_000;
/// The default of `spin_us`. P-256 operations finish within this time, even on a shared core. Slower
/// operations such as RSA signatures don't, but there waking a sleeping core adds only about a tenth to the
/// total time.
const DEFAULT_SPIN_US: u64 = 200;

/// The clusters that an application can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The clusters, in the order of their PKCS#11 slots. A configuration file has at least one.
    pub clusters: Vec<ClusterConfig>,
    /// The log settings, which only AWS CloudHSM's file format has.
    pub logging: Option<Logging>,
}

/// The configuration of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The cluster's name in the configuration, which is used only in messages.
    pub name: String,
    /// The file that configures the cluster, which is used only in messages.
    pub file: Option<PathBuf>,
    /// The addresses of one or more nodes. The client discovers the remaining nodes through any of them.
    pub nodes: Vec<Endpoint>,
    /// How long a request keeps trying to reconnect to a cluster that was reachable before, in milliseconds.
    pub reconnect_ms: u64,
    /// How long a request waits for a node's response, in milliseconds, or 0 for no timeout. Key generation
    /// and derivation get ten times as long. After a timeout, the client prefers other nodes for a while, and
    /// retries the request if that is safe.
    pub call_timeout_ms: u64,
    /// The policy for retrying requests.
    pub retry: Retry,
    /// How long a request busy-waits for its response before it sleeps, in microseconds. This applies only
    /// while the client has no other request in flight, and 0 disables it.
    pub spin_us: u64,
    /// Whether discovered nodes get requests only while none of the nodes in [`Self::nodes`] is reachable.
    pub prefer_listed: bool,
    /// Whether the client uses shared memory for nodes on this machine that support it.
    pub shared_memory: bool,
    /// The encoding in which applications get the public keys of Edwards and Montgomery curves. With `None`,
    /// they get the encoding that the cluster has stored.
    pub ec_point: Option<EcPoint>,
    /// The number of nodes that must have a persistent (token) key when it's created or used.
    pub availability: Availability,
    /// The name that the cluster must report. With `None`, the client accepts any cluster.
    pub cluster_id: Option<String>,
    /// The certificates for TCP connections. Without certificates, the client can use only local nodes.
    pub tls: Option<Tls>,
    /// Whether the Java provider returns the values of extractable keys.
    pub clear_key_extraction: bool,
    /// Whether the module and the Java provider offer ECDH without a KDF.
    pub ecdh_without_kdf: bool,
    /// Whether the module can store certificates in a cluster that has the `cloudhsm` profile.
    pub certificate_storage: bool,
    /// The twin file, which describes another PKCS#11 device. The module then imitates that device.
    pub twin: Option<PathBuf>,
    /// Whether the module also imitates those of the `twin`'s defaults that weaken the protection of keys.
    pub weak_defaults: bool,
    /// Whether the module connects during `C_Initialize` to fetch the cluster's *quirks*, the CloudHSM
    /// behaviors that are turned on. If no node responds, the module assumes the default quirks.
    ///
    /// AWS CloudHSM's file format enables this, because its nodes are on other machines, where the module
    /// can't read their quirks file.
    pub connect_at_initialize: bool,
    /// In SoftHSM mode, where the module replaces SoftHSM's library, the daemon that serves the token. The
    /// client starts that daemon on demand.
    pub token: Option<Arc<TokenDaemon>>,
}

/// The policy for retrying a request whose response was lost, or that a busy node rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Retry {
    /// Retry after a busy node's rejection. After a lost response, retry once if the request is idempotent.
    #[default]
    Standard,
    /// Don't retry after a busy node's rejection or after a lost response.
    Off,
}

/// The encoding of `CKA_EC_POINT` for keys on Edwards and Montgomery curves, such as Ed25519.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EcPoint {
    /// The raw bytes of the key, as PKCS#11 3.2 specifies (section 6.3).
    Raw,
    /// The bytes of the key wrapped in a DER OCTET STRING, which is the encoding that SoftHSM uses.
    Der,
}

/// The address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Endpoint {
    /// The absolute path of a Unix socket. In portable mode (on Windows and macOS), this is the path of a
    /// file that names a loopback port instead.
    Unix(PathBuf),
    /// A TCP address, for TLS.
    Tcp {
        /// The node's IP address or host name.
        host: String,
        /// The node's TCP port.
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
            reconnect_ms: DEFAULT_RECONNECT_MS,
            call_timeout_ms: DEFAULT_CALL_TIMEOUT_MS,
            retry: Retry::default(),
            spin_us: DEFAULT_SPIN_US,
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

    /// Returns the cluster's profile as far as it's known without connecting to a node.
    ///
    /// For a cluster with the `cloudhsm` profile, a daemon on this machine writes a [`quirks_file`] next to
    /// the sockets. Without that file, the result is the `standard` profile.
    pub fn local_profile(&self) -> ProfileSettings {
        let Some(quirks) = self.first_socket().and_then(quirks_file::read_beside) else {
            return ProfileSettings::default();
        };
        ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { quirks, ..CloudHsmOptions::default() })
    }

    /// Returns the socket path of the first configured node that is on this machine.
    pub(crate) fn first_socket(&self) -> Option<&Path> {
        self.nodes.iter().find_map(|node| match node {
            Endpoint::Unix(socket) => Some(socket.as_path()),
            Endpoint::Tcp { .. } => None,
        })
    }

    /// Returns how long a request waits for a node's response, or `None` if there is no timeout.
    pub(crate) fn call_timeout(&self) -> Option<Duration> {
        match self.call_timeout_ms {
            0 => None,
            millis => Some(Duration::from_millis(millis)),
        }
    }
}

/// Parses the address of a local node, which has the form `unix:/absolute/path`.
impl FromStr for Endpoint {
    type Err = ParseEndpointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some(path) = text.strip_prefix("unix:") else {
            return Err(ParseEndpointError::NoScheme(text.to_owned()));
        };

        // Reject a relative path, because it would depend on each application's working directory.
        if !Path::new(path).is_absolute() || path.contains('\0') {
            let root = std::path::absolute("/").unwrap_or_default();
            return Err(ParseEndpointError::NotAbsolute { text: text.to_owned(), root });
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
