//! `strongroom backup restore`.

use std::path::Path;

use serde_json::json;
use strongroom_daemon_control::{
    BackupCommand as Ask, ControlError, ControlRequest, FromResponse, Part, Restored, RestoredParts, Status,
    call,
};
use strongroom_daemon_home::Home;
use strongroom_explore::report::count;
use strongroom_model::is_service_cluster;

use super::transfer::Given;
use crate::args::Restore;
use crate::commands::{machines, node, status};
use crate::daemon::{self, Service, StartOptions, refused};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, say, time};
use crate::secrets::{self, Secrets};
use crate::{client_config, module_path};

/// Restores an installation or a cluster.
pub(super) fn run(options: &Restore) -> Result<Output, CliError> {
    // What is missing must be reported before the restore, not after it.
    let module = module_path::find()?;
    let home = &crate::commands::home(&options.home)?;
    let mut given = Given::open(&options.selection)?;
    let is_running = daemon::status(home)?.is_some();
    if !is_running {
        home.prepare().map_err(CliError::from)?;
    }
    let _alone = secrets::lock(home)?;
    if options.name.is_some() {
        return of_cluster(home, &module, &request(home, is_running, &mut given, options)?);
    }
    let mut restored = request(home, is_running, &mut given, options)?;
    restore_files(home, &mut restored)?;
    let status = restart(home, is_running, &mut restored)?;
    machines::enter(home, &status)?;
    of_parts(home, &module, &restored, &status)
}

fn request<T: FromResponse>(
    home: &Home,
    is_running: bool,
    given: &mut Given,
    options: &Restore,
) -> Result<T, CliError> {
    let mut send = || {
        let (source, _staged) = given.source(home)?;
        let keys = given.keys.clone();
        let replace = options.replace;
        let only = options.only.map(Part::from);
        let request = match options.name.clone() {
            Some(name) => Ask::Restore { source, name, nodes: options.nodes, keys, replace },
            None if options.all_settings => Ask::RestoreWithAllSettings { source, keys, only, replace },
            None => Ask::RestoreParts { source, keys, only, replace },
        };
        match (call(home, ControlRequest::Backup(request)), &options.name) {
            (Err(ControlError::Exists), Some(name)) => Err(taken(home, name)?),
            (result, _) => result.map_err(refused(ErrorCode::Backup)),
        }
    };
    if is_running { send() } else { daemon::start_for(home, StartOptions::default(), |_| send()) }
}

/// Restores the files that commands write.
fn restore_files(home: &Home, restored: &mut RestoredParts) -> Result<(), CliError> {
    let is_restored = |name: &str| restored.restored.contains(&Part::Cluster(name.to_owned()));
    let config =
        restored.client_config.as_ref().map(|backup| client_config::restore(home, backup, is_restored));
    let secrets = restored.secrets.as_ref().map(|backup| Secrets::restore(home, backup, is_restored));
    for (has_changed, path) in [(config, home.client_config()), (secrets, home.secrets())] {
        restored.files.extend(has_changed.transpose()?.unwrap_or(false).then_some(path));
    }
    Ok(())
}

/// Restarts the daemon with the restored configuration, unless somebody else manages it or may be using it.
fn restart(home: &Home, was_running: bool, restored: &mut RestoredParts) -> Result<Status, CliError> {
    let status = daemon::running_status(home)?;
    let aws = status.aws.or(restored.aws);
    if !restored.needs_restart && aws == status.aws {
        return Ok(status);
    }
    let is_used = restored.kept.iter().any(|part| matches!(part, Part::Cluster(_)));
    if was_running && (is_used || !Service::is_installed_for(home)) {
        let option = aws.map(|address| format!(" with --aws {address}")).unwrap_or_default();
        restored.warnings.push(format!("Restart the daemon{option}, so that it serves everything as before"));
        return Ok(status);
    }
    daemon::end_with_service(home)?;
    let start = |aws| daemon::start_for(home, StartOptions { aws, ..StartOptions::default() }, Ok);
    // The address may belong to the former machine.
    let started = start(aws.map(Some)).or_else(|error| {
        restored
            .warnings
            .push(format!("The AWS APIs aren't served at their former address: {}", error.message()));
        start(None)
    });
    started.map_err(|error| {
        let message = format!(
            "everything was restored, but the daemon doesn't start with the backup's configuration: {}. Correct {}, and run \
             `strongroom up`",
            error.message(),
            home.config().display()
        );
        CliError::new(ErrorCode::Config, message)
    })
}

fn of_parts(home: &Home, module: &Path, done: &RestoredParts, status: &Status) -> Result<Output, CliError> {
    let names = |parts: &[Part]| parts.iter().map(Part::to_string).collect::<Vec<_>>();
    let restored = names(&done.restored);
    let kept = names(&done.kept);
    if restored.is_empty() && done.files.is_empty() {
        let message = "nothing was restored, because every part of the backup works here, and a restore never overwrites \
                       data: restore a copy of a cluster with --name, or everything into a new directory with --home";
        let warnings: String = done.warnings.iter().map(|warning| format!(". {warning}")).collect();
        return Err(CliError::new(ErrorCode::ClusterExists, format!("{message}{warnings}")));
    }
    let message = format!(
        "Restored the state of {} UTC. In the restored parts, later changes are undone, also revocations and deletions",
        time(done.created)
    );
    let files =
        done.files.iter().map(|path| path.strip_prefix(home.path()).unwrap_or(path).display().to_string());
    let endpoint = status::aws_endpoint(status);
    let text = say(format!("{message}."))
        .wrapped_fields([
            ("restored", restored.join(", ")),
            ("files", files.collect::<Vec<_>>().join(", ")),
            ("unchanged", kept.join(", ")),
        ])
        .gap()
        .fields([
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            ("AWS APIs", endpoint.as_str().unwrap_or_default().to_owned()),
            ("set_aside", done.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default()),
        ]);
    Ok(with_warnings(text, &done.warnings).with(json!({
        "message": message,
        "created": done.created,
        "restored": restored,
        "unchanged": kept,
        "files": done.files,
        "module": module,
        "config": home.client_config(),
        "aws_endpoint": endpoint,
        "set_aside": done.set_aside,
        "warnings": done.warnings,
    })))
}

fn with_warnings(text: Text, warnings: &[String]) -> Text {
    warnings.iter().fold(text, |text, warning| text.warn(format!("{warning}.")))
}

fn of_cluster(home: &Home, module: &Path, restored: &Restored) -> Result<Output, CliError> {
    let cluster = &restored.cluster;
    let enter = || client_config::update(home, std::slice::from_ref(cluster), &cluster.name);
    let slot = (!is_service_cluster(&cluster.name)).then(enter).transpose()?;
    let slot = slot.map(|index| client_config::slot_id(cluster, index));
    let message = message(home, restored);
    let nodes = count(cluster.nodes.len(), "node");
    let objects = count(cluster.objects as usize, "object");
    let text = say(format!("Restored cluster {} with {nodes} and {objects}. {message}.", cluster.name))
        .fields([
            ("token label", cluster.label.clone()),
            ("slot", slot.map(|slot| slot.to_string()).unwrap_or_default()),
            ("state of", format!("{} UTC", time(restored.created))),
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            (
                "set_aside",
                restored.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default(),
            ),
        ]);
    Ok(with_warnings(text, &restored.warnings).with(json!({
        "message": message,
        "created": restored.created,
        "warnings": restored.warnings,
        "cluster": cluster.name,
        "label": cluster.label,
        "slot": slot,
        "module": module,
        "config": home.client_config(),
        "objects": cluster.objects,
        "nodes": cluster.nodes.iter().map(node::json).collect::<Vec<_>>(),
        "set_aside": restored.set_aside,
    })))
}

/// Returns the failure for the name of a cluster that works.
fn taken(home: &Home, name: &str) -> Result<CliError, CliError> {
    let status = daemon::status(home)?;
    let found = status.iter().flat_map(|status| &status.clusters).find(|cluster| cluster.name == name);
    let message = match found {
        Some(cluster) if cluster.objects == 0 => format!(
            "cluster {name} already exists. It has no objects, so you can add --replace to put the backup in its place, or \
             choose another --name"
        ),
        _ => format!(
            "cluster {name} already exists, and a restore never overwrites a cluster: choose another --name"
        ),
    };
    Ok(CliError::new(ErrorCode::ClusterExists, message))
}

/// Tells what a user needs to know after a restore.
fn message(home: &Home, restored: &Restored) -> String {
    let mut message = "The cluster has the users and passwords of the backup".to_owned();
    if restored.has_other_keys {
        message += &format!(
            ". This home directory has other root keys than the backup: store copies of {} and {} in a directory of their own, because \
             new backups need them",
            home.root_key().display(),
            home.maker_key().display()
        );
    }
    message
}
