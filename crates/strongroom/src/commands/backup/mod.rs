//! `strongroom backup`, which creates, lists, verifies, copies, deletes and restores backups.
//!
//! A backup covers either one cluster or the whole *installation*, which is everything in a data directory.
//! An installation consists of *parts* that can be restored independently: each cluster, the records of each
//! AWS API, and the configuration files. The file that holds a backup is its *archive*.
//!
//! The daemon does most of the work. `transfer.rs` moves archives between the user's files and the daemon.

mod restore;
mod restore_text;
mod text;
mod transfer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::json;
use strongroom_daemon_backups::verify_file;
use strongroom_daemon_control::{
    BackupCommand as BackupRequest, BackupInfo, ControlError, ControlRequest, KeyCopies, Problem,
    VerifiedBackup, call,
};
use strongroom_daemon_home::{Home, KeyRing, ListedFile, RootKeys};

use self::transfer::BackupInput;
use super::enter_home;
use crate::args::{BackupCommand, BackupSelector};
use crate::config::secrets;
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text, paragraph};
use crate::system::privileges::as_caller;

/// The exit code of `backup create` if the backup was created, but is missing a part of the installation.
const INCOMPLETE_EXIT_CODE: u8 = 3;

/// Runs a subcommand of `backup`.
pub(crate) fn run(command: &BackupCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        BackupCommand::Create { home, cluster, to } => {
            create(&enter_home(home)?, cluster.clone(), to.as_deref(), printer)
        }
        BackupCommand::List { home, cluster } => list(&enter_home(home)?, cluster.as_deref()),
        BackupCommand::Verify { home, selection } => verify(&enter_home(home)?, selection),
        BackupCommand::Copy { backup, to: Some(to) } => export(&enter_home(&backup.home)?, &backup.id, to),
        BackupCommand::Copy { backup, to: None } => copy(&enter_home(&backup.home)?, &backup.id),
        BackupCommand::Delete(backup) => delete(&enter_home(&backup.home)?, &backup.id),
        BackupCommand::Undelete(backup) => undelete(&enter_home(&backup.home)?, &backup.id),
        BackupCommand::Keep { backup, no_longer } => {
            set_kept_forever(&enter_home(&backup.home)?, &backup.id, !no_longer)
        }
        BackupCommand::Restore(options) => restore::run(options),
    }
}

/// Backs up a cluster whose key has just been replaced, and appends the outcome to `text`.
///
/// If the cluster is later corrupted, `status` recommends restoring a backup. Without a new backup, that
/// restore would bring back the previous key.
pub(super) fn back_up_new_key(text: Text, home: &Home, cluster: &str) -> Text {
    match send(home, BackupRequest::Create { cluster: cluster.to_owned() }) {
        Ok(backup) => text.paragraph(format!(
            "Earlier backups still contain the old key, and {} contains the new one.",
            backup.id
        )),
        Err(error) => text.warning(format!(
            "Earlier backups still contain the old key, and creating a new backup failed: {}. Fix that, \
             then run `strongroom backup create`.",
            error.message()
        )),
    }
}

/// Has the daemon check that the parts of the installation are consistent with each other, and returns a
/// warning for each inconsistency. The warnings have no final period.
pub(super) fn consistency_warnings(home: &Home) -> Vec<String> {
    let problems: Vec<Problem> = match call(home, ControlRequest::Backup(BackupRequest::CheckConsistency)) {
        Ok(problems) => problems,
        Err(error) => {
            return vec![format!(
                "The installation's components couldn't be checked for consistency: {error}"
            )];
        }
    };

    let warnings = problems.into_iter().map(|Problem { text, cause, .. }| match cause {
        Some(cause) => format!("{text}: {cause}"),
        None => text,
    });
    warnings.collect()
}

/// Backs up one cluster, or the whole installation if `cluster` is `None`. The archive is also copied to the
/// file `to`, if one is given.
fn create(
    home: &Home,
    cluster: Option<String>,
    to: Option<&Path>,
    printer: Printer,
) -> Result<Output, CliError> {
    let request = cluster.map_or(BackupRequest::CreateWhole, |cluster| BackupRequest::Create { cluster });
    let backup = send(home, request)?;
    let mut text = text::describe_created(&backup);
    let mut data = text::backup_json(&backup);

    if let Some(to) = to {
        export(home, &backup.id, to)
            .map_err(|error| error.after_success(&format!("{} was created", backup.id)))?;
        text = text.paragraph(format!("Copied it to {}.", to.display()));
        data["file"] = json!(absolute(to)?.to_string_lossy());
    }

    let output = text.with_json(data);
    if is_missing_essential_part(&backup) {
        // `Output::Exit` carries no output, so the description is printed here.
        printer.print(Ok(output));
        return Ok(Output::Exit(INCOMPLETE_EXIT_CODE));
    }
    Ok(output)
}

/// Returns whether a backup is missing an essential part. Configuration files and saved passwords aren't
/// essential, because no key depends on them, and the user may have deleted them on purpose.
fn is_missing_essential_part(backup: &BackupInfo) -> bool {
    let optional_files = ListedFile::USER_MANAGED.map(ListedFile::name);
    backup.parts.missing.iter().any(|part| !optional_files.contains(&part.as_str()))
}

fn list(home: &Home, cluster: Option<&str>) -> Result<Output, CliError> {
    let request = ControlRequest::Backup(BackupRequest::List { cluster: cluster.map(str::to_owned) });
    let backups: Vec<BackupInfo> = call(home, request).map_err(map_rejection(ErrorCode::Backup))?;

    let data: Vec<_> = backups.iter().map(text::backup_json).collect();
    Ok(text::table(&backups, cluster).with_json(json!({ "backups": data })))
}

fn verify(home: &Home, selection: &BackupSelector) -> Result<Output, CliError> {
    let mut input = BackupInput::open(selection)?;

    // With both an archive file and its root keys, nothing is needed from the data directory or the daemon.
    let is_self_contained = selection.file.is_some() && input.keys.is_some();
    let backup = if is_self_contained || daemon::status(home)?.is_none() {
        verify_without_daemon(home, selection, input.keys.as_ref())?
    } else {
        let _lock = secrets::lock(home)?;
        // Dropping `_staged_archive` deletes the file, so it must outlive the call.
        let (source, _staged_archive) = input.stage(home)?;
        let request = ControlRequest::Backup(BackupRequest::Verify { source, keys: input.keys });
        call(home, request).map_err(map_rejection(ErrorCode::Backup))?
    };

    Ok(text::describe_verified(&backup).with_json(text::verified_json(&backup)))
}

fn verify_without_daemon(
    home: &Home,
    selection: &BackupSelector,
    keys: Option<&KeyCopies>,
) -> Result<VerifiedBackup, CliError> {
    let keys = key_ring(home, keys)?;

    // Without a local archive, the backup may still be in an S3 bucket or on another machine. Only the daemon
    // can fetch it from there, so the error reports that the daemon isn't running.
    let path = local_archive(home, selection).ok_or_else(|| not_running(home))?;
    as_caller(&path, || verify_file(&path, &keys)).map_err(backup_error)
}

/// Returns the path of the selected archive: the value of `--file`, or the file of `--id` in the data
/// directory. Returns `None` if the data directory has no archive with that ID.
fn local_archive(home: &Home, selection: &BackupSelector) -> Option<PathBuf> {
    if let Some(file) = &selection.file {
        return Some(file.clone());
    }

    let path = home.backup_archive(selection.id.as_ref()?);
    path.exists().then_some(path)
}

/// Copies the archive of a backup to a new file.
fn export(home: &Home, id: &str, to: &Path) -> Result<Output, CliError> {
    let backup = transfer::export_archive(home, id, to)?;
    let text = paragraph(format!("Copied {id} to {}.", to.display()));
    Ok(text.with_json(json!({ "id": backup.id, "file": absolute(to)?.to_string_lossy() })))
}

/// Has the daemon duplicate a backup under a new ID.
fn copy(home: &Home, id: &str) -> Result<Output, CliError> {
    let copy = send(home, BackupRequest::Copy { id: id.to_owned(), to: None })?;
    Ok(paragraph(format!("Copied {id} to {}.", copy.id)).with_json(text::backup_json(&copy)))
}

/// Schedules a backup for deletion. Until the scheduled time, [`undelete`] can cancel the deletion.
fn delete(home: &Home, id: &str) -> Result<Output, CliError> {
    let backup = send(home, BackupRequest::Delete { id: id.to_owned() })?;
    Ok(text::describe_deleted(&backup).with_json(text::backup_json(&backup)))
}

fn undelete(home: &Home, id: &str) -> Result<Output, CliError> {
    let backup = send(home, BackupRequest::Undelete { id: id.to_owned() })?;
    Ok(paragraph(format!("Undeleted {id}.")).with_json(text::backup_json(&backup)))
}

/// Exempts a backup from the retention policy, or removes the exemption if `forever` is false.
fn set_kept_forever(home: &Home, id: &str, forever: bool) -> Result<Output, CliError> {
    let backup = send(home, BackupRequest::Keep { id: id.to_owned(), forever })?;
    let effect = if forever { "never expires" } else { "expires like any other backup" };
    Ok(paragraph(format!("From now on, {id} {effect}.")).with_json(text::backup_json(&backup)))
}

/// Sends the daemon a request whose response describes one backup.
fn send(home: &Home, request: BackupRequest) -> Result<BackupInfo, CliError> {
    call(home, ControlRequest::Backup(request)).map_err(map_rejection(ErrorCode::Backup))
}

/// Returns the root keys that decrypt an archive: the keys from `--keys`, or else the data directory's.
fn key_ring(home: &Home, keys: Option<&KeyCopies>) -> Result<KeyRing, CliError> {
    let Some(keys) = keys else {
        return super::serve::key_ring(home)
            .map_err(|error| error.with_advice("Pass the backup's root keys with --keys DIR"));
    };

    let root_keys = RootKeys::from_copies(&keys.root, &keys.maker).map_err(backup_error)?;
    Ok(KeyRing::new(Arc::new(root_keys), &[]))
}

/// Returns an absolute path for JSON output, whose reader may have a different working directory.
fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|error| file_error(path, "resolved", &error))
}

fn backup_error(error: impl std::error::Error) -> CliError {
    CliError::new(ErrorCode::Backup, error.to_string())
}

/// Returns the error for a failed file operation. `action` is a past participle, such as "read".
fn file_error(path: &Path, action: &str, error: &io::Error) -> CliError {
    CliError::new(ErrorCode::File, format!("{} can't be {action}: {error}", path.display()))
}

fn not_running(home: &Home) -> CliError {
    ControlError::NotRunning { home: home.path().to_owned() }.into()
}
