//! `strongroom invite`, `join` and `store`, which manage installations and their stores.
//!
//! An *installation* consists of the clusters, AWS APIs and files of one data directory, or of several
//! machines that share them through etcd. A *store* is the database in which a cluster or an AWS API keeps
//! its state, either in the data directory or in etcd.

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

/// The value of `store move --to` that selects the data directory instead of etcd.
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
            "a daemon (process {}) already serves {}, but joining needs a new data directory: choose one \
             with --home",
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

/// Adds as many local nodes to each cluster as `--nodes` specifies. Skips the service clusters of KMS and
/// Private CA, and the clusters that the CloudHSM API manages.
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
        "module": module.to_string_lossy(),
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

/// Moves a cluster's state from the data directory to etcd, or back.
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

    let destination = if to_etcd { "etcd" } else { "the data directory" };
    let text = paragraph(format!("Cluster {} is now stored in {destination}.", cluster.name));
    Ok(text.with_json(status::cluster_json(&cluster)))
}

/// Runs `store accept`, with which the user accepts a loss of data: either files are missing, or a store is
/// older than the last change that this machine has acknowledged.
fn accept_store(arguments: &AcceptStore) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    if arguments.files {
        return accept_lost_files(&home);
    }
    if let Some(api) = AwsApi::ALL.into_iter().find(|api| arguments.api.as_deref() == Some(api.name())) {
        return accept_now(&home, Part::Api(api), "api", api.name());
    }

    // Restoring an etcd snapshot rolls back all clusters at once. So if this machine uses etcd and its daemon
    // is stopped, the command applies to all clusters unless `--cluster` selects one.
    let status = daemon::status(&home)?;
    if arguments.cluster.is_none() && status.is_none() && home.store_settings().exists() {
        // Failing to find a default cluster isn't an error here: a machine whose daemon was rejected during
        // `join` has no `client.toml` yet.
        let default_cluster = node::select(&arguments.home, None).ok().map(|(_, cluster)| cluster);
        return accept_at_next_start(&home, default_cluster.as_deref(), &acknowledged_clusters(&home));
    }

    // The running daemon handles a cluster that it has failed to open, or whose store is in the data
    // directory. Any other cluster's store is in etcd, and is compared at the next start.
    let (_, name) = node::select(&arguments.home, arguments.cluster.as_deref())?;
    let is_unavailable =
        status.is_some_and(|status| status.unserved.iter().any(|cluster| cluster.name == name));
    if is_unavailable || home.cluster(&name).exists() {
        return accept_now(&home, Part::Cluster(name.clone()), "cluster", &name);
    }
    accept_at_next_start(&home, Some(&name), slice::from_ref(&name))
}

fn accept_lost_files(home: &Home) -> Result<Output, CliError> {
    call::<()>(home, ControlRequest::AcceptStore(Part::Files)).map_err(map_rejection(ErrorCode::Store))?;

    let message = "The daemon has accepted the loss of the files. If a CA was among them, clients need its \
                   new certificate";
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}

/// Tells the running daemon to accept the store of `part`, which is a cluster or an AWS API. The JSON output
/// includes `name` under the key `json_key`.
fn accept_now(home: &Home, part: Part, json_key: &str, name: &str) -> Result<Output, CliError> {
    let message = format!("the daemon has accepted the store of {part}");
    let text = paragraph(format!("The daemon has accepted the store of {part}."));

    call::<()>(home, ControlRequest::AcceptStore(part)).map_err(map_rejection(ErrorCode::Store))?;
    Ok(text.with_json(json!({ json_key: name, "message": message })))
}

/// Makes the daemon, at its next start, accept the state that etcd holds for `clusters`. `selected` is the
/// cluster that the JSON output names, and has no other effect.
fn accept_at_next_start(
    home: &Home,
    selected: Option<&str>,
    clusters: &[String],
) -> Result<Output, CliError> {
    accept_older(home, clusters)?;

    let subject = match clusters {
        [] => "the installation".to_owned(),
        [cluster] => format!("cluster {cluster}"),
        _ => format!("clusters {}", clusters.join(", ")),
    };
    let message = format!("at its next start, the daemon accepts etcd's current state of {subject}");
    let text = paragraph(format!("At its next start, the daemon accepts etcd's current state of {subject}."))
        .paragraph(
            "If a whole cluster is missing from etcd, `strongroom status` then shows which backup contains \
             it.",
        );
    Ok(text.with_json(json!({ "cluster": selected, "clusters": clusters, "message": message })))
}
