//! `strongroom backup restore`, which restores a single cluster with `--name`, and otherwise the
//! installation (everything in a data directory) or some of its [`Part`]s.
//!
//! The daemon plans and performs the restore. The command starts the daemon if necessary, writes
//! `client.toml` and `secrets.json`, and restarts the daemon if its configuration has changed.

use std::net::SocketAddr;
use std::path::Path;

use strongroom_daemon::plan_for_new_home;
use strongroom_daemon_backups::open_file;
use strongroom_daemon_control::{
    BackupSource, ClusterSelection, ClusterStatus, ControlError, ControlRequest, KeyCopies, Part,
    PlanSummary, RestoreRequest, Restored, Selection, Status, call,
};
use strongroom_daemon_home::Home;
use strongroom_model::is_service_cluster;
use strongroom_text::CommandTarget;

use super::transfer::BackupInput;
use super::{BackupRequest, backup_error, consistency_warnings, key_ring, not_running, restore_text};
use crate::args::Restore;
use crate::commands::enter_home;
use crate::config::client_toml;
use crate::config::secrets::{self, Secrets};
use crate::daemon::{self, Service, StartOptions, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::system::libraries;
use crate::system::privileges::as_caller;

/// Restores an installation, some of its parts, or a single cluster.
pub(super) fn run(options: &Restore) -> Result<Output, CliError> {
    // The module's path is needed only for the output, but a missing module must fail before any change.
    let module = libraries::find_module()?;
    let home = enter_home(&options.home)?;
    let input = BackupInput::open(&options.selection)?;

    if options.no_slot
        && let Some(name) = &options.name
        && client_toml::slot_of(&home, name).is_some()
    {
        let message =
            format!("client.toml already has a slot for {name}: with --no-slot, choose another --name");
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let was_running = daemon::status(&home)?.is_some();
    let mut restorer = Restorer { home: &home, options, input, was_running };
    if options.dry_run {
        return restore_text::describe_dry_run(&home, &restorer.dry_run()?);
    }
    restorer.restore(&module)
}

/// The inputs of one `backup restore` command.
struct Restorer<'a> {
    home: &'a Home,
    options: &'a Restore,
    input: BackupInput,
    /// Whether the daemon was already running when the command started.
    was_running: bool,
}

/// What has to happen so that the daemon uses a restored configuration.
enum Restart {
    /// The running daemon already matches the restored configuration.
    Unnecessary,
    /// The user has to restart the daemon, and is shown `advice`. The command doesn't restart a daemon that
    /// isn't the packaged service, or whose clusters applications may be using.
    Manual { advice: String },
    /// The command restarts the daemon, with the AWS APIs at `aws_address`.
    Automatic { aws_address: Option<SocketAddr> },
}

impl Restorer<'_> {
    /// Performs the restore, and describes the result. `module` is the path of the PKCS#11 module.
    fn restore(&mut self, module: &Path) -> Result<Output, CliError> {
        let home = self.home;
        if !self.was_running {
            home.prepare()?;
        }

        let _lock = secrets::lock(home)?;
        let mut restored = self.start_daemon_and_send()?;
        restore_client_files(home, &restored)?;

        // With `--name`, only a single cluster is restored. The daemon's configuration then stays the same,
        // so the daemon needs no restart.
        let status = match self.options.name {
            Some(_) => daemon::running_status(home)?,
            None => self.restart_if_needed(&mut restored)?,
        };
        check_clusters_available(&restored.plan, &status)?;
        restored.warnings.extend(consistency_warnings(home));

        let Some(name) = &self.options.name else {
            client_toml::update(home)?;
            return restore_text::describe_installation(home, module, &restored, &status);
        };

        let cluster = status.clusters.iter().find(|cluster| cluster.name == *name);
        let cluster = cluster.ok_or(ControlError::UnexpectedResponse)?;
        let slot = self.configure_slot(cluster)?;
        Ok(restore_text::describe_cluster(home, module, &restored, cluster, slot))
    }

    /// Returns what the restore would do. A dry run never creates a data directory, and stops the daemon
    /// again if it had to start it.
    fn dry_run(&mut self) -> Result<Restored, CliError> {
        let home = self.home;
        if !self.was_running {
            if is_missing_or_empty(home.path()) {
                return self.dry_run_without_daemon();
            }
            check_no_upgrade_needed(home)?;
        }

        let _lock = secrets::lock(home)?;
        let result = self.start_daemon_and_send();
        if !self.was_running && daemon::status(home)?.is_some() {
            daemon::stop_with_service(home)?;
        }

        let mut planned = result?;
        if self.was_running
            && self.options.name.is_none()
            && let Restart::Manual { advice } =
                self.required_restart(&planned, &daemon::running_status(home)?)
        {
            planned.warnings.push(advice);
        }
        Ok(planned)
    }

    /// Plans a restore into a new data directory in this process, because starting a daemon would create the
    /// directory.
    fn dry_run_without_daemon(&self) -> Result<Restored, CliError> {
        let Self { home, options, .. } = *self;
        let path = options.selection.file.as_ref().ok_or_else(|| not_running(home))?;
        let keys = key_ring(home, self.input.keys.as_ref())?;

        as_caller(path, || {
            let request = build_request(options, BackupSource::File(path.clone()), None);
            let archive = open_file(path, &keys).map_err(backup_error)?;
            plan_for_new_home(home, &archive, &request).map_err(backup_error)
        })
    }

    /// Sends the restore request, after starting the daemon if it isn't running.
    fn start_daemon_and_send(&mut self) -> Result<Restored, CliError> {
        if self.was_running {
            return self.send();
        }
        daemon::start_and_run(self.home, StartOptions::default(), |_| self.send())
    }

    fn send(&mut self) -> Result<Restored, CliError> {
        let (source, _staged_archive) = self.input.stage(self.home)?;
        let request = build_request(self.options, source, self.input.keys.clone());
        let response = call(self.home, ControlRequest::Backup(BackupRequest::Restore(request)));

        if let Err(ControlError::Exists) = response
            && let Some(name) = &self.options.name
        {
            return Err(cluster_exists_error(name, daemon::status(self.home)?.as_ref()));
        }
        response.map_err(map_rejection(ErrorCode::Backup))
    }

    /// Applies the restored configuration by restarting the daemon, or adds a warning that the user has to do
    /// so. Returns the daemon's resulting status.
    fn restart_if_needed(&self, restored: &mut Restored) -> Result<Status, CliError> {
        let status = daemon::running_status(self.home)?;

        match self.required_restart(restored, &status) {
            Restart::Unnecessary => Ok(status),
            Restart::Manual { advice } => {
                restored.warnings.push(advice);
                Ok(status)
            }
            Restart::Automatic { aws_address } => {
                restart_daemon(self.home, aws_address, &mut restored.warnings)
            }
        }
    }

    fn required_restart(&self, restored: &Restored, status: &Status) -> Restart {
        // If the daemon already serves the AWS APIs, it keeps its address instead of adopting the backup's.
        let aws_address = status.aws.or(restored.aws);
        if !restored.needs_restart && aws_address == status.aws {
            return Restart::Unnecessary;
        }

        // Applications may be connected to the working clusters that the restore has kept. A restart would
        // disconnect them, so it's left to the user.
        let may_be_in_use = restored.plan.kept.iter().any(|part| matches!(part, Part::Cluster(_)));
        if self.was_running && (may_be_in_use || !Service::is_installed_for(self.home)) {
            let option = aws_address.map(|address| format!(" with --aws {address}")).unwrap_or_default();
            let advice = format!("Restart the daemon{option}, so that it serves everything as before");
            return Restart::Manual { advice };
        }
        Restart::Automatic { aws_address }
    }

    /// Gives a restored cluster a slot in `client.toml`, and returns the slot's ID. A cluster gets no slot
    /// with `--no-slot`, or if it holds the keys of KMS or Private CA.
    fn configure_slot(&self, cluster: &ClusterStatus) -> Result<Option<u64>, CliError> {
        if self.options.no_slot {
            let is_hidden = true;
            client_toml::set_hidden(self.home, &cluster.name, is_hidden)?;
            return Ok(None);
        }
        if is_service_cluster(&cluster.name) {
            return Ok(None);
        }

        let position = client_toml::assign_slot(self.home, &cluster.name)?;
        Ok(Some(client_toml::slot_id(cluster, position)))
    }
}

fn build_request(options: &Restore, source: BackupSource, keys: Option<KeyCopies>) -> RestoreRequest {
    let selection = match &options.name {
        Some(name) => Selection::Cluster(ClusterSelection {
            name: name.clone(),
            source: options.cluster.clone(),
            nodes: options.nodes,
            label: options.token_label.clone(),
        }),
        None => options.only.map_or(Selection::Everything, |part| Selection::Only(part.into())),
    };

    let Restore { replace, all_settings, dry_run, .. } = *options;
    RestoreRequest { source, keys, selection, replace, all_settings, is_dry_run: dry_run }
}

/// Returns whether a directory has no entries. A directory that can't be read counts as missing.
fn is_missing_or_empty(directory: &Path) -> bool {
    directory.read_dir().map_or(true, |mut entries| entries.next().is_none())
}

/// Fails if starting the daemon would upgrade the data directory's format, which a dry run must not cause.
fn check_no_upgrade_needed(home: &Home) -> Result<(), CliError> {
    if !home.needs_upgrade()? {
        return Ok(());
    }

    let message = format!(
        "a dry run needs the daemon, and starting it would upgrade the data directory so that earlier \
         versions can't read it. To upgrade, run `{}`, then this command again",
        CommandTarget::of_home(home.path()).command("up")
    );
    Err(CliError::new(ErrorCode::Version, message))
}

/// Restores `client.toml` and `secrets.json`, which are written by commands rather than by the daemon.
fn restore_client_files(home: &Home, restored: &Restored) -> Result<(), CliError> {
    if let Some(content) = &restored.client_config {
        client_toml::restore(home, content)?;
    }
    if let Some(content) = &restored.secrets {
        Secrets::restore(home, content)?;
    }
    Ok(())
}

/// Restarts the daemon with the AWS APIs at `aws_address`.
///
/// The address may exist only on the machine on which the backup was created. So if the start fails, the
/// function adds a warning and tries again without the address.
fn restart_daemon(
    home: &Home,
    aws_address: Option<SocketAddr>,
    warnings: &mut Vec<String>,
) -> Result<Status, CliError> {
    daemon::stop_with_service(home)?;

    let options = StartOptions { aws: aws_address.map(Some), ..StartOptions::default() };
    let error = match daemon::start_and_run(home, options, Ok) {
        Ok(status) => return Ok(status),
        Err(error) => error,
    };

    warnings.push(format!("The AWS APIs aren't served at their previous address: {}", error.message()));
    daemon::start_and_run(home, StartOptions::default(), Ok).map_err(|error| {
        let message = format!(
            "everything was restored, but the daemon doesn't start with the backup's configuration: {}. Fix \
             {}, and run `strongroom up`",
            error.message(),
            home.config().display()
        );
        CliError::new(ErrorCode::Config, message)
    })
}

/// Fails if the daemon doesn't serve a restored cluster. This happens, for example, if the restored
/// configuration selects different root keys.
fn check_clusters_available(plan: &PlanSummary, status: &Status) -> Result<(), CliError> {
    for part in &plan.restored {
        let Part::Cluster(name) = part else { continue };
        if status.clusters.iter().any(|cluster| cluster.name == *name) {
            continue;
        }

        let problem = match status.unserved.iter().find(|cluster| cluster.name == *name) {
            Some(unavailable) => unavailable.problem.clone(),
            None => format!("cluster {name} is gone"),
        };
        let message =
            format!("the backup was restored, but with its configuration {problem}. See `strongroom status`");
        return Err(CliError::new(ErrorCode::Config, message));
    }
    Ok(())
}

/// Returns the error for a `--name` that a working cluster already has.
fn cluster_exists_error(name: &str, status: Option<&Status>) -> CliError {
    let existing = status.and_then(|status| status.clusters.iter().find(|cluster| cluster.name == name));

    let message = if existing.is_some_and(|cluster| cluster.objects == 0) {
        format!(
            "cluster {name} already exists. It has no objects, so you can add --replace to overwrite it \
             with the backup, or choose another --name"
        )
    } else {
        format!(
            "cluster {name} already exists, and a restore never overwrites a cluster: choose another --name"
        )
    };
    CliError::new(ErrorCode::ClusterExists, message)
}
