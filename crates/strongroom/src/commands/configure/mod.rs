//! `strongroom configure`, which writes the configuration of the module.

mod discovery;
mod document;
mod http;
mod sigv4;
mod target;
mod tool;

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use serde_json::json;
use strongroom_client::Endpoint;
use strongroom_model::DEFAULT_PORT;

use crate::args::{Configure, ConfigureCommand, HomeOption, Settings};
use crate::config::lookup;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use document::Document;
use target::Target;
pub(crate) use tool::Tool;

/// The new settings of a cluster. Those that are `None` stay as they are.
#[derive(Debug, Default, PartialEq, Eq)]
struct Change {
    cluster_id: Option<String>,
    servers: Option<Vec<(String, u16)>>,
    ca: Option<PathBuf>,
    outer: Option<(PathBuf, PathBuf)>,
    inner: Option<(PathBuf, PathBuf)>,
    check_availability: Option<bool>,
    clear_key_extraction: Option<bool>,
    ecdh_without_kdf: Option<bool>,
    certificate_storage: Option<bool>,
    retry: Option<String>,
    log_level: Option<String>,
    log_file: Option<PathBuf>,
    log_type: Option<String>,
    log_rotation: Option<String>,
}

/// Changes a configuration and returns its clusters.
pub(crate) fn run(arguments: &Configure) -> Result<Output, CliError> {
    match &arguments.command {
        None => change(&arguments.settings, false),
        Some(ConfigureCommand::AddCluster(settings)) => change(settings, true),
        Some(ConfigureCommand::RemoveCluster { cluster_id, config }) => {
            let target = Target::new(config.as_deref())?;
            let mut document = target.read()?;
            document.remove(cluster_id)?;
            document.record_address_time(&target.path, false);
            target.write(&mut document)?;
            let text = paragraph(format!("Removed cluster {cluster_id} from {}.", target.path.display()));
            Ok(text.with_json(json!({ "config": target.path, "removed": cluster_id })))
        }
    }
}

fn change(settings: &Settings, adds: bool) -> Result<Output, CliError> {
    let target = Target::new(settings.config.as_deref())?;
    let mut document = target.read()?;
    if adds && settings.cluster_id.is_none() {
        return Err(CliError::new(ErrorCode::Usage, "name the new cluster with --cluster-id"));
    }

    let change = wanted(settings, &document)?;
    match adds {
        true => document.add(&change)?,
        false => document.change(&change)?,
    }
    document.record_address_time(&target.path, change.servers.is_some());
    let config = target.write(&mut document)?;

    let clusters: Vec<_> = config
        .clusters
        .iter()
        .map(|cluster| {
            json!({
                "name": cluster.name,
                "cluster_id": cluster.cluster_id,
                "nodes": cluster.nodes.iter().map(Endpoint::to_string).collect::<Vec<_>>(),
                "hsm_ca_cert": cluster.tls.as_ref().map(|tls| &tls.files().ca),
            })
        })
        .collect();
    let mut written = json!({ "config": target.path, "clusters": clusters });
    let mut text = paragraph(format!("Wrote {}.", target.path.display()));
    for cluster in &config.clusters {
        let nodes = cluster.nodes.iter().map(|node| ("node", node.to_string()));
        let ca = cluster.tls.as_ref().map(|tls| ("CA", tls.files().ca.display().to_string()));
        text = text.blank_line().paragraph(format!("Cluster {}", cluster.name)).fields(nodes.chain(ca));
    }

    if settings.addresses.len() == 1 {
        text = text.blank_line().paragraph(
            "Programs learn the other nodes from this one, so they can't start while it's down. To avoid that, name all nodes after -a.",
        );
    }
    if let Some(missing) = target.missing(&document) {
        text = text.blank_line().warning(format!("But {missing}"));
        written["missing"] = missing.into();
    }
    if let Some(note) = settings.library.java_only_message().filter(|_| Tool::invoked().is_none()) {
        text = text.blank_line().paragraph(format!("Note: {note}"));
        written["note"] = note.into();
    }
    if settings.config.is_none()
        && Tool::invoked().is_none()
        && let Ok(of_commands) = lookup::for_keys(&HomeOption::default())
        && let Some(warning) = lookup::mismatch_warning(&of_commands.path, None)
    {
        text = text.blank_line().warning(format!("{warning}."));
        written["warning"] = warning.into();
    }
    Ok(text.with_json(written))
}

/// Returns the change that the command line asks for.
fn wanted(settings: &Settings, document: &Document) -> Result<Change, CliError> {
    let tool = Tool::invoked();
    let misplaced =
        settings.library.java_only_message().filter(|_| tool.is_some_and(|tool| !tool.is_for_java()));
    if let Some(problem) = settings.ineffective.rejection_message(tool.is_some()).or(misplaced) {
        return Err(CliError::new(ErrorCode::Usage, problem));
    }
    let pair = |certificate: &Option<PathBuf>, key: &Option<PathBuf>| match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some((absolute(certificate)?, absolute(key)?))),
        _ => Ok::<_, CliError>(None),
    };
    let named = settings.addresses.iter().map(|address| server(address)).collect::<Result<Vec<_>, _>>()?;
    let switch = |enable: bool, disable: bool| (enable || disable).then_some(enable);
    let library = &settings.library;
    let mut change = Change {
        cluster_id: settings.cluster_id.clone(),
        servers: (!named.is_empty()).then_some(named),
        ca: settings.hsm_ca_cert.as_deref().map(absolute).transpose()?,
        outer: pair(&settings.server_client_cert_file, &settings.server_client_key_file)?,
        inner: pair(&settings.client_cert_hsm_tls_file, &settings.client_key_hsm_tls_file)?,
        check_availability: switch(
            settings.enable_key_availability_check,
            settings.disable_key_availability_check,
        ),
        clear_key_extraction: switch(
            library.enable_clear_key_extraction_in_software,
            library.disable_clear_key_extraction_in_software,
        ),
        ecdh_without_kdf: switch(library.enable_ecdh_without_kdf, library.disable_ecdh_without_kdf),
        certificate_storage: switch(library.enable_certificate_storage, library.disable_certificate_storage),
        retry: settings.default_retry_mode.map(word),
        log_level: settings.log_level.map(word),
        log_file: settings.log_file.as_deref().map(absolute).transpose()?,
        log_type: settings.log_type.map(word),
        log_rotation: settings.log_rotation.map(word),
    };
    if let (Some(id), None) = (&settings.cluster_id, &change.servers) {
        let (endpoint, region) = (settings.endpoint.as_deref(), settings.region.as_deref());
        let is_only_id = change == Change { cluster_id: Some(id.clone()), ..Change::default() };
        // With another setting, the id only selects a cluster. Its nodes and the AWS API needn't be there then.
        if is_only_id || endpoint.or(region).is_some() || !document.has_addresses(id) {
            change.servers = Some(discovery::addresses(id, endpoint, region)?);
        }
    }
    Ok(change)
}

/// Parses `HOST`, `HOST:PORT`, `[V6]` or `[V6]:PORT`.
fn server(address: &str) -> Result<(String, u16), CliError> {
    let wrong = || {
        CliError::new(
            ErrorCode::Usage,
            format!(
                "{address:?} isn't the address of a node: write HOST or HOST:PORT, such as 10.0.1.5 or \
                 10.0.1.5:2224"
            ),
        )
    };
    let (host, port) = match address.strip_prefix('[') {
        Some(rest) => {
            let (host, rest) = rest.split_once(']').ok_or_else(wrong)?;
            (host, if rest.is_empty() { None } else { Some(rest.strip_prefix(':').ok_or_else(wrong)?) })
        }
        None if address.matches(':').count() > 1 => (address, None),
        None => match address.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (address, None),
        },
    };
    let port = match port {
        Some(port) => port.parse().ok().filter(|port| *port > 0).ok_or_else(wrong)?,
        None => DEFAULT_PORT,
    };
    let plain = |character: char| character.is_ascii_alphanumeric() || matches!(character, '.' | '-' | ':');
    match !host.is_empty() && host.chars().all(plain) {
        true => Ok((host.to_owned(), port)),
        false => Err(wrong()),
    }
}

/// Returns the name of an option's value.
fn word(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Makes a path absolute, because other processes read it elsewhere.
fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|error| {
        CliError::new(ErrorCode::File, format!("the path {} can't be resolved: {error}", path.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_ports() {
        let read = |text| server(text).ok();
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
