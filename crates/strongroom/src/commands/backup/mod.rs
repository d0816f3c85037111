//! `strongroom backup ...`.

mod restore;
mod restore_text;
mod text;
mod transfer;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Map, Value, json};
use strongroom_daemon_backups::verify_file;
use strongroom_daemon_control::{
    BackupCommand as Ask, BackupInfo, ControlError, ControlRequest, KeyCopies, Trouble, VerifiedBackup, call,
};
use strongroom_daemon_home::{Home, KeyRing, ListedFile, RootKeys};
use strongroom_os::files::{self, IfExists, PRIVATE};

use self::text::{deleted, table};
use self::transfer::{Given, Staged};
use crate::args::{BackupCommand, BackupSelector};
use crate::config::secrets;
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text, paragraph};
use crate::system::privileges::as_caller;

/// The exit code after a backup that was made, but lacks a part.
const INCOMPLETE: u8 = 3;

/// Creates, lists, checks, changes and restores backups.
pub(crate) fn run(command: &BackupCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        BackupCommand::Create { home, cluster, to } => {
            create(&super::enter_home(home)?, cluster.clone(), to.as_deref(), printer)
        }
        BackupCommand::List { home, cluster } => list(&super::enter_home(home)?, cluster.clone()),
        BackupCommand::Verify { home, selection } => verify(&super::enter_home(home)?, selection),
        BackupCommand::Copy { backup, to } => {
            let home = super::enter_home(&backup.home)?;
            match to {
                Some(to) => export(&home, &backup.id, to),
                None => changed(&home, Ask::Copy { id: backup.id.clone(), to: None }, |copy| {
                    format!("Copied {} to {}.", backup.id, copy.id)
                }),
            }
        }
        BackupCommand::Delete(backup) => {
            changed(&super::enter_home(&backup.home)?, Ask::Delete { id: backup.id.clone() }, deleted)
        }
        BackupCommand::Undelete(backup) => {
            changed(&super::enter_home(&backup.home)?, Ask::Undelete { id: backup.id.clone() }, |_| {
                format!("Undeleted {}.", backup.id)
            })
        }
        BackupCommand::Keep { backup, no_longer } => {
            let effect = if *no_longer { "expires as other backups do" } else { "never expires" };
            let ask = Ask::Keep { id: backup.id.clone(), forever: !no_longer };
            changed(&super::enter_home(&backup.home)?, ask, |_| {
                format!("From now on, {} {effect}.", backup.id)
            })
        }
        BackupCommand::Restore(options) => restore::run(options),
    }
}

fn create(
    home: &Home,
    cluster: Option<String>,
    to: Option<&Path>,
    printer: Printer,
) -> Result<Output, CliError> {
    let made = one(home, cluster.map_or(Ask::CreateWhole, |cluster| Ask::Create { cluster }))?;
    let mut text = text::created(&made);
    let mut data = json(&made);

    if let Some(to) = to {
        export(home, &made.id, to)
            .map_err(|error| error.after_success(&format!("{} was created", made.id)))?;
        text = text.paragraph(format!("Copied it to {}.", to.display()));
        data["file"] = json!(absolute(to)?);
    }

    // No key depends on these files, and users may have deleted them on purpose.
    let harmless = ListedFile::OF_USERS.map(ListedFile::name);
    if made.parts.missing.iter().all(|part| harmless.contains(&part.as_str())) {
        return Ok(text.with_json(data));
    }
    printer.print(Ok(text.with_json(data)));
    Ok(Output::Exit(INCOMPLETE))
}

/// Backs up a cluster that has a new key, and says so. Otherwise the backup that `status` advises after
/// damage would bring back the former key.
pub(super) fn after_new_key(text: Text, home: &Home, cluster: &str) -> Text {
    match one(home, Ask::Create { cluster: cluster.to_owned() }) {
        Ok(made) => text.paragraph(format!("Earlier backups keep the former key, and {} has the new one.", made.id)),
        Err(error) => text.warning(format!(
            "Earlier backups keep the former key, and a new one has failed: {}. Then run `strongroom backup create`.",
            error.message()
        )),
    }
}

/// Returns where the parts of the installation disagree, as sentences without the last full stop.
pub(super) fn disagreements(home: &Home) -> Vec<String> {
    let sentences =
        |Trouble { text, cause, .. }| cause.map_or_else(|| text.clone(), |cause| format!("{text}: {cause}"));
    match call::<Vec<Trouble>>(home, ControlRequest::Backup(Ask::CheckConsistency)) {
        Ok(troubles) => troubles.into_iter().map(sentences).collect(),
        Err(error) => vec![format!("The parts of the installation weren't compared: {error}")],
    }
}

fn list(home: &Home, cluster: Option<String>) -> Result<Output, CliError> {
    let all: Vec<BackupInfo> = call(home, ControlRequest::Backup(Ask::List { cluster: cluster.clone() }))
        .map_err(map_rejection(ErrorCode::Backup))?;
    Ok(table(&all, cluster.as_deref())
        .with_json(json!({ "backups": all.iter().map(json).collect::<Vec<_>>() })))
}

fn verify(home: &Home, selection: &BackupSelector) -> Result<Output, CliError> {
    let mut given = Given::open(selection)?;
    let needs_no_home = selection.file.is_some() && given.keys.is_some();
    let verified = if needs_no_home || daemon::status(home)?.is_none() {
        verify_here(home, selection, given.keys.as_ref())?
    } else {
        let _alone = secrets::lock(home)?;
        let (source, _staged) = given.source(home)?;
        call(home, ControlRequest::Backup(Ask::Verify { source, keys: given.keys }))
            .map_err(map_rejection(ErrorCode::Backup))?
    };
    let cluster = |(name, users, objects): &(String, u64, u64)| json!({ "name": (!name.is_empty()).then_some(name), "users": users, "objects": objects });
    let api = |(name, inventory): &(String, Vec<(String, u64)>)| {
        (name.clone(), inventory.iter().map(|(kind, count)| (kind.replace(' ', "-"), *count)).collect())
    };
    Ok(text::verified(&verified).with_json(json!({
        "message": "The backup is intact",
        "id": verified.id,
        "cluster-serial": verified.serial,
        "created": verified.created,
        "users": verified.users,
        "objects": verified.objects,
        "installation": verified.is_installation,
        "clusters": verified.clusters.iter().map(cluster).collect::<Vec<_>>(),
        "apis": verified.apis.iter().map(api).collect::<Map<_, _>>(),
        "files": verified.files,
        "missing": verified.missing,
    })))
}

/// Verifies an image without a daemon.
fn verify_here(
    home: &Home,
    selection: &BackupSelector,
    given: Option<&KeyCopies>,
) -> Result<VerifiedBackup, CliError> {
    let keys = key_ring(home, given)?;
    let in_home = || Some(home.backups().join(selection.id.as_ref()?).with_extension("image"));
    // Only the daemon reaches a bucket and other machines.
    let path = selection.file.clone().or_else(|| in_home().filter(|path| path.exists()));
    let path = path.ok_or_else(|| ControlError::NotRunning { home: home.path().to_owned() })?;
    as_caller(&path, || verify_file(&path, &keys)).map_err(failed)
}

/// Returns the given root keys, or else those of a home directory.
fn key_ring(home: &Home, given: Option<&KeyCopies>) -> Result<KeyRing, CliError> {
    match given.map(|keys| RootKeys::from_copies(&keys.root, &keys.maker)) {
        Some(keys) => Ok(KeyRing::new(Arc::new(keys.map_err(failed)?), &[])),
        None => super::serve::key_ring(home)
            .map_err(|error| error.with_advice("Name the backup's root keys with --keys FOLDER")),
    }
}

fn failed(error: impl std::error::Error) -> CliError {
    CliError::new(ErrorCode::Backup, error.to_string())
}

fn changed(home: &Home, ask: Ask, sentence: impl Fn(&BackupInfo) -> String) -> Result<Output, CliError> {
    let info = one(home, ask)?;
    Ok(paragraph(sentence(&info)).with_json(json(&info)))
}

fn one(home: &Home, ask: Ask) -> Result<BackupInfo, CliError> {
    call(home, ControlRequest::Backup(ask)).map_err(map_rejection(ErrorCode::Backup))
}

/// Writes the image of a backup to a new file.
fn export(home: &Home, id: &str, to: &Path) -> Result<Output, CliError> {
    let created = as_caller(to, || files::create(to, PRIVATE, IfExists::Fail));
    let mut target = created.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => CliError::new(
            ErrorCode::FileExists,
            format!("{} exists: choose another name, or delete it", to.display()),
        ),
        _ => unusable(to, "written", &error),
    })?;
    let mut write = || {
        let _alone = lock(home)?;
        let staged = Staged::new(home)?;
        let copy = one(home, Ask::Copy { id: id.to_owned(), to: Some(staged.0.clone()) })?;
        let written = File::open(&staged.0)
            .and_then(|mut image| io::copy(&mut image, &mut target))
            .and_then(|_| target.sync_all());
        written.map(|()| copy).map_err(|error| unusable(to, "written", &error))
    };
    let copy = write().inspect_err(|_| drop(as_caller(to, || fs::remove_file(to))))?;
    Ok(paragraph(format!("Copied {id} to {}.", to.display()))
        .with_json(json!({ "id": copy.id, "file": absolute(to)? })))
}

/// Locks a home directory, in which a daemon must run.
fn lock(home: &Home) -> Result<File, CliError> {
    match daemon::status(home)? {
        Some(_) => secrets::lock(home),
        None => {
            Err(map_rejection(ErrorCode::Backup)(ControlError::NotRunning { home: home.path().to_owned() }))
        }
    }
}

fn unusable(path: &Path, what: &str, error: &dyn std::fmt::Display) -> CliError {
    CliError::new(ErrorCode::File, format!("{} can't be {what}: {error}", path.display()))
}

/// Makes a path absolute, because the output may be read elsewhere.
fn absolute(path: &Path) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|error| unusable(path, "resolved", &error))
}

fn json(info: &BackupInfo) -> Value {
    json!({
        "id": info.id,
        "state": info.state,
        "cluster": info.cluster,
        "cluster-serial": info.serial,
        "created": info.created,
        "reason": info.reason,
        "never-expires": info.never_expires,
        "delete-at": info.delete_at,
        "source": info.source,
        "bytes": info.bytes,
        "users": info.users,
        "objects": info.objects,
        "installation": info.parts.is_installation,
        "clusters": info.clusters().collect::<Vec<_>>(),
        "apis": info.parts.apis,
        "missing": info.parts.missing,
        "referenced-files": info.parts.referenced_files,
    })
}
