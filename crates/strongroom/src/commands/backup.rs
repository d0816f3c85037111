//! `strongroom backup ...`.

mod text;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use strongroom_daemon_control::{
    BackupCommand as Ask, BackupInfo, BackupSource, ControlError, ControlRequest, KeyCopies, Restored,
    VerifiedBackup, call,
};
use strongroom_daemon_home::Home;
use strongroom_explore::report::count;

use self::text::{content, deleted, table};
use super::{node, up};
use crate::args::{BackupCommand, BackupImage};
use crate::daemon::{self, refused};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, say};
use crate::{client_config, files, module_path, secrets};

/// Creates, lists, checks, changes and restores backups.
pub(crate) fn run(command: &BackupCommand) -> Result<Output, CliError> {
    match command {
        BackupCommand::Create(selection) => {
            let (home, cluster) = node::cluster_of(selection)?;
            let made = one(&home, Ask::Create { cluster })?;
            let text = say(format!("Created {} of cluster {}.", made.id, made.cluster));
            Ok(text.fields(content(made.created, made.users, made.objects)).with(json(&made)))
        }
        BackupCommand::List { home, cluster } => list(&super::home(home), cluster.clone()),
        BackupCommand::Verify { home, selection } => verify(&super::home(home), selection),
        BackupCommand::Copy { of, to } => {
            let home = super::home(&of.home);
            match to {
                Some(to) => export(&home, &of.id, to),
                None => changed(&home, Ask::Copy { id: of.id.clone(), to: None }, |copy| {
                    format!("Copied {} to {}.", of.id, copy.id)
                }),
            }
        }
        BackupCommand::Delete(of) => {
            changed(&super::home(&of.home), Ask::Delete { id: of.id.clone() }, deleted)
        }
        BackupCommand::Undelete(of) => {
            changed(&super::home(&of.home), Ask::Undelete { id: of.id.clone() }, |_| {
                format!("Undeleted {}.", of.id)
            })
        }
        BackupCommand::Keep { of, no_longer } => {
            let effect = if *no_longer { "expires as other backups do" } else { "never expires" };
            let ask = Ask::Keep { id: of.id.clone(), forever: !no_longer };
            changed(&super::home(&of.home), ask, |_| format!("From now on, {} {effect}.", of.id))
        }
        BackupCommand::Restore { home, selection, name, nodes, replace } => {
            let options = Restore { name, nodes: *nodes, replace: *replace };
            restore(&super::home(home), selection, &options)
        }
    }
}

fn list(home: &Home, cluster: Option<String>) -> Result<Output, CliError> {
    let all: Vec<BackupInfo> =
        call(home, ControlRequest::Backup(Ask::List { cluster })).map_err(refused(ErrorCode::Backup))?;
    Ok(table(&all).with(json!({ "backups": all.iter().map(json).collect::<Vec<_>>() })))
}

fn verify(home: &Home, selection: &BackupImage) -> Result<Output, CliError> {
    let mut given = Given::open(selection)?;
    let _alone = lock(home)?;
    let (source, _staged) = given.source(home)?;
    let request = Ask::Verify { source, keys: given.keys };
    let VerifiedBackup { id, serial, created, users, objects } =
        call(home, ControlRequest::Backup(request)).map_err(refused(ErrorCode::Backup))?;
    let text = say(format!("Verified {id}: every byte is what was written."));
    Ok(text.fields(content(created, users, objects)).with(json!({
        "message": "Every byte of the backup is what was written",
        "id": id,
        "cluster-serial": serial,
        "created": created,
        "users": users,
        "objects": objects,
    })))
}

/// The options of a restore.
struct Restore<'a> {
    name: &'a str,
    nodes: u16,
    replace: bool,
}

fn restore(home: &Home, selection: &BackupImage, options: &Restore<'_>) -> Result<Output, CliError> {
    // What is missing must be reported before the restore, not after it.
    let module = module_path::find()?;
    // Root may read files that the daemon's user can't.
    let mut given = Given::open(selection)?;
    let is_running = daemon::status(home)?.is_some();
    if !is_running {
        up::act_as_owner(home)?;
        home.prepare().map_err(CliError::from)?;
    }
    let _alone = secrets::lock(home)?;
    let mut restore = || {
        let (source, _staged) = given.source(home)?;
        let request = Ask::Restore {
            source,
            name: options.name.to_owned(),
            nodes: options.nodes,
            keys: given.keys.clone(),
            replace: options.replace,
        };
        match call(home, ControlRequest::Backup(request)) {
            Ok(restored) => Ok(restored),
            Err(ControlError::Exists) => Err(taken(home, options.name)?),
            Err(error) => Err(refused(ErrorCode::Backup)(error)),
        }
    };
    let restored: Restored = if is_running {
        restore()
    } else {
        daemon::start_for(home, daemon::StartOptions::default(), |_| restore())
    }?;
    let cluster = &restored.cluster;
    let slot = client_config::update(home, std::slice::from_ref(cluster), options.name)?;
    let message = message(home, &restored);
    let (nodes, objects) = (count(cluster.nodes.len(), "node"), count(cluster.objects as usize, "object"));
    let text = say(format!("Restored cluster {} with {nodes} and {objects}. {message}.", cluster.name))
        .fields([
            ("token label", cluster.label.clone()),
            ("slot", slot.to_string()),
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            (
                "set_aside",
                restored.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default(),
            ),
        ]);
    Ok(text.with(json!({
        "message": message,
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
            "there is a cluster {name} already. It has no objects, so you can add --replace to put the backup in its place, or \
             choose another --name"
        ),
        _ => format!(
            "there is a cluster {name} already, and a restore never overwrites a cluster: choose another --name"
        ),
    };
    Ok(CliError::new(ErrorCode::ClusterExists, message))
}

/// Tells what a user needs to know after a restore.
fn message(home: &Home, restored: &Restored) -> String {
    let mut message = "The cluster has the users and passwords of the backup".to_owned();
    if restored.has_other_keys {
        message += &format!(
            ". This home directory has other root keys than the backup: store copies of {} and {} in a folder of their own, because \
             new backups need them",
            home.root_key().display(),
            home.maker_key().display()
        );
    }
    message
}

fn changed(home: &Home, ask: Ask, sentence: impl Fn(&BackupInfo) -> String) -> Result<Output, CliError> {
    let info = one(home, ask)?;
    Ok(say(sentence(&info)).with(json(&info)))
}

fn one(home: &Home, ask: Ask) -> Result<BackupInfo, CliError> {
    call(home, ControlRequest::Backup(ask)).map_err(refused(ErrorCode::Backup))
}

/// A backup and root keys that a user has named, opened with the rights of that user.
struct Given {
    id: Option<String>,
    file: Option<(PathBuf, File)>,
    keys: Option<KeyCopies>,
}

impl Given {
    fn open(selection: &BackupImage) -> Result<Self, CliError> {
        let file = selection.file.as_ref().map(|path| match File::open(path) {
            Ok(file) if file.metadata().is_ok_and(|found| found.is_file()) => Ok((path.clone(), file)),
            Ok(_) => Err(unusable(path, "read", &"it isn't a file")),
            Err(error) => Err(unusable(path, "read", &error)),
        });
        let keys = selection.keys.as_ref().map(|folder| {
            let folder = Home::new(folder);
            let read = |path: PathBuf| files::read_small(&path);
            Ok::<_, CliError>(KeyCopies { root: read(folder.root_key())?, maker: read(folder.maker_key())? })
        });
        Ok(Self { id: selection.id.clone(), file: file.transpose()?, keys: keys.transpose()? })
    }

    /// Returns the backup as the daemon finds it.
    fn source(&mut self, home: &Home) -> Result<(BackupSource, Option<Staged>), CliError> {
        match (&self.id, &mut self.file) {
            (Some(id), _) => Ok((BackupSource::Id(id.clone()), None)),
            (None, Some((path, file))) => {
                let staged = Staged::new(home)?;
                staged
                    .fill(home, file)
                    .map_err(|error| unusable(path, "copied to the home directory", &error))?;
                Ok((BackupSource::File(staged.0.clone()), Some(staged)))
            }
            (None, None) => Err(CliError::new(ErrorCode::Usage, "name the backup with --id or --file")),
        }
    }
}

/// A file in the home directory that passes an image between a user and the daemon. The daemon may run as another user, and a
/// service doesn't see all folders. Dropping this deletes the file. The caller has locked the home directory.
struct Staged(PathBuf);

impl Staged {
    fn new(home: &Home) -> Result<Self, CliError> {
        let path = home.path().join("image.new");
        // A command that was killed may have left it.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(unusable(&path, "deleted", &error)),
            _ => Ok(Self(path)),
        }
    }

    fn fill(&self, home: &Home, from: &mut File) -> io::Result<()> {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&self.0)?;
        from.rewind()?;
        io::copy(from, &mut file)?;
        secrets::give_to_owner(home, &file)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Writes the image of a backup to a new file.
fn export(home: &Home, id: &str, to: &Path) -> Result<Output, CliError> {
    let mut target = File::options().write(true).create_new(true).mode(0o600).open(to).map_err(|error| {
        match error.kind() {
            ErrorKind::AlreadyExists => CliError::new(
                ErrorCode::FileExists,
                format!("{} exists: choose another name, or delete it", to.display()),
            ),
            _ => unusable(to, "written", &error),
        }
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
    let copy = write().inspect_err(|_| drop(fs::remove_file(to)))?;
    Ok(say(format!("Copied {id} to {}.", to.display())).with(json!({ "id": copy.id, "file": absolute(to)? })))
}

/// Locks a home directory, in which a daemon must run.
fn lock(home: &Home) -> Result<File, CliError> {
    match daemon::status(home)? {
        Some(_) => secrets::lock(home),
        None => Err(refused(ErrorCode::Backup)(ControlError::NotRunning { home: home.path().to_owned() })),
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
    })
}
