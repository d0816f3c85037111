//! `strongroom configure`, which edits the configuration file of the PKCS#11 module and the other libraries.
//!
//! The command reads its [`Target`] file into a [`Document`], applies a [`Change`], and writes the file back.
//! The command also runs under the names of AWS's configure tools; see [`Tool`].

mod change;
mod discovery;
mod document;
mod http;
mod sigv4;
mod target;
mod tool;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use strongroom_client::{ClusterConfig, Config, Endpoint};

use self::change::Change;
use self::document::Document;
use self::target::Target;
pub(crate) use self::tool::Tool;
use crate::args::{Configure, ConfigureCommand, HomeOption, Settings};
use crate::config::lookup;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};

/// What to do with the settings on the command line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    AddCluster,
    UpdateCluster,
}

/// Runs `configure` or one of its subcommands.
pub(crate) fn run(arguments: &Configure) -> Result<Output, CliError> {
    match &arguments.command {
        None => apply_settings(&arguments.settings, Action::UpdateCluster),
        Some(ConfigureCommand::AddCluster(settings)) => apply_settings(settings, Action::AddCluster),
        Some(ConfigureCommand::RemoveCluster { cluster_id, config }) => {
            remove_cluster(cluster_id, config.as_deref())
        }
    }
}

fn apply_settings(settings: &Settings, action: Action) -> Result<Output, CliError> {
    let target = Target::new(settings.config.as_deref())?;
    let mut document = target.read()?;
    if action == Action::AddCluster && settings.cluster_id.is_none() {
        return Err(CliError::new(ErrorCode::Usage, "specify the new cluster with --cluster-id"));
    }
    check_options_supported(settings)?;

    let change = requested_change(settings, &document)?;
    match action {
        Action::AddCluster => document.add_cluster(&change)?,
        Action::UpdateCluster => document.update_cluster(&change)?,
    }
    document.record_address_time(&target.path, change.servers.is_some());

    let config = target.write(&mut document)?;
    Ok(describe_result(settings, &target, &document, &config))
}

fn remove_cluster(id: &str, file: Option<&Path>) -> Result<Output, CliError> {
    let target = Target::new(file)?;
    let mut document = target.read()?;

    document.remove_cluster(id)?;
    let has_new_address = false;
    document.record_address_time(&target.path, has_new_address);
    target.write(&mut document)?;

    let text = paragraph(format!("Removed cluster {id} from {}.", target.path.display()));
    Ok(text.with_json(json!({ "config": target.path.to_string_lossy(), "removed": id })))
}

/// Rejects options that would have no effect on the library that is being configured.
fn check_options_supported(settings: &Settings) -> Result<(), CliError> {
    let tool = Tool::invoked();
    if let Some(message) = settings.ineffective.rejection_message(tool.is_some()) {
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    if tool.is_some_and(|tool| !tool.is_for_java())
        && let Some(message) = settings.library.java_only_message()
    {
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    Ok(())
}

/// Returns the change that the command line requests. If the command line has a cluster ID but no addresses,
/// the addresses may be looked up through the AWS API.
fn requested_change(settings: &Settings, document: &Document) -> Result<Change, CliError> {
    let mut change = Change::from_settings(settings)?;
    let Some(id) = &settings.cluster_id else { return Ok(change) };
    if change.servers.is_some() {
        return Ok(change);
    }

    // If the ID of a known cluster is passed together with other settings, it only selects the entry to edit.
    // The lookup is then skipped, so that the command also works while the AWS API is unreachable.
    let endpoint = settings.endpoint.as_deref();
    let region = settings.region.as_deref();
    let only_selects_entry =
        !change.has_only_id() && endpoint.is_none() && region.is_none() && document.has_addresses(id);
    if !only_selects_entry {
        change.servers = Some(discovery::node_addresses(id, endpoint, region)?);
    }
    Ok(change)
}

/// Describes the clusters in the file that was written, and anything that may keep programs from using them.
fn describe_result(settings: &Settings, target: &Target, document: &Document, config: &Config) -> Output {
    let clusters: Vec<_> = config.clusters.iter().map(cluster_json).collect();
    let mut data = json!({ "config": target.path.to_string_lossy(), "clusters": clusters });
    let mut text = paragraph(format!("Wrote {}.", target.path.display()));
    for cluster in &config.clusters {
        let nodes = cluster.nodes.iter().map(|node| ("node", node.to_string()));
        let ca = cluster.tls.as_ref().map(|tls| ("CA", tls.files().ca.display().to_string()));
        text = text.blank_line().paragraph(format!("Cluster \"{}\":", cluster.name)).fields(nodes.chain(ca));
    }

    if settings.addresses.len() == 1 {
        text = text.blank_line().paragraph(
            "Programs discover the other nodes through this node, so they can't start while it's down. To \
             avoid that, list all nodes after -a.",
        );
    }
    if let Some(missing) = target.describe_missing(document) {
        text = text.blank_line().warning(format!("But {missing}"));
        data["missing"] = missing.into();
    }

    // The advice below is about which libraries and commands the settings affect. It's omitted when the
    // program runs as one of AWS's configure tools, each of which configures one particular library.
    if Tool::invoked().is_some() {
        return text.with_json(data);
    }

    if let Some(note) = settings.library.java_only_message() {
        text = text.blank_line().paragraph(format!("Note: {note}"));
        data["note"] = note.into();
    }
    // Warn if the key commands and the module would now connect to different clusters.
    if settings.config.is_none()
        && let Ok(command_config) = lookup::for_keys(&HomeOption::default())
        && let Some(warning) = lookup::mismatch_warning(&command_config.path, None)
    {
        text = text.blank_line().warning(format!("{warning}."));
        data["warning"] = warning.into();
    }
    text.with_json(data)
}

fn cluster_json(cluster: &ClusterConfig) -> Value {
    json!({
        "name": cluster.name,
        "cluster_id": cluster.cluster_id,
        "nodes": cluster.nodes.iter().map(Endpoint::to_string).collect::<Vec<_>>(),
        "hsm_ca_cert": cluster.tls.as_ref().map(|tls| tls.files().ca.to_string_lossy()),
    })
}

/// Makes a path absolute, because the programs that read the configuration have other working directories.
fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|error| {
        CliError::new(ErrorCode::File, format!("the path {} can't be resolved: {error}", path.display()))
    })
}
