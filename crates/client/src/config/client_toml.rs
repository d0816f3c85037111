//! The format of `client.toml`.
//!
//! ```toml
//! [[cluster]]
//! name = "default"
//! nodes = ["unix:/var/lib/strongroom/s/default-0.sock"] # a relative path begins at this file's directory
//! reconnect_ms = 3000     # how long a call waits for a daemon to restart
//! call_timeout_ms = 60000 # timeout of a call; generating or deriving keys gets ten times as long; 0: none
//! retry = "standard"      # "off": never send a request twice
//! spin_us = 200           # how long to busy-wait for an answer before sleeping; 0: don't
//! prefer_listed = false   # true: use other nodes of the cluster only while none of the listed ones can be reached
//! shared_memory = true    # use shared memory for nodes on this machine; false: their sockets only
//! ec_point = "der"        # CKA_EC_POINT of Ed25519, Ed448, X25519 and X448 keys: in a DER OCTET STRING, or "raw"
//! # create and use token keys only if at least two nodes have them; default: only under `cloudhsm`
//! key_availability_check = true
//! clear_key_extraction = false # true: the Java provider returns the values of extractable keys
//! ecdh_without_kdf = false     # true: the module and the Java provider offer ECDH without a KDF
//! certificate_storage = false  # true: the module can store certificates under `cloudhsm`
//! twin = "device.toml"         # the module imitates the device of this file from `strongroom probe`
//! weak_defaults = false        # true: also where the device protects keys less
//!
//! [[cluster]]
//! name = "far"
//! servers = [{ host = "10.0.1.5", port = 2223 }] # nodes to reach over TLS; the default port is 2223
//! ca_file = "customerCA.crt" # the CA that signed the cluster's certificate; relative paths begin at this file's directory
//! client_cert = "client.crt" # the client's own certificate, for nodes that ask for one, and its private key
//! client_key = "client.key"
//! tls12 = false              # true: allow TLS 1.2, too
//! cluster_id = "far"         # reject nodes of clusters with another name
//! connect_at_initialize = false # true: learn the quirks of `cloudhsm` in C_Initialize
//! ```

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use strongroom_model::limits::DEFAULT_PORT;
use strongroom_text::Spanned;
use strongroom_wire::Availability;

use super::tls::resolve;
use super::{
    CALL_TIMEOUT_MS, ClusterConfig, Config, EcPoint, Endpoint, RECONNECT_MS, Retry, SPIN_US, Tls, TlsFiles,
};

/// The longest `spin_us`. Longer polling costs more than the sleep that it saves.
const MAX_SPIN_US: u64 = 1000;
/// The folder of the sockets in a home directory.
const SOCKETS: &str = "s";

/// Reads the file's text. Relative paths begin at `folder`.
pub(super) fn parse(text: &str, folder: Option<&Path>) -> Result<Config, String> {
    let clusters = parse_tables(text, |table| {
        let tls = table.tls_files(folder)?.map(Tls::load).transpose();
        let tls = tls.map_err(|error| format!("{error}; correct ca_file, client_cert or client_key"))?;
        Ok(ClusterConfig { tls, ..table.check(folder)? })
    })?;
    Ok(Config { clusters, logging: None })
}

/// Does the checks of [`parse`] that need no other file.
pub(super) fn check_settings(text: &str, folder: Option<&Path>) -> Result<(), String> {
    parse_tables(text, |table| table.tls_files(folder).and_then(|_| table.check(folder))).map(drop)
}

/// Converts each table, and adds its name and line to the errors of `convert`.
fn parse_tables(
    text: &str,
    convert: impl Fn(Table) -> Result<ClusterConfig, String>,
) -> Result<Vec<ClusterConfig>, String> {
    let file: File = strongroom_text::from_toml(text).map_err(|error| error.to_string())?;
    if file.cluster.is_empty() {
        return Err("there is no cluster; add a [[cluster]] table with a name and nodes".to_owned());
    }

    let mut names = BTreeSet::new();
    let mut clusters = Vec::new();
    for table in file.cluster {
        let start = table.span().start;
        let name = table.get_ref().name.clone();
        let locate = |problem: String| {
            let line = text.bytes().take(start).filter(|byte| *byte == b'\n').count() + 1;
            format!("cluster {name:?} at line {line}: {problem}")
        };

        if !names.insert(name.clone()) {
            return Err(locate("an earlier cluster has this name; rename or remove one".to_owned()));
        }
        clusters.push(convert(table.into_inner()).map_err(locate)?);
    }
    Ok(clusters)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    cluster: Vec<Spanned<Table>>,
}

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
    /// Returns the cluster without its certificates.
    fn check(self, folder: Option<&Path>) -> Result<ClusterConfig, String> {
        if self.nodes.is_empty() && self.servers.is_empty() {
            return Err("it has no nodes; add at least one, as \"unix:/path/of/socket\" in `nodes` or as \
                        { host = \"ADDRESS\" } in `servers`"
                .to_owned());
        }
        let spin_us = self.spin_us.unwrap_or(SPIN_US);
        if spin_us > MAX_SPIN_US {
            return Err(format!("spin_us is {spin_us}; it may be 0 to {MAX_SPIN_US}"));
        }

        let sockets = self.nodes.iter().map(|node| socket(node, folder));
        let servers = (self.servers.into_iter())
            .map(|Server { host, port }| Ok(Endpoint::Tcp { host, port: port.unwrap_or(DEFAULT_PORT) }));
        Ok(ClusterConfig {
            name: self.name,
            file: None,
            nodes: sockets.chain(servers).collect::<Result<_, _>>()?,
            cluster_id: self.cluster_id,
            tls: None,
            reconnect_ms: self.reconnect_ms.unwrap_or(RECONNECT_MS),
            call_timeout_ms: self.call_timeout_ms.unwrap_or(CALL_TIMEOUT_MS),
            retry: self.retry,
            spin_us,
            prefer_listed: self.prefer_listed,
            shared_memory: self.shared_memory.unwrap_or(true),
            ec_point: self.ec_point,
            clear_key_extraction: self.clear_key_extraction,
            ecdh_without_kdf: self.ecdh_without_kdf,
            certificate_storage: self.certificate_storage,
            twin: self.twin.map(|file| resolve(folder, &file)).transpose()?,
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

    fn tls_files(&self, folder: Option<&Path>) -> Result<Option<TlsFiles>, String> {
        let own = match (&self.client_cert, &self.client_key) {
            (Some(certificate), Some(key)) => Some((resolve(folder, certificate)?, resolve(folder, key)?)),
            (None, None) => None,
            _ => return Err("client_cert and client_key belong together: set both or neither".to_owned()),
        };
        match &self.ca_file {
            Some(ca) => Ok(Some(TlsFiles { ca: resolve(folder, ca)?, own, tls12: self.tls12 })),
            None if self.servers.is_empty() => Ok(None),
            None => Err(
                "it has servers, but no ca_file: set ca_file to the certificate of the CA that signed the cluster's"
                    .to_owned(),
            ),
        }
    }
}

/// Reads an entry of `nodes`.
fn socket(text: &str, folder: Option<&Path>) -> Result<Endpoint, String> {
    let path = text.strip_prefix("unix:").filter(|path| !path.is_empty() && !path.contains('\0'));
    let (Some(path), Some(folder)) = (path.map(Path::new), folder) else { return text.parse() };
    // The daemon writes absolute paths, because released modules read no others. They lead nowhere if its home
    // directory is a volume that is mounted elsewhere.
    let is_moved = |sockets: &Path| {
        sockets.is_absolute()
            && sockets.ends_with(SOCKETS)
            && !sockets.exists()
            && folder.join(SOCKETS).is_dir()
    };
    Ok(Endpoint::Unix(match path.file_name() {
        Some(name) if path.parent().is_some_and(is_moved) => folder.join(SOCKETS).join(name),
        _ => folder.join(path),
    }))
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
