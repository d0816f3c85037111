//! The configuration file of AWS CloudHSM's client, as its `configure` tools write it (AWS CloudHSM User
//! Guide, "AWS CloudHSM Client SDK 5 configuration syntax":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/configure-tool-syntax5.html>).
//!
//! Unknown keys are ignored, since each version of that client has others.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_model::limits::DEFAULT_PORT;
use strongroom_os::files::stamp;
use strongroom_os::places::client::CLOUDHSM_CERTIFICATES;
use strongroom_wire::Availability;

use super::file::read_aws_file;
use super::tls::{Tls, TlsFiles, resolve};
use super::{ClusterConfig, Config, Endpoint, Logging, Retry};

/// The command that changes such a file, unless the user runs it under the name of a tool of AWS.
pub(super) const CONFIGURE: &str = "strongroom configure";
/// The address in a file that AWS's packages have installed. Scripts replace it.
pub const ADDRESS_PLACEHOLDER: &str = "%%HSM_IP_ADDRESS%%";

#[derive(Deserialize)]
pub(super) struct File {
    clusters: Vec<Entry>,
    #[serde(default)]
    logging: Option<Logging>,
    /// AWS's client doesn't have this key.
    strongroom: Option<AddressRecord>,
}

/// When a file got its addresses. `configure` stores this if it changes only options, because the new time of
/// the file would make `strongroom run` take an earlier address for its own.
#[derive(Debug, Serialize, Deserialize)]
pub struct AddressRecord {
    addresses: Vec<String>,
    /// In the unit of a file's `Stamp`. It's a string, because tools for JSON round such large numbers.
    address_time: String,
}

#[derive(Deserialize)]
struct Entry {
    cluster: Cluster,
}

#[derive(Deserialize)]
struct Cluster {
    hsm_ca_file: Option<PathBuf>,
    client_cert_path: Option<PathBuf>,
    client_key_path: Option<PathBuf>,
    client_cert_hsm_tls_file: Option<PathBuf>,
    client_key_hsm_tls_file: Option<PathBuf>,
    cluster_id: Option<String>,
    #[serde(default)]
    options: Options,
    #[serde(default)]
    servers: Vec<Server>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Options {
    disable_key_availability_check: bool,
    retry_mode: Option<Retry>,
    enable_clear_key_extraction_in_software: bool,
    enable_ecdh_without_kdf: bool,
    enable_certificate_storage: bool,
    /// AWS's client doesn't have this option.
    connect_at_initialize: Option<bool>,
}

#[derive(Deserialize)]
struct Server {
    hostname: String,
    #[serde(default = "port")]
    port: u16,
    #[serde(default = "enabled")]
    enable: bool,
}

const fn port() -> u16 {
    DEFAULT_PORT
}

const fn enabled() -> bool {
    true
}

/// Reads the file's text. Relative paths begin at `folder`. Errors advise to run `tool`.
pub(super) fn parse(text: &str, folder: Option<&Path>, tool: &str) -> Result<Config, String> {
    File::parse(text, tool)?.check(folder, tool)
}

/// Adds the options of files to a configuration from elsewhere. If they disagree, the first file wins.
pub(super) fn add_options(files: Vec<File>, config: &mut Config) {
    for entry in files.iter().rev().filter_map(|file| file.clusters.first()) {
        for cluster in &mut config.clusters {
            entry.cluster.options.apply(cluster);
        }
    }
    config.logging = config.logging.take().or_else(|| files.into_iter().find_map(|file| file.logging));
}

impl AddressRecord {
    /// Returns the record for `text`, which is about to replace the file at `path` and adds no address to it.
    /// Returns `None` if there is no address.
    pub fn for_change(path: &Path, text: &str) -> Option<Self> {
        let recorded = read_aws_file(path, CONFIGURE).ok()?.recorded_address_time();
        let time = recorded.or_else(|| Some(stamp(path).ok()?.changed))?;

        let changed = File::parse(text, CONFIGURE).ok().filter(File::has_address)?;
        Some(Self { addresses: changed.addresses(), address_time: time.to_string() })
    }
}

impl File {
    pub(super) fn parse(text: &str, tool: &str) -> Result<Self, String> {
        strongroom_text::from_json(text)
            .map_err(|error| format!("{error}; `{tool} --config FILE.cfg -a ADDRESS` writes such a file"))
    }

    pub(super) fn check(self, folder: Option<&Path>, tool: &str) -> Result<Config, String> {
        if self.clusters.is_empty() {
            return Err(format!("\"clusters\" is empty; `{tool}` adds one"));
        }

        let mut clusters: Vec<ClusterConfig> = Vec::new();
        for (at, Entry { cluster }) in self.clusters.into_iter().enumerate() {
            let name = cluster.cluster_id.clone().unwrap_or_else(|| format!("cloudhsm-{}", at + 1));
            if clusters.iter().any(|other| other.name == name) {
                return Err(format!(
                    "\"clusters\" has {name:?} twice; remove one with `{tool} remove-cluster`"
                ));
            }
            let checked = cluster.check(&name, folder, tool);
            clusters.push(checked.map_err(|problem| format!("cluster {name:?}: {problem}"))?);
        }
        Ok(Config { clusters, logging: self.logging })
    }

    pub(super) fn has_address(&self) -> bool {
        !self.addresses().is_empty()
    }

    /// Returns the time in the file's [`AddressRecord`], unless somebody has changed the addresses since.
    pub(super) fn recorded_address_time(&self) -> Option<i128> {
        let record = self.strongroom.as_ref().filter(|record| record.addresses == self.addresses())?;
        record.address_time.parse().ok()
    }

    /// Returns the options of the first cluster that differ from their defaults.
    pub(super) fn option_names(&self) -> Vec<&'static str> {
        let Some(Entry { cluster: Cluster { options, .. } }) = self.clusters.first() else {
            return Vec::new();
        };
        let all = [
            (options.disable_key_availability_check, "disable_key_availability_check"),
            (options.retry_mode == Some(Retry::Off), "retry_mode off"),
            (options.enable_clear_key_extraction_in_software, "enable_clear_key_extraction_in_software"),
            (options.enable_ecdh_without_kdf, "enable_ecdh_without_kdf"),
            (options.enable_certificate_storage, "enable_certificate_storage"),
        ];
        all.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name).collect()
    }

    fn addresses(&self) -> Vec<String> {
        let servers = self.clusters.iter().flat_map(|entry| &entry.cluster.servers);
        let configured = servers.filter(|server| server.hostname != ADDRESS_PLACEHOLDER);
        configured.map(|server| format!("{}:{}", server.hostname, server.port)).collect()
    }
}

impl Options {
    fn apply(&self, cluster: &mut ClusterConfig) {
        if self.disable_key_availability_check {
            cluster.availability = Availability::OneNode;
        }
        cluster.retry = self.retry_mode.unwrap_or(cluster.retry);
        cluster.clear_key_extraction |= self.enable_clear_key_extraction_in_software;
        cluster.ecdh_without_kdf |= self.enable_ecdh_without_kdf;
        cluster.certificate_storage |= self.enable_certificate_storage;
    }
}

impl Cluster {
    fn check(self, name: &str, folder: Option<&Path>, tool: &str) -> Result<ClusterConfig, String> {
        let enabled = self.servers.into_iter().filter(|server| server.enable);
        let nodes: Vec<Endpoint> =
            enabled.map(|server| Endpoint::Tcp { host: server.hostname, port: server.port }).collect();
        if nodes.is_empty() {
            return Err(format!("\"servers\" has none that is enabled; `{tool} -a ADDRESS` adds one"));
        }
        let Some(ca) = self.hsm_ca_file else {
            return Err(format!(
                "\"hsm_ca_file\" is missing: set it to the certificate of the CA that signed the cluster's, with \
                        `{tool} --hsm-ca-cert FILE`"
            ));
        };
        let ca = resolve(folder, &ca).map_err(|problem| format!("\"hsm_ca_file\": {problem}"))?;
        // AWS CloudHSM has two layers of TLS, Strongroom one. The certificate for the inner layer identifies
        // the client to the HSM.
        let inner = pair(
            self.client_cert_hsm_tls_file,
            self.client_key_hsm_tls_file,
            ["client_cert_hsm_tls_file", "client_key_hsm_tls_file"],
        )?;
        let outer =
            pair(self.client_cert_path, self.client_key_path, ["client_cert_path", "client_key_path"])?;
        let outer = outer.filter(|(certificate, _)| !is_bundled(certificate));
        let own = match inner.or(outer) {
            Some((certificate, key)) => Some((resolve(folder, &certificate)?, resolve(folder, &key)?)),
            None => None,
        };
        let tls = Tls::load(TlsFiles { ca, own, tls12: false }).map_err(|error| {
            format!(
                "{error}; `{tool} --hsm-ca-cert FILE`, --server-client-cert-file and -key-file set others"
            )
        })?;

        let mut cluster = ClusterConfig {
            availability: Availability::TwoNodes,
            cluster_id: self.cluster_id,
            tls: Some(tls),
            connect_at_initialize: self.options.connect_at_initialize.unwrap_or(true),
            ..ClusterConfig::new(name, nodes)
        };
        self.options.apply(&mut cluster);
        Ok(cluster)
    }
}

/// Returns the certificate and its key, or `None` without them. One without the other is an error.
fn pair(
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    [cert_key, key_key]: [&str; 2],
) -> Result<Option<(PathBuf, PathBuf)>, String> {
    match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
        (None, None) => Ok(None),
        _ => Err(format!("{cert_key:?} and {key_key:?} belong together: set both or neither")),
    }
}

/// Reports whether the certificate comes with AWS CloudHSM's client, and that client isn't installed.
fn is_bundled(certificate: &Path) -> bool {
    CLOUDHSM_CERTIFICATES.iter().any(|bundled| certificate == Path::new(bundled)) && !certificate.exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_key_and_the_correction() {
        let files = [
            "{",
            "{}",
            r#"{"clusters":[]}"#,
            r#"{"clusters":[{"cluster":{"servers":[]}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"127.0.0.2","enable":false}]}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"127.0.0.2"}]}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"127.0.0.2"}],"hsm_ca_file":"none.crt"}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"h"}],"hsm_ca_file":"/none.crt","client_cert_path":"/c"}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"h"}],"hsm_ca_file":"/none.crt"}}]}"#,
            r#"{"clusters":[{"cluster":{"servers":[{"hostname":"h","port":70000}]}}]}"#,
        ];
        let errors = files.map(|text| format!("{text}\n=> {}\n", parse(text, None, CONFIGURE).unwrap_err()));
        insta::assert_snapshot!("errors", errors.join("\n"));
    }
}
