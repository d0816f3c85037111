//! The content of a file that `configure` edits: `client.toml`, or JSON in the format of AWS CloudHSM.

use std::fmt;
use std::path::Path;

use serde_json::{Value as Json, json};
use strongroom_client::{ADDRESS_PLACEHOLDER, AddressRecord, Config, MAX_CONFIG_MIB};
use strongroom_daemon_home::ClientFile;

use super::change::Change;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// A parsed configuration file. Settings that `configure` doesn't know are preserved.
#[derive(Debug)]
pub(super) enum Document {
    Toml(Box<ClientFile>),
    CloudHsm(Json),
}

impl Document {
    /// Reads a file, or returns an empty document if the file doesn't exist. The file's extension selects the
    /// format, unless `force_cloudhsm_format` is set.
    pub(super) fn read(path: &Path, force_cloudhsm_format: bool) -> Result<Self, CliError> {
        let content = files::read_with_limit(path, MAX_CONFIG_MIB)?;
        if !force_cloudhsm_format && !Config::is_cloudhsm_name(path) {
            let file = ClientFile::parse(&content.unwrap_or_default());
            return Ok(Self::Toml(Box::new(file.map_err(|error| invalid_file(path, error))?)));
        }

        let Some(content) = content else { return Ok(Self::CloudHsm(json!({ "clusters": [] }))) };
        let text =
            strongroom_text::decode(&content).map_err(|error| invalid_file(path, format!("it {error}")))?;
        let json: Json = strongroom_text::from_json(&text).map_err(|error| invalid_file(path, error))?;

        if !json["clusters"].is_array() {
            return Err(invalid_file(path, "it has no \"clusters\" list"));
        }
        Ok(Self::CloudHsm(json))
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

    /// Returns whether the document has no clusters.
    pub(super) fn is_empty(&self) -> bool {
        self.cluster_ids().is_empty()
    }

    /// Returns an option that the user must still pass to `configure` before the module can use the document.
    ///
    /// Incomplete documents are normal, because AWS's guide sets the addresses and the CA in separate
    /// commands.
    pub(super) fn missing_option(&self) -> Option<&'static str> {
        let count = self.cluster_ids().len();
        if !(0..count).all(|index| self.has_addresses_at(index)) {
            return Some("-a ADDRESS");
        }
        if (0..count).any(|index| self.is_missing_ca_at(index)) {
            return Some("--hsm-ca-cert FILE");
        }
        None
    }

    /// Returns whether the document is in CloudHSM's format, and any of its clusters uses the CA file `ca`.
    pub(super) fn has_ca(&self, ca: &Path) -> bool {
        let Self::CloudHsm(json) = self else { return false };
        cluster_entries(json).iter().any(|entry| entry["cluster"]["hsm_ca_file"].as_str() == ca.to_str())
    }

    /// Returns whether the document has the cluster `id`, and addresses for that cluster's nodes.
    pub(super) fn has_addresses(&self, id: &str) -> bool {
        self.cluster_index(id).is_some_and(|index| self.has_addresses_at(index))
    }

    /// Adds a cluster with the settings in `change`. Fails if the cluster's ID is already in use.
    pub(super) fn add_cluster(&mut self, change: &Change) -> Result<(), CliError> {
        let id = change.cluster_id.as_deref().unwrap_or_default();
        if self.cluster_index(id).is_some() {
            let message = format!(
                "cluster {id} already exists: change it with `strongroom configure --cluster-id {id}`"
            );
            return Err(CliError::new(ErrorCode::ClusterExists, message));
        }

        // A freshly installed file has a placeholder entry without an ID, which the first cluster replaces.
        let no_id = "";
        let has_only_placeholder = self.cluster_ids() == [no_id] && !self.has_addresses(no_id);
        if !has_only_placeholder {
            self.append(id);
        }
        self.apply(self.cluster_ids().len() - 1, change)
    }

    /// Applies `change` to the cluster that it names, or to the document's only cluster. An empty document
    /// gets a new cluster.
    pub(super) fn update_cluster(&mut self, change: &Change) -> Result<(), CliError> {
        let ids = self.cluster_ids();
        if ids.is_empty() {
            self.append(change.cluster_id.as_deref().unwrap_or("cluster"));
        }

        // As in AWS's tools, a sole cluster is edited even if the change has another ID, which then replaces
        // the cluster's ID.
        if ids.len() <= 1 {
            return self.apply(0, change);
        }

        let Some(id) = &change.cluster_id else {
            let message =
                format!("the file lists several clusters; select one with --cluster-id: {}", ids.join(", "));
            return Err(CliError::new(ErrorCode::Usage, message));
        };
        let index = self.cluster_index(id).ok_or_else(|| unknown_cluster(id, &ids))?;
        self.apply(index, change)
    }

    /// Removes the cluster `id`. Fails if the document doesn't have that cluster.
    pub(super) fn remove_cluster(&mut self, id: &str) -> Result<(), CliError> {
        let index = self.cluster_index(id).ok_or_else(|| unknown_cluster(id, &self.cluster_ids()))?;

        match self {
            Self::Toml(file) => file.remove(index),
            Self::CloudHsm(json) => {
                cluster_entries_mut(json).remove(index);
            }
        }
        Ok(())
    }

    /// Fills in the CA file and the log file of a document in CloudHSM's format, where they aren't set. The
    /// files that AWS's packages install have both settings from the start.
    pub(super) fn set_defaults(&mut self, ca: &Path, log: &Path) {
        let Self::CloudHsm(json) = self else { return };

        for entry in cluster_entries_mut(json) {
            if let Some(cluster) = entry.get_mut("cluster").and_then(Json::as_object_mut) {
                cluster.entry("hsm_ca_file").or_insert_with(|| ca.to_string_lossy().into());
            }
        }
        if json["logging"]["log_type"] == "file" && json["logging"]["log_file"].is_null() {
            json["logging"]["log_file"] = log.to_string_lossy().into();
        }
    }

    /// Stores an [`AddressRecord`] with the time at which the addresses were set, so that editing other
    /// settings doesn't make the addresses look new. This applies only to CloudHSM's format.
    ///
    /// If this command has set an address, the file's own timestamp is accurate, and the record is removed.
    /// The file at `path` must still have its previous content.
    pub(super) fn record_address_time(&mut self, path: &Path, has_new_address: bool) {
        let record = if has_new_address { None } else { AddressRecord::for_change(path, &self.text()) };

        let Self::CloudHsm(Json::Object(members)) = self else { return };
        match record {
            Some(record) => members.insert("strongroom".to_owned(), json!(record)),
            None => members.remove("strongroom"),
        };
    }

    /// Returns the IDs of the clusters, in order. A cluster without an ID is represented by its name in
    /// `client.toml`, and by the empty string in CloudHSM's format.
    fn cluster_ids(&self) -> Vec<String> {
        match self {
            Self::Toml(file) => {
                let names = file.slots().into_iter().enumerate();
                names.map(|(slot, name)| toml_cluster_id(file, slot).unwrap_or(name)).collect()
            }
            Self::CloudHsm(json) => cluster_entries(json)
                .iter()
                .map(|entry| entry["cluster"]["cluster_id"].as_str().unwrap_or_default().to_owned())
                .collect(),
        }
    }

    fn cluster_index(&self, id: &str) -> Option<usize> {
        self.cluster_ids().iter().position(|candidate| candidate == id)
    }

    /// Returns whether the cluster at `index` has addresses. The placeholder of a new file doesn't count.
    fn has_addresses_at(&self, index: usize) -> bool {
        match self {
            Self::Toml(file) => {
                let settings = file.settings(index);
                settings.contains_key("servers") || settings.contains_key("nodes")
            }
            Self::CloudHsm(json) => {
                let servers = &json["clusters"][index]["cluster"]["servers"];
                !servers.is_null() && servers[0]["hostname"] != ADDRESS_PLACEHOLDER
            }
        }
    }

    fn is_missing_ca_at(&self, index: usize) -> bool {
        match self {
            Self::Toml(file) => {
                // `nodes` lists local sockets, which don't use TLS and so need no CA.
                let settings = file.settings(index);
                !settings.contains_key("ca_file") && !settings.contains_key("nodes")
            }
            Self::CloudHsm(json) => json["clusters"][index]["cluster"]["hsm_ca_file"].is_null(),
        }
    }

    /// Appends a cluster without settings. Only `client.toml` stores the `name`.
    fn append(&mut self, name: &str) {
        match self {
            Self::Toml(file) => {
                file.push(name);
            }
            Self::CloudHsm(json) => cluster_entries_mut(json).push(json!({ "type": "hsm1", "cluster": {} })),
        }
    }

    fn apply(&mut self, index: usize, change: &Change) -> Result<(), CliError> {
        match self {
            Self::Toml(file) => change.apply_to_toml(file, index),
            Self::CloudHsm(json) => change.apply_to_cloudhsm(json, index),
        }
    }
}

fn cluster_entries(json: &Json) -> &[Json] {
    json["clusters"].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn cluster_entries_mut(json: &mut Json) -> &mut Vec<Json> {
    json["clusters"].as_array_mut().expect("`read` has checked that it's a list")
}

fn toml_cluster_id(file: &ClientFile, slot: usize) -> Option<String> {
    Some(file.settings(slot).get("cluster_id")?.as_str()?.to_owned())
}

fn invalid_file(path: &Path, problem: impl fmt::Display) -> CliError {
    let message = format!(
        "{} can't be changed: {problem}. Fix it, or move it away to create a new one",
        path.display()
    );
    CliError::new(ErrorCode::Config, message)
}

fn unknown_cluster(id: &str, known_ids: &[String]) -> CliError {
    let known = if known_ids.is_empty() { "none".to_owned() } else { known_ids.join(", ") };
    let message = format!(
        "the configuration has no cluster {id}; it has {known}. Add the cluster with \
         `strongroom configure add-cluster`"
    );
    CliError::new(ErrorCode::NoCluster, message)
}
