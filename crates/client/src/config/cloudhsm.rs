//! Parses the JSON configuration file of AWS CloudHSM's client, which AWS's `configure` tools write (AWS
//! CloudHSM User Guide, "AWS CloudHSM Client SDK 5 configuration syntax":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/configure-tool-syntax5.html>).
//!
//! Unknown keys are ignored, because the set of keys differs between versions of AWS's client.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_model::limits::DEFAULT_PORT;
use strongroom_os::files::stamp;
use strongroom_os::places::client::CLOUDHSM_CERTIFICATES;
use strongroom_text::ParseError;
use strongroom_tls::TlsError;
use strongroom_wire::Availability;

use super::paths::{RelativePathError, resolve_path};
use super::tls::{Tls, TlsFiles};
use super::{ClusterConfig, Config, ConfigError, Endpoint, Logging, Retry, text_file};

/// The command that error messages suggest for editing the file. A program that is installed under the name
/// of one of AWS's programs suggests AWS's tool instead.
pub(super) const DEFAULT_TOOL: &str = "strongroom configure";
/// The placeholder for the HSM's address in the file that AWS's packages install. Setup scripts replace it.
pub const ADDRESS_PLACEHOLDER: &str = "%%HSM_IP_ADDRESS%%";

/// A mistake in an AWS configuration file. `tool` is the command that the message suggests for correcting it.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError<'a> {
    #[error("{error}; `{tool} --config FILE.cfg -a ADDRESS` writes such a file")]
    Syntax { error: ParseError, tool: &'a str },
    #[error("\"clusters\" is empty; `{tool}` adds one")]
    NoCluster { tool: &'a str },
    #[error("\"clusters\" lists {name:?} twice; remove one with `{tool} remove-cluster`")]
    DuplicateCluster { name: String, tool: &'a str },
    #[error("cluster {name:?}: {error}")]
    Cluster { name: String, error: ClusterError<'a> },
}

/// A mistake in one entry of `"clusters"`.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClusterError<'a> {
    #[error("\"servers\" has no enabled server; `{tool} -a ADDRESS` adds one")]
    NoServer { tool: &'a str },
    #[error(
        "\"hsm_ca_file\" is missing: set it to the certificate of the CA that signed the cluster's \
         certificate, with `{tool} --hsm-ca-cert FILE`"
    )]
    NoCaFile { tool: &'a str },
    #[error("\"hsm_ca_file\": {0}")]
    RelativeCaFile(RelativePathError),
    #[error("{certificate_setting:?} and {key_setting:?} belong together: set both or neither")]
    IncompleteClientCertificate { certificate_setting: &'static str, key_setting: &'static str },
    #[error(transparent)]
    RelativePath(#[from] RelativePathError),
    #[error(
        "{error}; to use other files, run `{tool}` with --hsm-ca-cert, --server-client-cert-file or \
         --server-client-key-file"
    )]
    Tls { error: TlsError, tool: &'a str },
}

/// The content of an AWS configuration file, before its clusters are validated.
#[derive(Deserialize)]
pub(super) struct File {
    clusters: Vec<Entry>,
    #[serde(default)]
    logging: Option<Logging>,
    /// Strongroom's own extension, which AWS's client doesn't have.
    strongroom: Option<AddressRecord>,
}

/// A record of the time at which a file's HSM addresses were set.
///
/// Under `strongroom run`, the client ignores addresses that were set before the run started. It normally
/// takes that time from the file's timestamp. But changing an option updates the timestamp too, which would
/// make an old address look new. `configure` therefore stores this record when it changes only options.
#[derive(Debug, Serialize, Deserialize)]
pub struct AddressRecord {
    /// The addresses that the time applies to, as `HOST:PORT`.
    addresses: Vec<String>,
    /// The time in nanoseconds, like a file's timestamp. It's a string, because JSON tools round such large
    /// numbers.
    address_time: String,
}

/// An element of `"clusters"`.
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
    /// Strongroom's own option, which AWS's client doesn't have.
    connect_at_initialize: Option<bool>,
}

#[derive(Deserialize)]
struct Server {
    hostname: String,
    #[serde(default = "default_port")]
    port: u16,
    #[serde(default = "default_enable")]
    enable: bool,
}

const fn default_port() -> u16 {
    DEFAULT_PORT
}

const fn default_enable() -> bool {
    true
}

/// Parses the file's text, and loads the certificates that it names. Relative paths start at `directory`.
/// Error messages suggest the command `tool`.
pub(super) fn parse<'a>(
    text: &str,
    directory: Option<&Path>,
    tool: &'a str,
) -> Result<Config, FileError<'a>> {
    File::parse(text, tool)?.into_config(directory, tool)
}

/// Applies the options and log settings of AWS files to a configuration that came from a different file.
///
/// An option that any file enables is enabled. For `retry_mode` and the log settings, the first file wins.
pub(super) fn add_options(files: Vec<File>, config: &mut Config) {
    // Apply the files in reverse order, so that the first file's values overwrite the others.
    for entry in files.iter().rev().filter_map(|file| file.clusters.first()) {
        for cluster in &mut config.clusters {
            entry.cluster.options.apply(cluster);
        }
    }

    if config.logging.is_none() {
        config.logging = files.into_iter().find_map(|file| file.logging);
    }
}

impl AddressRecord {
    /// Returns the record that preserves the address time of the file at `path`. `text` is about to replace
    /// that file, and must not add an address.
    ///
    /// Returns `None` if `text` has no address, or if the existing file can't be read.
    pub fn for_change(path: &Path, text: &str) -> Option<Self> {
        let time = match File::read(path, DEFAULT_TOOL).ok()?.recorded_address_time() {
            Some(recorded) => recorded,
            None => stamp(path).ok()?.changed,
        };

        let new_file = File::parse(text, DEFAULT_TOOL).ok().filter(File::has_address)?;
        Some(Self { addresses: new_file.addresses(), address_time: time.to_string() })
    }
}

impl File {
    /// Reads and parses a file, without validating its clusters.
    pub(super) fn read(path: &Path, tool: &str) -> Result<Self, ConfigError> {
        let text = text_file::read(path)?;
        Self::parse(&text, tool).map_err(|error| ConfigError::invalid(Some(path), error))
    }

    fn parse<'a>(text: &str, tool: &'a str) -> Result<Self, FileError<'a>> {
        strongroom_text::from_json(text).map_err(|error| FileError::Syntax { error, tool })
    }

    fn into_config<'a>(self, directory: Option<&Path>, tool: &'a str) -> Result<Config, FileError<'a>> {
        if self.clusters.is_empty() {
            return Err(FileError::NoCluster { tool });
        }

        let mut clusters: Vec<ClusterConfig> = Vec::new();
        for (index, Entry { cluster }) in self.clusters.into_iter().enumerate() {
            let name = cluster.cluster_id.clone().unwrap_or_else(|| format!("cloudhsm-{}", index + 1));
            if clusters.iter().any(|earlier| earlier.name == name) {
                return Err(FileError::DuplicateCluster { name, tool });
            }

            let config = cluster.into_config(&name, directory, tool);
            clusters.push(config.map_err(|error| FileError::Cluster { name, error })?);
        }
        Ok(Config { clusters, logging: self.logging })
    }

    /// Returns whether the file has an HSM address other than [`ADDRESS_PLACEHOLDER`].
    pub(super) fn has_address(&self) -> bool {
        !self.addresses().is_empty()
    }

    /// Returns the time in the file's [`AddressRecord`], unless the addresses have been edited since the
    /// record was written.
    pub(super) fn recorded_address_time(&self) -> Option<i128> {
        let record = self.strongroom.as_ref().filter(|record| record.addresses == self.addresses())?;
        record.address_time.parse().ok()
    }

    /// Returns the names of the first cluster's AWS options that differ from their defaults.
    pub(super) fn option_names(&self) -> Vec<&'static str> {
        let Some(Entry { cluster: Cluster { options, .. } }) = self.clusters.first() else {
            return Vec::new();
        };
        let settings = [
            (options.disable_key_availability_check, "disable_key_availability_check"),
            (options.retry_mode == Some(Retry::Off), "retry_mode off"),
            (options.enable_clear_key_extraction_in_software, "enable_clear_key_extraction_in_software"),
            (options.enable_ecdh_without_kdf, "enable_ecdh_without_kdf"),
            (options.enable_certificate_storage, "enable_certificate_storage"),
        ];
        settings.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name).collect()
    }

    /// Returns the addresses of all servers as `HOST:PORT`, except for placeholders.
    fn addresses(&self) -> Vec<String> {
        let servers = self.clusters.iter().flat_map(|entry| &entry.cluster.servers);
        let configured = servers.filter(|server| server.hostname != ADDRESS_PLACEHOLDER);
        configured.map(|server| format!("{}:{}", server.hostname, server.port)).collect()
    }
}

impl Options {
    /// Applies the AWS options that are set, and leaves the cluster's other settings unchanged.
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
    fn into_config<'a>(
        self,
        name: &str,
        directory: Option<&Path>,
        tool: &'a str,
    ) -> Result<ClusterConfig, ClusterError<'a>> {
        let nodes: Vec<Endpoint> = self
            .servers
            .iter()
            .filter(|server| server.enable)
            .map(|server| Endpoint::Tcp { host: server.hostname.clone(), port: server.port })
            .collect();
        if nodes.is_empty() {
            return Err(ClusterError::NoServer { tool });
        }

        let ca = self.hsm_ca_file.as_deref().ok_or(ClusterError::NoCaFile { tool })?;
        let ca = resolve_path(directory, ca).map_err(ClusterError::RelativeCaFile)?;
        let certificate_and_key = self.client_certificate(directory)?;
        let tls = Tls::load(TlsFiles { ca, own: certificate_and_key, tls12: false })
            .map_err(|error| ClusterError::Tls { error, tool })?;

        let mut config = ClusterConfig {
            availability: Availability::TwoNodes,
            cluster_id: self.cluster_id,
            tls: Some(tls),
            connect_at_initialize: self.options.connect_at_initialize.unwrap_or(true),
            ..ClusterConfig::new(name, nodes)
        };
        self.options.apply(&mut config);
        Ok(config)
    }

    /// Returns the resolved paths of the certificate and the key that the client presents to nodes.
    ///
    /// AWS CloudHSM has two layers of TLS, each with its own client certificate, and Strongroom has one
    /// layer. The inner layer's certificate takes precedence, because it identifies the client to the HSM.
    fn client_certificate(
        &self,
        directory: Option<&Path>,
    ) -> Result<Option<(PathBuf, PathBuf)>, ClusterError<'static>> {
        let inner = both_or_neither(
            self.client_cert_hsm_tls_file.as_deref(),
            self.client_key_hsm_tls_file.as_deref(),
            ["client_cert_hsm_tls_file", "client_key_hsm_tls_file"],
        )?;
        let outer = both_or_neither(
            self.client_cert_path.as_deref(),
            self.client_key_path.as_deref(),
            ["client_cert_path", "client_key_path"],
        )?;

        // A file that was written for AWS's client may name the certificate that ships with that client. If
        // that certificate is missing, connect without it instead of failing.
        let outer = outer.filter(|(certificate, _)| !is_missing_aws_default(certificate));

        let Some((certificate, key)) = inner.or(outer) else { return Ok(None) };
        Ok(Some((resolve_path(directory, certificate)?, resolve_path(directory, key)?)))
    }
}

/// Returns `(certificate, key)` if both are set. If only one is set, the error names the two settings.
fn both_or_neither<'a>(
    certificate: Option<&'a Path>,
    key: Option<&'a Path>,
    [certificate_setting, key_setting]: [&'static str; 2],
) -> Result<Option<(&'a Path, &'a Path)>, ClusterError<'static>> {
    match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
        (None, None) => Ok(None),
        _ => Err(ClusterError::IncompleteClientCertificate { certificate_setting, key_setting }),
    }
}

/// Returns whether the path names a default certificate of AWS CloudHSM's client, which doesn't exist because
/// that client isn't installed.
fn is_missing_aws_default(certificate: &Path) -> bool {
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
        let errors =
            files.map(|text| format!("{text}\n=> {}\n", parse(text, None, DEFAULT_TOOL).unwrap_err()));
        insta::assert_snapshot!("errors", errors.join("\n"));
    }
}
