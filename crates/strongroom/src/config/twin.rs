//! Installs, describes and removes a cluster's twin: the configuration that makes the cluster imitate another
//! PKCS#11 device.
//!
//! A twin consists of a twin file in the data directory, which describes the device's behavior, and two
//! settings in `client.toml`. `twin` has the file's path. `weak_defaults` lets the twin also copy the
//! device's weaker key protection.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_client::{ClusterConfig, Config};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::{Blob, CloudHsmOptions};
use strongroom_twin::{Answers, Twin};

use super::client_toml;
use crate::args::NewCluster;
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::system::{files, privileges};

/// The JSON description of each twin, by cluster name. A description has the members `file` and
/// `weak_defaults`.
pub(crate) type Twins = BTreeMap<String, Value>;

/// A twin file that was passed to `--profile`, and has been validated.
pub(crate) struct TwinFile {
    /// The file's name, without its directory.
    name: String,
    /// The file's original bytes. They are installed unchanged, so that the line numbers in the twin's error
    /// messages match the user's file.
    content: Blob,
}

impl TwinFile {
    /// Reads and validates the file that `--profile` names. Returns `None` for a built-in profile.
    pub(crate) fn read(options: &NewCluster) -> Result<Option<Self>, CliError> {
        let Some(path) = options.twin_file() else {
            if options.weak_defaults {
                let message = "--weak-defaults applies only to a twin: pass a twin file with --profile";
                return Err(CliError::new(ErrorCode::Usage, message));
            }
            return Ok(None);
        };
        let has_cloudhsm_options =
            options.cloudhsm_options(CloudHsmOptions::default()) != CloudHsmOptions::default();
        if has_cloudhsm_options {
            let message = "--hsm-type, --mode and --quirk are for --profile cloudhsm, not for a twin";
            return Err(CliError::new(ErrorCode::Usage, message));
        }

        let twin = privileges::as_caller(path, || load(path, options.weak_defaults))?;
        warn_of_ineffective_rules(path, &twin);

        Ok(Some(Self {
            name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            content: files::read_data(path)?,
        }))
    }

    /// Copies the file into the data directory, and makes it the cluster's twin in place of any previous one.
    pub(crate) fn install(&self, home: &Home, options: &NewCluster) -> Result<(), CliError> {
        let path = home.write_twin(&options.cluster, &self.name, &self.content)?;
        client_toml::edit_cluster(home, &options.cluster, |file, slot| {
            file.set(slot, "twin", path.as_str());
            file.set(slot, "weak_defaults", options.weak_defaults);
        })?;

        remove_files(home, &options.cluster, Some(&path))
    }
}

/// Removes the twin settings and files of a cluster name. Deleting a cluster keeps its twin for a later
/// restore, so this is needed before a new cluster reuses the name.
pub(crate) fn remove(home: &Home, cluster: &str) -> Result<(), CliError> {
    if describe_all(home).contains_key(cluster) {
        client_toml::edit_cluster(home, cluster, |file, slot| {
            file.unset(slot, "twin");
            file.unset(slot, "weak_defaults");
        })?;
    }
    remove_files(home, cluster, None)
}

/// Describes the twins in `client.toml`. The result is empty if the file can't be read.
pub(crate) fn describe_all(home: &Home) -> Twins {
    let clusters = Config::from_file(&home.client_config()).into_iter().flat_map(|config| config.clusters);
    let twins = clusters.filter_map(|ClusterConfig { name, twin, weak_defaults, .. }| {
        Some((name, json!({ "file": twin?.to_string_lossy(), "weak_defaults": weak_defaults })))
    });
    twins.collect()
}

/// Loads a twin from its entry in [`Twins`]. This fails if the PKCS#11 module couldn't load it either.
pub(crate) fn load_described(description: &Value) -> Result<Twin, CliError> {
    let path = Path::new(description["file"].as_str().unwrap_or_default());
    load(path, description["weak_defaults"] == true)
}

/// Returns a phrase such as "twin of device.toml" for an entry in [`Twins`].
pub(crate) fn title(description: &Value) -> Option<String> {
    let file_name = Path::new(description["file"].as_str()?).file_name()?.display();
    let suffix = if description["weak_defaults"] == true { " with weak defaults" } else { "" };
    Some(format!("twin of {file_name}{suffix}"))
}

/// Reads and validates a twin file.
pub(crate) fn load(path: &Path, weak_defaults: bool) -> Result<Twin, CliError> {
    Answers::read(path)
        .and_then(|answers| Twin::new(answers, weak_defaults))
        .map_err(|error| CliError::new(ErrorCode::Twin, format!("{} can't be used: {error}", path.display())))
}

/// Prints a warning for each rule of the twin that no PKCS#11 call can trigger.
pub(crate) fn warn_of_ineffective_rules(path: &Path, twin: &Twin) {
    for (line, message) in twin.ineffective_rules() {
        warn(format!("{}, line {line}: {message}", path.display()));
    }
}

/// Deletes a cluster's twin files from the data directory, except for `keep`.
fn remove_files(home: &Home, cluster: &str, keep: Option<&str>) -> Result<(), CliError> {
    for file in home.twin_files(cluster).iter().filter(|file| Some(file.as_str()) != keep) {
        let path = home.path().join(file);
        fs::remove_file(&path).map_err(|error| HomeError::io("delete", &path, error))?;
    }
    Ok(())
}
