//! Parses and validates `client.toml`. This example has all settings:
//!
//! ```toml
//! [[cluster]]
//! name = "default"
//! nodes = ["unix:/var/lib/strongroom/s/default-0.sock"] # relative paths start at this file's directory
//! reconnect_ms = 3000     # how long a call waits for a daemon to restart
//! call_timeout_ms = 60000 # 0 disables it; key generation and derivation get ten times as long
//! retry = "standard"      # "off": never send a request twice
//! spin_us = 200           # how long to busy-wait for a response before sleeping; 0 disables it
//! prefer_listed = false   # true: use discovered nodes only while no listed node is reachable
//! shared_memory = true    # false: use only the sockets of nodes on this machine
//! # CKA_EC_POINT of Ed25519, Ed448, X25519 and X448 keys: in a DER OCTET STRING, or "raw".
//! ec_point = "der"
//! # Create and use token keys only if at least two nodes have them. Default: only with profile `cloudhsm`.
//! key_availability_check = true
//! clear_key_extraction = false # true: the Java provider returns the values of extractable keys
//! ecdh_without_kdf = false     # true: the module and the Java provider offer ECDH without a KDF
//! certificate_storage = false  # true: the module can store certificates with the `cloudhsm` profile
//! twin = "device.toml"         # imitate the device that `strongroom probe` described in this file
//! weak_defaults = false        # true: also imitate defaults that weaken the protection of keys
//!
//! [[cluster]]
//! name = "far"
//! servers = [{ host = "10.0.1.5", port = 2223 }] # nodes to reach over TLS; the default port is 2223
//! ca_file = "customerCA.crt"    # the CA that signed the cluster's certificate
//! client_cert = "client.crt"    # the client's certificate, for nodes that request one
//! client_key = "client.key"     # the private key of that certificate
//! tls12 = false                 # true: also allow TLS 1.2
//! cluster_id = "far"            # reject nodes of a cluster with a different name
//! connect_at_initialize = false # true: fetch the quirks of the `cloudhsm` profile in C_Initialize
//! ```

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use strongroom_model::limits::DEFAULT_PORT;
use strongroom_text::{ParseError, Spanned};
use strongroom_tls::TlsError;
use strongroom_wire::Availability;

use super::paths::{RelativePathError, resolve_path};
use super::{
    ClusterConfig, Config, DEFAULT_CALL_TIMEOUT_MS, DEFAULT_RECONNECT_MS, DEFAULT_SPIN_US, EcPoint, Endpoint,
    ParseEndpointError, Retry, Tls, TlsFiles,
};

/// The maximum of `spin_us`. Busy-waiting any longer costs more than the sleep that it avoids.
const MAX_SPIN_US: u64 = 1000;
/// The name of the directory with the nodes' sockets, inside the daemon's data directory.
const SOCKET_DIRECTORY: &str = "s";

/// A mistake in `client.toml`.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    #[error(transparent)]
    Syntax(#[from] ParseError),
    #[error("there is no cluster; add a [[cluster]] table with a name and nodes")]
    NoCluster,
    #[error("cluster {name:?} at line {line}: {error}")]
    Cluster { name: String, line: usize, error: ClusterError },
}

/// A mistake in one `[[cluster]]` table.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClusterError {
    #[error("an earlier cluster has the same name; rename or remove one of them")]
    DuplicateName,
    #[error(
        "it has no nodes; add at least one, as \"unix:/path/of/socket\" in `nodes` or as \
         {{ host = \"ADDRESS\" }} in `servers`"
    )]
    NoNodes,
    /// Holds the configured value of `spin_us`, in microseconds.
    #[error("spin_us is {0}; it must be between 0 and {max}", max = MAX_SPIN_US)]
    SpinTooLong(u64),
    #[error("client_cert and client_key belong together: set both or neither")]
    IncompleteClientCertificate,
    #[error(
        "it has servers, but no ca_file: set ca_file to the certificate of the CA that signed the cluster's \
         certificate"
    )]
    NoCaFile,
    #[error("{0}; check ca_file, client_cert or client_key")]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Endpoint(#[from] ParseEndpointError),
    #[error(transparent)]
    RelativePath(#[from] RelativePathError),
}

/// Parses the file's text, and loads the certificates that it names. Relative paths start at `directory`.
pub(super) fn parse(text: &str, directory: Option<&Path>) -> Result<Config, FileError> {
    let clusters = parse_tables(text, |table| {
        let tls = table.tls_files(directory)?.map(Tls::load).transpose()?;
        Ok(ClusterConfig { tls, ..table.into_config(directory)? })
    })?;
    Ok(Config { clusters, logging: None })
}

/// Validates the file's text like [`parse`], but doesn't load the certificates.
pub(super) fn check_settings(text: &str, directory: Option<&Path>) -> Result<(), FileError> {
    parse_tables(text, |table| {
        table.tls_files(directory)?;
        table.into_config(directory)
    })?;
    Ok(())
}

/// Converts each `[[cluster]]` table with `convert`, and adds the table's name and line to any error.
fn parse_tables(
    text: &str,
    convert: impl Fn(Table) -> Result<ClusterConfig, ClusterError>,
) -> Result<Vec<ClusterConfig>, FileError> {
    let file: File = strongroom_text::from_toml(text)?;
    if file.cluster.is_empty() {
        return Err(FileError::NoCluster);
    }

    let mut names = BTreeSet::new();
    let mut clusters = Vec::new();
    for table in file.cluster {
        let offset = table.span().start;
        let name = table.get_ref().name.clone();

        let is_unique = names.insert(name.clone());
        let cluster = if is_unique { convert(table.into_inner()) } else { Err(ClusterError::DuplicateName) };
        clusters.push(cluster.map_err(|error| FileError::Cluster {
            name,
            line: line_at(text, offset),
            error,
        })?);
    }
    Ok(clusters)
}

/// Returns the number of the line that contains the byte at `offset`, counting from 1.
fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    cluster: Vec<Spanned<Table>>,
}

/// One `[[cluster]]` table. [`ClusterConfig`] documents the settings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    name: String,
    #[serde(default)]
    nodes: Vec<String>,
    #[serde(default)]
    servers: Vec<Server>,
    ca_file: Option<PathBuf>,
    client_cert: Option<PathBuf>,
    client_key: Option<PathBuf>,
    #[serde(default)]
    tls12: bool,
    cluster_id: Option<String>,
    #[serde(default)]
    reconnect_ms: Option<u64>,
    #[serde(default)]
    call_timeout_ms: Option<u64>,
    #[serde(default)]
    retry: Retry,
    #[serde(default)]
    spin_us: Option<u64>,
    #[serde(default)]
    prefer_listed: bool,
    shared_memory: Option<bool>,
    ec_point: Option<EcPoint>,
    #[serde(default)]
    key_availability_check: Option<bool>,
    #[serde(default)]
    clear_key_extraction: bool,
    #[serde(default)]
    ecdh_without_kdf: bool,
    #[serde(default)]
    certificate_storage: bool,
    twin: Option<PathBuf>,
    #[serde(default)]
    weak_defaults: bool,
    #[serde(default)]
    connect_at_initialize: bool,
}

/// A node that the client reaches over TLS.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Server {
    host: String,
    port: Option<u16>,
}

impl Table {
    /// Validates the table and converts it. The caller fills in the TLS settings and the file's path.
    fn into_config(self, directory: Option<&Path>) -> Result<ClusterConfig, ClusterError> {
        if self.nodes.is_empty() && self.servers.is_empty() {
            return Err(ClusterError::NoNodes);
        }
        let spin_us = self.spin_us.unwrap_or(DEFAULT_SPIN_US);
        if spin_us > MAX_SPIN_US {
            return Err(ClusterError::SpinTooLong(spin_us));
        }

        let mut nodes = Vec::new();
        for address in &self.nodes {
            nodes.push(parse_socket(address, directory)?);
        }
        for Server { host, port } in self.servers {
            nodes.push(Endpoint::Tcp { host, port: port.unwrap_or(DEFAULT_PORT) });
        }

        Ok(ClusterConfig {
            name: self.name,
            file: None,
            nodes,
            cluster_id: self.cluster_id,
            tls: None,
            reconnect_ms: self.reconnect_ms.unwrap_or(DEFAULT_RECONNECT_MS),
            call_timeout_ms: self.call_timeout_ms.unwrap_or(DEFAULT_CALL_TIMEOUT_MS),
            retry: self.retry,
            spin_us,
            prefer_listed: self.prefer_listed,
            shared_memory: self.shared_memory.unwrap_or(true),
            ec_point: self.ec_point,
            clear_key_extraction: self.clear_key_extraction,
            ecdh_without_kdf: self.ecdh_without_kdf,
            certificate_storage: self.certificate_storage,
            twin: self.twin.map(|file| resolve_path(directory, &file)).transpose()?,
            weak_defaults: self.weak_defaults,
            token: None,
            connect_at_initialize: self.connect_at_initialize,
            availability: match self.key_availability_check {
                None => Availability::ByProfile,
                Some(true) => Availability::TwoNodes,
                Some(false) => Availability::OneNode,
            },
        })
    }

    /// Returns the resolved paths of the certificates, or `None` if the cluster doesn't use TLS.
    fn tls_files(&self, directory: Option<&Path>) -> Result<Option<TlsFiles>, ClusterError> {
        let certificate_and_key = match (&self.client_cert, &self.client_key) {
            (Some(certificate), Some(key)) => {
                Some((resolve_path(directory, certificate)?, resolve_path(directory, key)?))
            }
            (None, None) => None,
            _ => return Err(ClusterError::IncompleteClientCertificate),
        };

        match &self.ca_file {
            Some(ca) => {
                let ca = resolve_path(directory, ca)?;
                Ok(Some(TlsFiles { ca, own: certificate_and_key, tls12: self.tls12 }))
            }
            None if self.servers.is_empty() => Ok(None),
            None => Err(ClusterError::NoCaFile),
        }
    }
}

/// Parses an entry of `nodes`. A relative socket path starts at `directory`.
fn parse_socket(address: &str, directory: Option<&Path>) -> Result<Endpoint, ParseEndpointError> {
    // Without a directory, the path must be absolute, which `Endpoint`'s own parser checks.
    let Some(directory) = directory else { return address.parse() };
    let path = match address.strip_prefix("unix:") {
        Some(path) if !path.is_empty() && !path.contains('\0') => Path::new(path),
        // The address is malformed. Let `Endpoint`'s parser reject it, because it has the error messages.
        _ => return address.parse(),
    };

    if let Some(name) = path.file_name()
        && let Some(socket_directory) = path.parent()
        && is_mounted_elsewhere(socket_directory, directory)
    {
        return Ok(Endpoint::Unix(directory.join(SOCKET_DIRECTORY).join(name)));
    }
    Ok(Endpoint::Unix(directory.join(path)))
}

/// Returns whether a configured socket directory is missing only because this client has mounted the daemon's
/// data directory at another path, `config_directory`. The sockets are then next to the configuration file.
///
/// The daemon writes absolute socket paths, because released modules don't accept relative ones. Those paths
/// are wrong in a container that mounts the data directory elsewhere.
fn is_mounted_elsewhere(socket_directory: &Path, config_directory: &Path) -> bool {
    socket_directory.is_absolute()
        && socket_directory.ends_with(SOCKET_DIRECTORY)
        && !socket_directory.exists()
        && config_directory.join(SOCKET_DIRECTORY).is_dir()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn settings_have_defaults() {
        let text = "[[cluster]]\nname = 'a'\nnodes = ['unix:/a/0', 'unix:/a/1']\n\
                    [[cluster]]\nname = 'b'\nnodes = ['unix:/b']\nreconnect_ms = 5\nretry = 'off'\nspin_us = 0\n\
                    key_availability_check = false\ncall_timeout_ms = 700\nshared_memory = false\nec_point = 'der'\n";
        let config = Config::from_toml(text).unwrap();
        let nodes = vec![Endpoint::Unix("/a/0".into()), Endpoint::Unix("/a/1".into())];
        assert_eq!(config.clusters[0], ClusterConfig::new("a", nodes));
        let second = &config.clusters[1];
        assert_eq!((second.reconnect_ms, second.retry, second.spin_us), (5, Retry::Off, 0));
        assert_eq!(second.availability, Availability::OneNode);
        assert!(config.clusters[0].shared_memory && !second.shared_memory);
        assert_eq!((config.clusters[0].ec_point, second.ec_point), (None, Some(EcPoint::Der)));
        assert_eq!(second.call_timeout(), Some(Duration::from_millis(700)));
        assert_eq!(config.clusters[0].call_timeout(), Some(Duration::from_secs(60)));
        assert_eq!(ClusterConfig { call_timeout_ms: 0, ..second.clone() }.call_timeout(), None);
        assert_eq!(second.nodes[0].to_string(), "unix:/b");
    }

    #[test]
    fn sockets_are_found_beside_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let text = "[[cluster]]\nname = 'a'\nnodes = ['unix:s/0', 'unix:/nowhere/s/1']";
        let nodes = || parse(text, Some(folder.path())).unwrap().clusters.remove(0).nodes;
        let at = |path| Endpoint::Unix(folder.path().join(path));
        assert_eq!(nodes(), [at("s/0"), at("/nowhere/s/1")]);
        std::fs::create_dir(folder.path().join("s")).unwrap();
        assert_eq!(nodes(), [at("s/0"), at("s/1")]);
    }

    #[test]
    fn errors_name_the_mistake() {
        let files = [
            "",
            "[[cluster]]\nname = 'a'\nnodes = []",
            "[[cluster]]\nname = 'a'\nnodes = ['tcp:1']",
            "[[cluster]]\nname = 'a'\nnodes = ['unix:s/0']",
            "[[cluster]]\nname = 'a'\nnodes = ['unix:/0']\nretires = 3",
            "[[cluster]]\nname = 'a'\nnodes = ['unix:/0']\nspin_us = 5000",
            "[[cluster]]\nname = 'a'\nnodes = ['unix:/0']\n[[cluster]]\nname = 'a'\nnodes = ['unix:/1']",
            "[[cluster]]\nname = 'a'",
            "[[cluster]]\nname = 'a'\nservers = [{host = '127.0.0.2'}]",
            "[[cluster]]\nname = 'a'\nservers = [{host = 'h'}]\nca_file = 'ca'",
            "[[cluster]]\nname = 'a'\nservers = [{host = 'h'}]\nca_file = '/none'",
            "[[cluster]]\nname = 'a'\nservers = [{host = 'h'}]\nclient_key = '/k'",
        ];
        let errors = files.map(|text| format!("{text:?}\n=> {}\n", Config::from_toml(text).unwrap_err()));
        insta::assert_snapshot!("errors", errors.join("\n"));
    }
}
