//! `strongroom invite`, `join` and `store`, which manage installations that span several machines, and the
//! stores in which clusters keep their state.

use std::path::Path;
use std::slice;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;
use strongroom_daemon_control::{ClusterStatus, ControlRequest, Invited, Part, Status, call};
use strongroom_daemon_home::{AwsApi, Home};
use strongroom_daemon_machines::{accept_older, acknowledged_clusters, join as join_installation};
use strongroom_model::{is_managed_cluster, is_service_cluster};
use strongroom_text::format::{human_duration, pluralize};

use super::{node, serve, status};
use crate::args::{AcceptStore, HomeOption, Join, MoveStore, StoreCommand};
use crate::config::{client_toml, secrets};
use crate::daemon::{self, StartOptions, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::libraries;

/// The value of `store move --to` that selects the home directory instead of etcd.
const HOME_KEYWORD: &str = "home";

/// Creates an invitation with which another machine can join the installation.
pub(crate) fn invite(option: &HomeOption) -> Result<Output, CliError> {
    let home = super::enter_home(option)?;
    let invited: Invited = call(&home, ControlRequest::Invite).map_err(map_rejection(ErrorCode::Store))?;

    let invitation = String::from_utf8_lossy(&invited.invitation).into_owned();
    let expiry = UNIX_EPOCH + Duration::from_secs(invited.expires);
    let valid_seconds = expiry.duration_since(SystemTime::now()).unwrap_or_default().as_secs();

    let text = paragraph(format!(
        "Give this invitation to `strongroom join` on the other machine within {}, and keep it secret:",
        human_duration(valid_seconds as f64)
    ));
    Ok(text
        .copyable(&invitation)
        .with_json(json!({ "invitation": invitation, "valid_seconds": valid_seconds })))
}

/// Adds this machine to the installation that issued an invitation, and starts the machine's daemon.
pub(crate) fn join(arguments: &Join) -> Result<Output, CliError> {
    let module = libraries::find_module()?;
    let home = super::enter_home(&arguments.home)?;
    let invitation = arguments.invitation.read()?;
    let certificates = arguments.certificates.settings(arguments.store.as_deref().unwrap_or_default());

    if let Some(status) = daemon::status(&home)? {
        let message = format!(
            "a daemon (process {}) already serves {}, and a machine joins with a new home directory: choose \
             one with --home",
            status.pid,
            home.path().display()
        );
        return Err(CliError::new(ErrorCode::DaemonRuns, message));
    }

    join_installation(&home, &serve::key_source(&home)?, &invitation, &certificates)
        .map_err(|error| CliError::new(ErrorCode::Store, error.to_string()))?;

    let _lock = secrets::lock(&home)?;
    daemon::start_and_run(&home, StartOptions::default(), |status| {
        add_local_nodes(&home, &status, arguments)?;
        let status = daemon::running_status(&home)?;
        client_toml::update(&home)?;
        Ok(describe_join(&home, &module, &status))
    })
}

/// Adds `--nodes` nodes on this machine to each cluster, except for the clusters that an AWS API manages.
fn add_local_nodes(home: &Home, status: &Status, arguments: &Join) -> Result<(), CliError> {
    for cluster in &status.clusters {
        if is_service_cluster(&cluster.name) || is_managed_cluster(&cluster.name) {
            continue;
        }

        for _ in 0..arguments.nodes {
            let request = ControlRequest::AddNode { cluster: cluster.name.clone() };
            call::<()>(home, request).map_err(map_rejection(ErrorCode::Node))?;
        }
    }
    Ok(())
}

fn describe_join(home: &Home, module: &Path, status: &Status) -> Output {
    let clusters = pluralize(status.clusters.len(), "cluster");
    let text = paragraph(format!("This machine has joined, and serves {clusters}.")).fields([
        ("module", module.display().to_string()),
        ("config", home.client_config().display().to_string()),
    ]);

    text.with_json(json!({
        "home": home.path(),
        "module": module,
        "config": home.client_config(),
        "clusters": status.clusters.iter().map(status::cluster_json).collect::<Vec<_>>(),
    }))
}

/// Runs a subcommand of `store`.
pub(crate) fn store(command: &StoreCommand) -> Result<Output, CliError> {
    match command {
        StoreCommand::Move(arguments) => move_store(arguments),
        StoreCommand::Accept(arguments) => accept_store(arguments),
    }
}

/// Moves a cluster's state from the home directory to etcd, or back.
fn move_store(arguments: &MoveStore) -> Result<Output, CliError> {
    let (home, cluster) = node::select(&arguments.home, arguments.cluster.as_deref())?;
    let to_etcd = !arguments.to.trim().eq_ignore_ascii_case(HOME_KEYWORD);
    if to_etcd {
        let settings = arguments.certificates.settings(&arguments.to);
        call::<()>(&home, ControlRequest::UseEtcd(settings)).map_err(map_rejection(ErrorCode::Store))?;
    }

    let request = ControlRequest::MoveStore { cluster, to_etcd };
    let cluster: ClusterStatus = call(&home, request).map_err(map_rejection(ErrorCode::Store))?;

    let _lock = secrets::lock(&home)?;
    client_toml::update(&home)?;

    let destination = if to_etcd { "etcd" } else { "the home directory" };
    let text = paragraph(format!("The state of cluster {} is in {destination} now.", cluster.name));
    Ok(text.with_json(status::cluster_json(&cluster)))
}

/// Makes the daemon accept a store that is older than the last acknowledged state, or the loss of files.
fn accept_store(arguments: &AcceptStore) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    if arguments.files {
        return accept_lost_files(&home);
    }
    if let Some(api) = AwsApi::ALL.into_iter().find(|api| arguments.api.as_deref() == Some(api.name())) {
        return accept_in_home(&home, Part::Api(api), "api", api.name());
    }

    // Restoring a snapshot of etcd rolls back all clusters at once, so without `--cluster`, a stopped machine
    // accepts them all.
    let status = daemon::status(&home)?;
    if arguments.cluster.is_none() && status.is_none() && home.store_settings().exists() {
        // There may be no default cluster: a machine whose daemon was rejected during `join` has no
        // `client.toml` yet.
        let default_cluster = node::select(&arguments.home, None).ok().map(|(_, cluster)| cluster);
        return accept_in_etcd(&home, default_cluster.as_deref(), &acknowledged_clusters(&home));
    }

    let (_, name) = node::select(&arguments.home, arguments.cluster.as_deref())?;
    let is_unavailable =
        status.is_some_and(|status| status.unserved.iter().any(|cluster| cluster.name == name));
    if is_unavailable || home.cluster(&name).exists() {
        return accept_in_home(&home, Part::Cluster(name.clone()), "cluster", &name);
    }
    accept_in_etcd(&home, Some(&name), slice::from_ref(&name))
}

fn accept_lost_files(home: &Home) -> Result<Output, CliError> {
    call::<()>(home, ControlRequest::AcceptStore(Part::Files)).map_err(map_rejection(ErrorCode::Store))?;

    let message =
        "The daemon has given up the lost files. If a CA was among them, clients need its new certificate";
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}

/// Has the running daemon accept the store of `part`. The JSON output identifies the part with a member whose
/// key is `member` and whose value is `name`.
fn accept_in_home(home: &Home, part: Part, member: &str, name: &str) -> Result<Output, CliError> {
    let message = format!("the daemon has accepted the store of {part}");
    let text = paragraph(format!("The daemon has accepted the store of {part}."));

    call::<()>(home, ControlRequest::AcceptStore(part)).map_err(map_rejection(ErrorCode::Store))?;
    Ok(text.with_json(json!({ member: name, "message": message })))
}

/// Makes the daemon accept etcd's state of `clusters` at its next start. `selected` is used only in the
/// output.
fn accept_in_etcd(home: &Home, selected: Option<&str>, clusters: &[String]) -> Result<Output, CliError> {
    accept_older(home, clusters)?;

    let subject = match clusters {
        [] => "the installation".to_owned(),
        [cluster] => format!("cluster {cluster}"),
        _ => format!("clusters {}", clusters.join(", ")),
    };
    let message = format!("the next start accepts the state that etcd has of {subject}");
    let text = paragraph(format!("The next start accepts the state that etcd has of {subject}."))
        .paragraph("If etcd lacks a whole cluster, `strongroom status` then names the backup that has it.");
    Ok(text.with_json(json!({ "cluster": selected, "clusters": clusters, "message": message })))
}
