//! `strongroom backup restore`.

use std::net::SocketAddr;

use strongroom_daemon::plan_for_new_home;
use strongroom_daemon_backups::open_file;
use strongroom_daemon_control::{
    BackupCommand as Ask, BackupSource, ClusterSelection, ControlError, ControlRequest, KeyCopies, Part,
    PlanSummary, RestoreRequest, Restored, Selection, Status, call,
};
use strongroom_daemon_home::Home;
use strongroom_model::is_service_cluster;
use strongroom_text::CommandTarget;

use super::transfer::Given;
use super::{disagreements, failed, key_ring, restore_text};
use crate::args::Restore;
use crate::config::client_toml;
use crate::config::secrets::{self, Secrets};
use crate::daemon::{self, Service, StartOptions, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::system::libraries;
use crate::system::privileges::as_caller;

/// Restores an installation or a cluster.
pub(super) fn run(options: &Restore) -> Result<Output, CliError> {
    // What is missing must be reported before the restore, not after it.
    let module = libraries::find_module()?;
    let home = &crate::commands::enter_home(&options.home)?;
    let mut given = Given::open(&options.selection)?;

    if options.no_slot
        && let Some(name) = &options.name
        && client_toml::slot_of(home, name).is_some()
    {
        let message =
            format!("client.toml already has a slot for {name}: with --no-slot, choose another --name");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let is_running = daemon::status(home)?.is_some();
    if options.dry_run {
        return restore_text::planned(home, &plan(home, is_running, &mut given, options)?);
    }

    if !is_running {
        home.prepare().map_err(CliError::from)?;
    }
    let _alone = secrets::lock(home)?;
    let mut restored = request(home, is_running, &mut given, options)?;
    restore_files(home, &restored)?;
    let status = match options.name {
        Some(_) => daemon::running_status(home)?,
        None => restart(home, is_running, &mut restored)?,
    };
    check_served(&restored.plan, &status)?;
    restored.warnings.extend(disagreements(home));

    let Some(name) = &options.name else {
        client_toml::update(home)?;
        return restore_text::of_parts(home, &module, &restored, &status);
    };
    let cluster = status
        .clusters
        .iter()
        .find(|cluster| cluster.name == *name)
        .ok_or(ControlError::UnexpectedResponse)?;

    let mut slot = None;
    if options.no_slot {
        client_toml::set_hidden(home, name, true)?;
    } else if !is_service_cluster(name) {
        slot = Some(client_toml::slot_id(cluster, client_toml::assign_slot(home, name)?));
    }
    Ok(restore_text::of_cluster(home, &module, &restored, cluster, slot))
}

/// Returns the plan. It leaves a daemon as it has found it, and creates no home directory.
fn plan(home: &Home, is_running: bool, given: &mut Given, options: &Restore) -> Result<Restored, CliError> {
    let is_new = home.path().read_dir().map_or(true, |mut files| files.next().is_none());
    if !is_running && is_new {
        let not_running = || ControlError::NotRunning { home: home.path().to_owned() };
        let path = options.selection.file.as_ref().ok_or_else(not_running)?;
        let keys = key_ring(home, given.keys.as_ref())?;
        return as_caller(path, || {
            let request = to_request(options, BackupSource::File(path.clone()), None);
            plan_for_new_home(home, &open_file(path, &keys).map_err(failed)?, &request).map_err(failed)
        });
    }
    if !is_running && home.needs_upgrade()? {
        let message = format!(
            "a dry run needs the daemon, whose start would upgrade the home directory so that earlier versions can't \
             read it. To upgrade, run `{}`, then this command again",
            CommandTarget::of_home(home.path()).command("up")
        );
        return Err(CliError::new(ErrorCode::Version, message));
    }
    let _alone = secrets::lock(home)?;
    let planned = request(home, is_running, given, options);
    if !is_running && daemon::status(home)?.is_some() {
        daemon::stop_with_service(home)?;
    }

    let mut planned = planned?;
    if is_running
        && options.name.is_none()
        && let Restart::ByUser(advice) = Restart::of(home, true, &planned, &daemon::running_status(home)?)
    {
        planned.warnings.push(advice);
    }
    Ok(planned)
}

fn to_request(options: &Restore, source: BackupSource, keys: Option<KeyCopies>) -> RestoreRequest {
    let selection = match (options.name.clone(), options.only) {
        (Some(name), _) => Selection::Cluster(ClusterSelection {
            name,
            source: options.cluster.clone(),
            nodes: options.nodes,
            label: options.token_label.clone(),
        }),
        (None, Some(part)) => Selection::Only(part.into()),
        (None, None) => Selection::Everything,
    };

    let Restore { replace, all_settings, dry_run, .. } = *options;
    RestoreRequest { source, keys, selection, replace, all_settings, is_dry_run: dry_run }
}

fn request(
    home: &Home,
    is_running: bool,
    given: &mut Given,
    options: &Restore,
) -> Result<Restored, CliError> {
    let mut send = || {
        let (source, _staged) = given.source(home)?;
        let request = to_request(options, source, given.keys.clone());
        match (call(home, ControlRequest::Backup(Ask::Restore(request))), &options.name) {
            (Err(ControlError::Exists), Some(name)) => Err(taken(home, name)?),
            (result, _) => result.map_err(map_rejection(ErrorCode::Backup)),
        }
    };
    if is_running { send() } else { daemon::start_and_run(home, StartOptions::default(), |_| send()) }
}

/// Restores the files that commands write.
fn restore_files(home: &Home, restored: &Restored) -> Result<(), CliError> {
    if let Some(content) = &restored.client_config {
        client_toml::restore(home, content)?;
    }
    if let Some(content) = &restored.secrets {
        Secrets::restore(home, content)?;
    }
    Ok(())
}

/// How the daemon comes to use a restored configuration.
enum Restart {
    Needless,
    /// Somebody else manages the daemon or may be using it, and gets this advice.
    ByUser(String),
    /// The command restarts it, with the AWS APIs at this address.
    Now(Option<SocketAddr>),
}

impl Restart {
    fn of(home: &Home, was_running: bool, restored: &Restored, status: &Status) -> Self {
        let aws = status.aws.or(restored.aws);
        if !restored.needs_restart && aws == status.aws {
            return Self::Needless;
        }

        let is_used = restored.plan.kept.iter().any(|part| matches!(part, Part::Cluster(_)));
        if was_running && (is_used || !Service::is_installed_for(home)) {
            let option = aws.map(|address| format!(" with --aws {address}")).unwrap_or_default();
            return Self::ByUser(format!(
                "Restart the daemon{option}, so that it serves everything as before"
            ));
        }
        Self::Now(aws)
    }
}

fn restart(home: &Home, was_running: bool, restored: &mut Restored) -> Result<Status, CliError> {
    let status = daemon::running_status(home)?;
    let aws = match Restart::of(home, was_running, restored, &status) {
        Restart::Needless => return Ok(status),
        Restart::ByUser(advice) => {
            restored.warnings.push(advice);
            return Ok(status);
        }
        Restart::Now(aws) => aws,
    };

    daemon::stop_with_service(home)?;
    let start = |aws| daemon::start_and_run(home, StartOptions { aws, ..StartOptions::default() }, Ok);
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

/// Fails if a restored cluster isn't served, as when the restored configuration gives other root keys.
fn check_served(plan: &PlanSummary, status: &Status) -> Result<(), CliError> {
    let is_served = |name: &str| status.clusters.iter().any(|cluster| cluster.name == name);
    let Some(name) = plan.restored.iter().find_map(|part| match part {
        Part::Cluster(name) if !is_served(name) => Some(name),
        _ => None,
    }) else {
        return Ok(());
    };
    let unserved = status.unserved.iter().find(|cluster| cluster.name == *name);
    let problem =
        unserved.map_or_else(|| format!("cluster {name} is gone"), |cluster| cluster.problem.clone());
    let message =
        format!("the backup was restored, but with its configuration {problem}. See `strongroom status`");
    Err(CliError::new(ErrorCode::Config, message))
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
