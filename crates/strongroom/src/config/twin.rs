//! A cluster's twin: its file in the home directory, and its settings in `client.toml`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_client::{ClusterConfig, Config};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::{Blob, CloudHsmOptions};
use strongroom_twin::{Answers, Twin};

use crate::args::NewCluster;
use crate::config::client_toml;
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::system::files;

/// The descriptions of twins, by the names of their clusters.
pub(crate) type Twins = BTreeMap<String, Value>;

/// A checked file from `--profile`.
pub(crate) struct TwinFile {
    name: String,
    /// The original text, so that the lines in refusals are those of the user's file.
    content: Blob,
}

impl TwinFile {
    /// Reads the file that the options name, if they name one.
    pub(crate) fn read(new: &NewCluster) -> Result<Option<Self>, CliError> {
        let refuse = |message| Err(CliError::new(ErrorCode::Usage, message));
        let Some(path) = new.twin_file() else {
            return if new.weak_defaults {
                refuse("--weak-defaults is for a twin: name its file with --profile")
            } else {
                Ok(None)
            };
        };
        if new.cloudhsm_options(CloudHsmOptions::default()) != CloudHsmOptions::default() {
            return refuse("--hsm-type, --mode and --quirk are for --profile cloudhsm, not for a twin");
        }
        warn_of_ineffective_rules(
            path,
            &crate::system::privileges::as_caller(path, || load(path, new.weak_defaults))?,
        );
        Ok(Some(Self {
            name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            content: files::read_data(path)?,
        }))
    }

    /// Makes the cluster a twin of this file.
    pub(crate) fn install(&self, home: &Home, new: &NewCluster) -> Result<(), CliError> {
        let path = home.write_twin(&new.cluster, &self.name, &self.content)?;
        client_toml::edit_cluster(home, &new.cluster, |file, slot| {
            file.set(slot, "twin", path.as_str());
            file.set(slot, "weak_defaults", new.weak_defaults);
        })?;
        remove_files(home, &new.cluster, Some(&path))
    }
}

/// Keeps a new cluster from inheriting the twin of a deleted one, which has stayed for a restore.
pub(crate) fn remove(home: &Home, cluster: &str) -> Result<(), CliError> {
    if describe_all(home).contains_key(cluster) {
        client_toml::edit_cluster(home, cluster, |file, slot| {
            file.unset(slot, "twin");
            file.unset(slot, "weak_defaults");
        })?;
    }
    remove_files(home, cluster, None)
}

/// Describes the twins in `client.toml`.
pub(crate) fn describe_all(home: &Home) -> Twins {
    let clusters = Config::from_file(&home.client_config()).into_iter().flat_map(|config| config.clusters);
    let twins = clusters.filter_map(|ClusterConfig { name, twin, weak_defaults, .. }| {
        Some((name, json!({ "file": twin?.to_string_lossy(), "weak_defaults": weak_defaults })))
    });
    twins.collect()
}

/// Loads the twin of a description. It fails if the module would.
pub(crate) fn load_described(described: &Value) -> Result<Twin, CliError> {
    load(described["file"].as_str().unwrap_or_default().as_ref(), described["weak_defaults"] == true)
}

/// Returns "twin of device.toml" for a description.
pub(crate) fn title(described: &Value) -> Option<String> {
    let name = Path::new(described["file"].as_str()?).file_name()?.display();
    Some(format!(
        "twin of {name}{}",
        if described["weak_defaults"] == true { " with weak defaults" } else { "" }
    ))
}

pub(crate) fn load(path: &Path, weak_defaults: bool) -> Result<Twin, CliError> {
    Answers::read(path)
        .and_then(|answers| Twin::new(answers, weak_defaults))
        .map_err(|error| CliError::new(ErrorCode::Twin, format!("{} can't be used: {error}", path.display())))
}

/// Names the rules that no call can meet, on standard error.
pub(crate) fn warn_of_ineffective_rules(path: &Path, twin: &Twin) {
    for (line, message) in twin.ineffective_rules() {
        warn(format!("{}, line {line}: {message}", path.display()));
    }
}

fn remove_files(home: &Home, cluster: &str, kept: Option<&str>) -> Result<(), CliError> {
    for file in home.twin_files(cluster).iter().filter(|file| Some(file.as_str()) != kept) {
        let path = home.path().join(file);
        fs::remove_file(&path).map_err(|error| HomeError::io("delete", &path, error))?;
    }
    Ok(())
}
