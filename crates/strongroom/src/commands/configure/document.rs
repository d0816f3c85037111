//! Configuration files that `configure` changes: `client.toml`, or JSON in the format of AWS CloudHSM.

use std::path::Path;

use serde_json::{Value as Json, json};
use strongroom_client::{ADDRESS_PLACEHOLDER, AddressRecord, Config, MAX_CONFIG_MIB};
use strongroom_daemon_home::ClientFile;

use super::{Change, Tool};
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// A configuration, including members that this code doesn't know.
#[derive(Debug)]
pub(super) enum Document {
    Toml(Box<ClientFile>),
    CloudHsm(Json),
}

impl Document {
    /// Reads a file, or returns an empty document if it doesn't exist. The extension of its name selects the format, unless
    /// `is_cloudhsm` does.
    pub(super) fn read(path: &Path, is_cloudhsm: bool) -> Result<Self, CliError> {
        let damaged = |problem: &dyn std::fmt::Display| {
            CliError::new(
                ErrorCode::Config,
                format!(
                    "{} can't be changed: {problem}. Correct it, or move it away to create a new one",
                    path.display()
                ),
            )
        };
        let content = files::read_with_limit(path, MAX_CONFIG_MIB)?;
        if !is_cloudhsm && !Config::is_cloudhsm_name(path) {
            let file = ClientFile::parse(&content.unwrap_or_default()).map_err(|error| damaged(&error))?;
            return Ok(Self::Toml(Box::new(file)));
        }

        let Some(content) = content else { return Ok(Self::CloudHsm(json!({ "clusters": [] }))) };
        let text = strongroom_text::decode(&content).map_err(|why| damaged(&format!("it {why}")))?;
        let content: Json = strongroom_text::from_json(&text).map_err(|error| damaged(&error))?;
        match content.get("clusters").is_some_and(Json::is_array) {
            true => Ok(Self::CloudHsm(content)),
            false => Err(damaged(&"it has no list \"clusters\"")),
        }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Toml(file) => file.text(),
            Self::CloudHsm(json) => format!("{json:#}\n"),
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Toml(file) => file.to_bytes(),
            Self::CloudHsm(_) => self.text().into_bytes(),
        }
    }

    /// Makes a file of AWS's client say when it got its addresses, unless that is now. `path` still has the
    /// former content.
    pub(super) fn record_address_time(&mut self, path: &Path, has_new_address: bool) {
        let record = if has_new_address { None } else { AddressRecord::for_change(path, &self.text()) };
        let Self::CloudHsm(Json::Object(members)) = self else { return };
        match record {
            Some(record) => members.insert("strongroom".to_owned(), json!(record)),
            None => members.remove("strongroom"),
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names().is_empty()
    }

    /// Returns the option that is still missing for the module. AWS's guide sets the addresses and the CA with one command each.
    pub(super) fn missing(&self) -> Option<&'static str> {
        let clusters: Vec<[bool; 2]> = match self {
            Self::Toml(file) => {
                // Sockets need no CA.
                let of = |slot| {
                    let settings = file.settings(slot);
                    ["servers", "ca_file"]
                        .map(|key| settings.contains_key(key) || settings.contains_key("nodes"))
                };
                (0..file.slots().len()).map(of).collect()
            }
            Self::CloudHsm(json) => {
                let of = |entry: &Json| [has_servers(entry), !entry["cluster"]["hsm_ca_file"].is_null()];
                json["clusters"].as_array().into_iter().flatten().map(of).collect()
            }
        };
        let lacks = |at: usize| clusters.iter().any(|has| !has[at]);
        match (lacks(0), lacks(1)) {
            (true, _) => Some("-a ADDRESS"),
            (_, true) => Some("--hsm-ca-cert FILE"),
            _ => None,
        }
    }

    /// Sets what the files of AWS's packages have from the start, unless it's set: the CA, and the file for a log.
    pub(super) fn set_defaults(&mut self, ca: &Path, log: &Path) {
        let Self::CloudHsm(json) = self else { return };
        for entry in json["clusters"].as_array_mut().into_iter().flatten() {
            if let Some(cluster) = entry.get_mut("cluster").and_then(Json::as_object_mut) {
                cluster.entry("hsm_ca_file").or_insert_with(|| ca.to_string_lossy().into());
            }
        }
        if json["logging"]["log_type"] == "file" && json["logging"]["log_file"].is_null() {
            json["logging"]["log_file"] = log.to_string_lossy().into();
        }
    }

    /// Returns whether a cluster in CloudHSM's format has this CA.
    pub(super) fn has_ca(&self, ca: &Path) -> bool {
        let Self::CloudHsm(json) = self else { return false };
        let mut entries = json["clusters"].as_array().into_iter().flatten();
        entries.any(|entry| entry["cluster"]["hsm_ca_file"].as_str() == ca.to_str())
    }

    /// Returns whether the file has addresses for a cluster.
    pub(super) fn has_addresses(&self, id: &str) -> bool {
        let Some(at) = self.names().iter().position(|name| name == id) else { return false };
        match self {
            Self::Toml(file) => ["servers", "nodes"].iter().any(|key| file.settings(at).contains_key(*key)),
            Self::CloudHsm(json) => has_servers(&json["clusters"][at]),
        }
    }

    /// Returns the names of the clusters, in order.
    fn names(&self) -> Vec<String> {
        match self {
            Self::Toml(file) => {
                let id = |slot| Some(file.settings(slot).get("cluster_id")?.as_str()?.to_owned());
                file.slots().into_iter().enumerate().map(|(slot, name)| id(slot).unwrap_or(name)).collect()
            }
            Self::CloudHsm(json) => {
                let clusters = json["clusters"].as_array().map(Vec::as_slice).unwrap_or_default();
                clusters
                    .iter()
                    .map(|entry| entry["cluster"]["cluster_id"].as_str().unwrap_or_default().to_owned())
                    .collect()
            }
        }
    }

    /// Adds a cluster.
    pub(super) fn add(&mut self, change: &Change) -> Result<(), CliError> {
        let id = change.cluster_id.as_deref().unwrap_or_default();
        if self.names().iter().any(|name| name == id) {
            return Err(CliError::new(
                ErrorCode::ClusterExists,
                format!(
                    "cluster {id} already exists: change it with `strongroom configure --cluster-id \
                     {id}`"
                ),
            ));
        }

        // The first cluster takes the place of the installed file's entry.
        let is_as_installed = self.names() == [""] && !self.has_addresses("");
        if !is_as_installed {
            self.append(id);
        }
        self.apply(self.names().len() - 1, change)
    }

    /// Changes the cluster that `change` names, or the only one. Adds a cluster if there is none.
    pub(super) fn change(&mut self, change: &Change) -> Result<(), CliError> {
        let names = self.names();
        let at = match (&change.cluster_id, names.len()) {
            (_, 0) => {
                self.append(change.cluster_id.as_deref().unwrap_or("cluster"));
                0
            }
            (Some(id), len) => match names.iter().position(|name| name == id) {
                Some(at) => at,
                // Like AWS's command, gives the only cluster this id.
                None if len == 1 => 0,
                None => return Err(unknown(id, &names)),
            },
            (None, 1) => 0,
            (None, _) => {
                return Err(CliError::new(
                    ErrorCode::Usage,
                    format!(
                        "the file has several clusters: name one of them with --cluster-id: {}",
                        names.join(", ")
                    ),
                ));
            }
        };
        self.apply(at, change)
    }

    /// Removes a cluster.
    pub(super) fn remove(&mut self, id: &str) -> Result<(), CliError> {
        let names = self.names();
        let at = names.iter().position(|name| name == id).ok_or_else(|| unknown(id, &names))?;
        match self {
            Self::Toml(file) => file.remove(at),
            Self::CloudHsm(json) => {
                json["clusters"].as_array_mut().map(|clusters| clusters.remove(at));
            }
        }
        Ok(())
    }

    fn append(&mut self, name: &str) {
        match self {
            Self::Toml(file) => {
                file.push(name);
            }
            Self::CloudHsm(json) => {
                let clusters = json["clusters"].as_array_mut().expect("`read` has checked that it's a list");
                clusters.push(json!({ "type": "hsm1", "cluster": {} }));
            }
        }
    }

    fn apply(&mut self, at: usize, change: &Change) -> Result<(), CliError> {
        match self {
            Self::Toml(file) => in_toml(file, at, change),
            Self::CloudHsm(json) => {
                in_cloudhsm(json, at, change);
                Ok(())
            }
        }
    }
}

fn has_servers(entry: &Json) -> bool {
    let servers = &entry["cluster"]["servers"];
    !servers.is_null() && servers[0]["hostname"] != ADDRESS_PLACEHOLDER
}

fn in_toml(file: &mut ClientFile, slot: usize, change: &Change) -> Result<(), CliError> {
    let of_log = [&change.log_level, &change.log_type, &change.log_rotation];
    if change.log_file.is_some() || of_log.into_iter().any(Option::is_some) {
        return Err(CliError::new(
            ErrorCode::Usage,
            "client.toml has no settings for the module's log: set STRONGROOM_LOG and \
             STRONGROOM_LOG_FILE, or write CloudHSM's own file with --config FILE.cfg",
        ));
    }

    let own = change.inner.as_ref().or(change.outer.as_ref());
    let paths = [
        ("ca_file", change.ca.as_ref()),
        ("client_cert", own.map(|(certificate, _)| certificate)),
        ("client_key", own.map(|(_, key)| key)),
    ];
    for (key, path) in paths {
        if let Some(path) = path {
            file.set(slot, key, text(path)?);
        }
    }

    for (key, value) in [("cluster_id", &change.cluster_id), ("retry", &change.retry)] {
        if let Some(value) = value {
            file.set(slot, key, value);
        }
    }

    let switches = [
        ("key_availability_check", change.check_availability),
        ("clear_key_extraction", change.clear_key_extraction),
        ("ecdh_without_kdf", change.ecdh_without_kdf),
        ("certificate_storage", change.certificate_storage),
    ];
    for (key, is_on) in switches {
        if let Some(is_on) = is_on {
            file.set(slot, key, is_on);
        }
    }

    if let Some(servers) = &change.servers {
        file.set_servers(slot, servers);
        // The module would otherwise connect to the sockets as well.
        file.unset(slot, "nodes");
    }
    Ok(())
}

fn in_cloudhsm(json: &mut Json, at: usize, change: &Change) {
    let cluster = &mut json["clusters"][at]["cluster"];
    if let Some(id) = &change.cluster_id {
        cluster["cluster_id"] = json!(id);
    } else if change.servers.is_some()
        && Tool::invoked().is_some()
        && let Some(members) = cluster.as_object_mut()
    {
        // For AWS's tools, `-a` and `--cluster-id` are two ways to name the cluster.
        members.remove("cluster_id");
    }
    if let Some(servers) = &change.servers {
        let server = |(host, port): &(String, u16)| json!({ "hostname": host, "port": port, "enable": true });
        cluster["servers"] = servers.iter().map(server).collect();
    }
    if let Some(ca) = &change.ca {
        cluster["hsm_ca_file"] = json!(ca);
    }
    if let Some((certificate, key)) = &change.outer {
        cluster["client_cert_path"] = json!(certificate);
        cluster["client_key_path"] = json!(key);
    }
    if let Some((certificate, key)) = &change.inner {
        cluster["client_cert_hsm_tls_file"] = json!(certificate);
        cluster["client_key_hsm_tls_file"] = json!(key);
    }
    if let Some(check) = change.check_availability {
        cluster["options"]["disable_key_availability_check"] = json!(!check);
    }
    if let Some(is_allowed) = change.clear_key_extraction {
        cluster["options"]["enable_clear_key_extraction_in_software"] = json!(is_allowed);
    }
    if let Some(is_allowed) = change.ecdh_without_kdf {
        cluster["options"]["enable_ecdh_without_kdf"] = json!(is_allowed);
    }
    if let Some(is_allowed) = change.certificate_storage {
        cluster["options"]["enable_certificate_storage"] = json!(is_allowed);
    }
    if let Some(retry) = &change.retry {
        cluster["options"]["retry_mode"] = json!(retry);
    }
    if let Some(level) = &change.log_level {
        json["logging"]["log_level"] = json!(level);
    }
    if let Some(file) = &change.log_file {
        json["logging"]["log_file"] = json!(file);
        json["logging"]["log_type"] = json!("file");
    }
    if let Some(kind) = &change.log_type {
        json["logging"]["log_type"] = json!(kind);
    }
    if let Some(rotation) = &change.log_rotation {
        json["logging"]["log_interval"] = json!(rotation);
    }
}

fn text(path: &Path) -> Result<&str, CliError> {
    path.to_str().ok_or_else(|| {
        CliError::new(ErrorCode::Usage, format!("the path {path:?} isn't UTF-8: choose another"))
    })
}

fn unknown(id: &str, names: &[String]) -> CliError {
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    CliError::new(
        ErrorCode::NoCluster,
        format!(
            "the configuration has no cluster {id}; it has {names}. Add the cluster with `strongroom \
             configure add-cluster`"
        ),
    )
}
