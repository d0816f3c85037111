//! The settings that one `configure` command changes, and how each file format stores them.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use serde_json::{Value as Json, json};
use strongroom_daemon_home::ClientFile;
use strongroom_model::DEFAULT_PORT;

use super::{Tool, absolute};
use crate::args::Settings;
use crate::error::{CliError, ErrorCode};
use crate::system::files::require_utf8;

/// The new settings of a cluster. A field that is `None` leaves its setting unchanged.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) cluster_id: Option<String>,
    /// The host and the port of each node.
    pub(super) servers: Option<Vec<(String, u16)>>,
    /// The absolute path of the file with the cluster's CA certificate.
    ca_file: Option<PathBuf>,
    /// The client's identity for the outer of CloudHSM's two TLS layers.
    server_identity: Option<TlsIdentity>,
    /// The client's identity for CloudHSM's inner TLS layer. Strongroom has only one layer, and prefers this
    /// identity if both are set.
    hsm_identity: Option<TlsIdentity>,
    key_availability_check: Option<bool>,
    clear_key_extraction: Option<bool>,
    ecdh_without_kdf: Option<bool>,
    certificate_storage: Option<bool>,
    retry_mode: Option<String>,
    log_level: Option<String>,
    log_file: Option<PathBuf>,
    log_type: Option<String>,
    log_rotation: Option<String>,
}

/// The absolute paths of a client certificate and its private key.
#[derive(Debug, PartialEq, Eq)]
struct TlsIdentity {
    certificate: PathBuf,
    key: PathBuf,
}

impl Change {
    /// Parses the addresses on the command line, and makes its paths absolute.
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, CliError> {
        let servers: Vec<_> =
            settings.addresses.iter().map(|address| parse_address(address)).collect::<Result<_, _>>()?;
        let library = &settings.library;

        Ok(Self {
            cluster_id: settings.cluster_id.clone(),
            servers: if servers.is_empty() { None } else { Some(servers) },
            ca_file: settings.hsm_ca_cert.as_deref().map(absolute).transpose()?,
            server_identity: TlsIdentity::from_options(
                settings.server_client_cert_file.as_deref(),
                settings.server_client_key_file.as_deref(),
            )?,
            hsm_identity: TlsIdentity::from_options(
                settings.client_cert_hsm_tls_file.as_deref(),
                settings.client_key_hsm_tls_file.as_deref(),
            )?,
            key_availability_check: flag_pair_value(
                settings.enable_key_availability_check,
                settings.disable_key_availability_check,
            ),
            clear_key_extraction: flag_pair_value(
                library.enable_clear_key_extraction_in_software,
                library.disable_clear_key_extraction_in_software,
            ),
            ecdh_without_kdf: flag_pair_value(
                library.enable_ecdh_without_kdf,
                library.disable_ecdh_without_kdf,
            ),
            certificate_storage: flag_pair_value(
                library.enable_certificate_storage,
                library.disable_certificate_storage,
            ),
            retry_mode: settings.default_retry_mode.map(value_name),
            log_level: settings.log_level.map(value_name),
            log_file: settings.log_file.as_deref().map(absolute).transpose()?,
            log_type: settings.log_type.map(value_name),
            log_rotation: settings.log_rotation.map(value_name),
        })
    }

    /// Returns whether the change has no settings besides the cluster's ID.
    pub(super) fn has_only_id(&self) -> bool {
        *self == Self { cluster_id: self.cluster_id.clone(), ..Self::default() }
    }

    /// Writes the settings into a cluster's table in `client.toml`. Fails if the change has log settings,
    /// which that format doesn't support.
    pub(super) fn apply_to_toml(&self, file: &mut ClientFile, slot: usize) -> Result<(), CliError> {
        if self.has_log_settings() {
            return Err(CliError::new(
                ErrorCode::Usage,
                "client.toml has no settings for the module's log: set STRONGROOM_LOG and \
                 STRONGROOM_LOG_FILE, or write CloudHSM's own file with --config FILE.cfg",
            ));
        }

        if let Some(ca_file) = &self.ca_file {
            file.set(slot, "ca_file", utf8_path(ca_file)?);
        }
        if let Some(identity) = self.hsm_identity.as_ref().or(self.server_identity.as_ref()) {
            file.set(slot, "client_cert", utf8_path(&identity.certificate)?);
            file.set(slot, "client_key", utf8_path(&identity.key)?);
        }

        for (key, value) in [("cluster_id", &self.cluster_id), ("retry", &self.retry_mode)] {
            if let Some(value) = value {
                file.set(slot, key, value);
            }
        }

        let flags = [
            ("key_availability_check", self.key_availability_check),
            ("clear_key_extraction", self.clear_key_extraction),
            ("ecdh_without_kdf", self.ecdh_without_kdf),
            ("certificate_storage", self.certificate_storage),
        ];
        for (key, value) in flags {
            if let Some(value) = value {
                file.set(slot, key, value);
            }
        }

        if let Some(servers) = &self.servers {
            file.set_servers(slot, servers);
            // `nodes` lists local sockets. It's removed, or the module would connect to those sockets as
            // well.
            file.unset(slot, "nodes");
        }
        Ok(())
    }

    /// Writes the settings into a file in CloudHSM's format, for the cluster at `index`.
    pub(super) fn apply_to_cloudhsm(&self, json: &mut Json, index: usize) -> Result<(), CliError> {
        let cluster = &mut json["clusters"][index]["cluster"];
        self.set_cloudhsm_connection(cluster)?;
        self.set_cloudhsm_options(cluster);
        self.set_cloudhsm_logging(json)
    }

    fn set_cloudhsm_connection(&self, cluster: &mut Json) -> Result<(), CliError> {
        if let Some(id) = &self.cluster_id {
            cluster["cluster_id"] = json!(id);
        } else if self.servers.is_some()
            && Tool::invoked().is_some()
            && let Some(members) = cluster.as_object_mut()
        {
            // In AWS's tools, `-a` and `--cluster-id` are alternative ways to select a cluster. So when the
            // program runs as one of those tools, new addresses remove the previous ID.
            members.remove("cluster_id");
        }

        if let Some(servers) = &self.servers {
            cluster["servers"] = servers
                .iter()
                .map(|(host, port)| json!({ "hostname": host, "port": port, "enable": true }))
                .collect();
        }

        if let Some(ca_file) = &self.ca_file {
            cluster["hsm_ca_file"] = json!(utf8_path(ca_file)?);
        }
        if let Some(identity) = &self.server_identity {
            cluster["client_cert_path"] = json!(utf8_path(&identity.certificate)?);
            cluster["client_key_path"] = json!(utf8_path(&identity.key)?);
        }
        if let Some(identity) = &self.hsm_identity {
            cluster["client_cert_hsm_tls_file"] = json!(utf8_path(&identity.certificate)?);
            cluster["client_key_hsm_tls_file"] = json!(utf8_path(&identity.key)?);
        }
        Ok(())
    }

    fn set_cloudhsm_options(&self, cluster: &mut Json) {
        let flags = [
            ("disable_key_availability_check", self.key_availability_check.map(|is_enabled| !is_enabled)),
            ("enable_clear_key_extraction_in_software", self.clear_key_extraction),
            ("enable_ecdh_without_kdf", self.ecdh_without_kdf),
            ("enable_certificate_storage", self.certificate_storage),
        ];
        for (name, value) in flags {
            if let Some(value) = value {
                cluster["options"][name] = json!(value);
            }
        }

        if let Some(mode) = &self.retry_mode {
            cluster["options"]["retry_mode"] = json!(mode);
        }
    }

    fn set_cloudhsm_logging(&self, json: &mut Json) -> Result<(), CliError> {
        if let Some(level) = &self.log_level {
            json["logging"]["log_level"] = json!(level);
        }

        // `--log-file` implies logging to a file. An explicit `--log-type` overrides that below.
        if let Some(file) = &self.log_file {
            json["logging"]["log_file"] = json!(utf8_path(file)?);
            json["logging"]["log_type"] = json!("file");
        }
        if let Some(log_type) = &self.log_type {
            json["logging"]["log_type"] = json!(log_type);
        }

        if let Some(rotation) = &self.log_rotation {
            json["logging"]["log_interval"] = json!(rotation);
        }
        Ok(())
    }

    fn has_log_settings(&self) -> bool {
        self.log_level.is_some()
            || self.log_file.is_some()
            || self.log_type.is_some()
            || self.log_rotation.is_some()
    }
}

impl TlsIdentity {
    /// Combines the options for a certificate and its key. clap accepts either both options or neither.
    fn from_options(certificate: Option<&Path>, key: Option<&Path>) -> Result<Option<Self>, CliError> {
        let Some((certificate, key)) = certificate.zip(key) else { return Ok(None) };
        Ok(Some(Self { certificate: absolute(certificate)?, key: absolute(key)? }))
    }
}

/// Combines a pair of `--enable-…` and `--disable-…` flags. Returns `None` if neither flag is set.
fn flag_pair_value(enable: bool, disable: bool) -> Option<bool> {
    (enable || disable).then_some(enable)
}

/// Returns the canonical spelling of an option's value on the command line.
fn value_name(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

fn utf8_path(path: &Path) -> Result<&str, CliError> {
    require_utf8(path, ErrorCode::Usage)
}

/// Parses the address of a node: `HOST`, `HOST:PORT`, `IPV6`, `[IPV6]` or `[IPV6]:PORT`.
fn parse_address(address: &str) -> Result<(String, u16), CliError> {
    if let Some((host, port)) = split_address(address)
        && is_valid_host(host)
        && port != 0
    {
        return Ok((host.to_owned(), port));
    }

    let message = format!(
        "{address:?} isn't the address of a node: write HOST or HOST:PORT, such as 10.0.1.5 or 10.0.1.5:2224"
    );
    Err(CliError::new(ErrorCode::Usage, message))
}

/// Splits an address into its host and its port, which defaults to [`DEFAULT_PORT`].
fn split_address(address: &str) -> Option<(&str, u16)> {
    if let Some(bracketed) = address.strip_prefix('[') {
        let (host, rest) = bracketed.split_once(']')?;
        let port = if rest.is_empty() { DEFAULT_PORT } else { rest.strip_prefix(':')?.parse().ok()? };
        return Some((host, port));
    }

    // Without brackets, an address with several colons is an IPv6 address without a port.
    match address.split_once(':') {
        Some((host, port)) if !port.contains(':') => Some((host, port.parse().ok()?)),
        _ => Some((address, DEFAULT_PORT)),
    }
}

fn is_valid_host(host: &str) -> bool {
    !host.is_empty()
        && host
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || matches!(character, '.' | '-' | ':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_ports() {
        let read = |text| parse_address(text).ok();
        let is = |host: &str, port| Some((host.to_owned(), port));
        assert_eq!(read("10.0.1.5"), is("10.0.1.5", 2223));
        assert_eq!(read("10.0.1.5:99"), is("10.0.1.5", 99));
        assert_eq!(read("hsm-1.example"), is("hsm-1.example", 2223));
        assert_eq!(read("::1"), is("::1", 2223));
        assert_eq!(read("[::1]:7"), is("::1", 7));
        for wrong in ["", ":1", "h:", "h:0", "h:70000", "[::1", "[::1]x", "a b", "a/b", "http://h"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
