//! `strongroom invite`, `join` and `store ...`.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::json;
use strongroom_daemon_control::{ClusterStatus, ControlRequest, Invited, Part, call};
use strongroom_daemon_home::{AwsApi, Home};
use strongroom_daemon_machines::{accept_older, acknowledged_clusters, join as join_installation};
use strongroom_explore::report::{count, duration};
use strongroom_model::{is_managed_cluster, is_service_cluster};

use super::{node, status};
use crate::args::{AcceptStore, HomeOption, Join, MoveStore, StoreCommand};
use crate::config::{client_toml, secrets};
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::libraries;

/// The word for the home directory as a place of clusters.
const HOME: &str = "home";

/// Creates an invitation for another machine.
pub(crate) fn invite(option: &HomeOption) -> Result<Output, CliError> {
    let home = super::enter_home(option)?;
    let invited: Invited = call(&home, ControlRequest::Invite).map_err(map_rejection(ErrorCode::Store))?;
    let text = String::from_utf8_lossy(&invited.invitation).into_owned();
    let expires = UNIX_EPOCH + Duration::from_secs(invited.expires);
    let seconds = expires.elapsed().map_or_else(|early| early.duration().as_secs(), |_| 0);
    let sentence = format!(
        "Give this invitation to `strongroom join` on the other machine within {}, and keep it secret:",
        duration(seconds as f64)
    );
    Ok(paragraph(sentence).copyable(&text).with_json(json!({ "invitation": text, "valid_seconds": seconds })))
}

/// Adds this machine to an installation.
pub(crate) fn join(arguments: &Join) -> Result<Output, CliError> {
    let module = libraries::find_module()?;
    let home = super::enter_home(&arguments.home)?;
    let invitation = arguments.invitation.read()?;
    let certificates = arguments.certificates.settings(arguments.store.as_deref().unwrap_or_default());
    if let Some(status) = daemon::status(&home)? {
        let message = format!(
            "a daemon (process {}) already serves {}, and a machine joins with a new home directory: choose one with --home",
            status.pid,
            home.path().display()
        );
        return Err(CliError::new(ErrorCode::DaemonRuns, message));
    }

    join_installation(&home, &super::serve::key_source(&home)?, &invitation, &certificates)
        .map_err(|error| CliError::new(ErrorCode::Store, error.to_string()))?;
    let _alone = secrets::lock(&home)?;
    daemon::start_and_run(&home, daemon::StartOptions::default(), |status| {
        let is_own = |name: &str| !is_service_cluster(name) && !is_managed_cluster(name);
        for cluster in status.clusters.iter().filter(|cluster| is_own(&cluster.name)) {
            for _ in 0..arguments.nodes {
                let request = ControlRequest::AddNode { cluster: cluster.name.clone() };
                call::<()>(&home, request).map_err(map_rejection(ErrorCode::Node))?;
            }
        }
        let status = daemon::running_status(&home)?;
        client_toml::update(&home)?;

        let text = paragraph(format!(
            "This machine has joined, and serves {}.",
            count(status.clusters.len(), "cluster")
        ))
        .fields([
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
        ]);
        Ok(text.with_json(json!({
            "home": home.path(),
            "module": module,
            "config": home.client_config(),
            "clusters": status.clusters.iter().map(status::cluster).collect::<Vec<_>>(),
        })))
    })
}

/// Moves a cluster's store, or accepts an older one.
pub(crate) fn store(command: &StoreCommand) -> Result<Output, CliError> {
    match command {
        StoreCommand::Move(arguments) => move_store(arguments),
        StoreCommand::Accept(arguments) => accept(arguments),
    }
}

fn accept(arguments: &AcceptStore) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    if arguments.files {
        call::<()>(&home, ControlRequest::AcceptStore(Part::Files))
            .map_err(map_rejection(ErrorCode::Store))?;
        let message = "The daemon has given up the lost files. If a CA was among them, clients need its new certificate";
        return Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })));
    }

    let accept_here = |part: Part, member: &str, name: &str| {
        let message = format!("the daemon has accepted the store of {part}");
        let text = paragraph(format!("The daemon has accepted the store of {part}."));
        call::<()>(&home, ControlRequest::AcceptStore(part)).map_err(map_rejection(ErrorCode::Store))?;
        Ok(text.with_json(json!({ member: name, "message": message })))
    };
    if let Some(api) = AwsApi::ALL.into_iter().find(|api| arguments.api.as_deref() == Some(api.name())) {
        return accept_here(Part::Api(api), "api", api.name());
    }
    let status = daemon::status(&home)?;
    // A snapshot sets back all clusters in etcd at once.
    if arguments.cluster.is_none() && status.is_none() && home.store_settings().exists() {
        // A machine has no `client.toml` yet if its daemon was refused when it joined.
        let first = node::select(&arguments.home, None).ok().map(|(_, cluster)| cluster);
        return accept_in_etcd(&home, first.as_deref(), &acknowledged_clusters(&home));
    }

    let (_, cluster) = node::select(&arguments.home, arguments.cluster.as_deref())?;
    let is_unserved = status.iter().flat_map(|status| &status.unserved).any(|other| other.name == cluster);
    if is_unserved || home.cluster(&cluster).exists() {
        return accept_here(Part::Cluster(cluster.clone()), "cluster", &cluster);
    }
    accept_in_etcd(&home, Some(&cluster), std::slice::from_ref(&cluster))
}

/// Makes the next start accept etcd's state of these clusters. `selected` is only for the output.
fn accept_in_etcd(home: &Home, selected: Option<&str>, clusters: &[String]) -> Result<Output, CliError> {
    accept_older(home, clusters)?;

    let named = match clusters {
        [] => "the installation".to_owned(),
        [cluster] => format!("cluster {cluster}"),
        _ => format!("clusters {}", clusters.join(", ")),
    };
    let message = format!("the next start accepts the state that etcd has of {named}");
    let text = paragraph(format!("The next start accepts the state that etcd has of {named}."))
        .paragraph("If etcd lacks a whole cluster, `strongroom status` then names the backup that has it.");
    Ok(text.with_json(json!({ "cluster": selected, "clusters": clusters, "message": message })))
}

fn move_store(arguments: &MoveStore) -> Result<Output, CliError> {
    let (home, cluster) = node::select(&arguments.home, arguments.cluster.as_deref())?;
    let to_etcd = !arguments.to.trim().eq_ignore_ascii_case(HOME);
    if to_etcd {
        let settings = arguments.certificates.settings(&arguments.to);
        call::<()>(&home, ControlRequest::UseEtcd(settings)).map_err(map_rejection(ErrorCode::Store))?;
    }
    let request = ControlRequest::MoveStore { cluster, to_etcd };
    let cluster: ClusterStatus = call(&home, request).map_err(map_rejection(ErrorCode::Store))?;
    let _alone = secrets::lock(&home)?;
    client_toml::update(&home)?;
    let place = if to_etcd { "etcd" } else { "the home directory" };
    Ok(paragraph(format!("The state of cluster {} is in {place} now.", cluster.name))
        .with_json(status::cluster(&cluster)))
}
