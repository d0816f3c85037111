//! Puts the module into the place of SoftHSM's library, and restores that. Both can be repeated after an
//! interruption.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::{PUBLIC, remove};
use strongroom_daemon_home::make_directory;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self as system, canonical};
use strongroom_softhsm_files::{BuildDefaults, Switch};

use super::homes::STICKY;
use super::{dpkg, failure, file_failure};
use crate::error::CliError;
use crate::system::files;

/// Where distributions and `make install` put the library, or a link to it.
const SYSTEM_LIBRARIES: [&str; 7] = [
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/lib64/softhsm/libsofthsm2.so",
    "/usr/lib64/libsofthsm2.so",
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
    "/usr/local/lib64/softhsm/libsofthsm2.so",
];
/// The largest library or command, in MiB.
const MAX_LIBRARY_MIB: u64 = 2048;
const EXECUTABLE: u32 = 0o755;

/// Whose library is at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Off,
    On,
    /// The mode was turned on, but the file isn't the module.
    Replaced,
}

/// What `off` has done.
pub(super) struct Restored {
    /// Whether an installation had replaced the module, so that the library isn't the one from before `on`.
    pub(super) was_replaced: bool,
    /// The directories that `on` has created, and that stay because of other files.
    pub(super) left: Vec<PathBuf>,
}

/// What `off` must undo.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    /// The SHA-256 hashes of the modules that `on` has installed. No other file is ever overwritten.
    modules: Vec<String>,
    /// How many of the directories above the library `on` has created.
    created_folders: usize,
}

/// Returns the place that `--path` names, or else that of each installed library. There is at least one.
pub(super) fn find(named: Option<&Path>) -> Result<Vec<Switch>, CliError> {
    let system_library = |path: &Path| {
        // Debian's link leads nowhere until the package is installed.
        canonical(path).ok().or_else(|| dpkg::library().filter(|_| path.starts_with("/usr/lib/softhsm")))
    };
    let library = match named {
        Some(path) if path.is_dir() => {
            return Err(failure(format!("{} is a directory: name libsofthsm2.so in it", path.display())));
        }
        // Any other link is replaced itself, because it may lead to the system's library.
        Some(path) => {
            match SYSTEM_LIBRARIES.map(Path::new).contains(&path).then(|| system_library(path)).flatten() {
                Some(library) => library,
                None => {
                    let path = std::path::absolute(path).map_err(file_failure("used", path))?;
                    let real = || Some(canonical(path.parent()?).ok()?.join(path.file_name()?));
                    real().unwrap_or(path)
                }
            }
        }
        None => return at_least_one_installed(),
    };
    Ok(vec![Switch { library }])
}

fn at_least_one_installed() -> Result<Vec<Switch>, CliError> {
    let switches = installed();
    if switches.is_empty() {
        return Err(failure(
            "SoftHSM's library isn't in any usual place: install SoftHSM, or name libsofthsm2.so with --path",
        ));
    }
    Ok(switches)
}

/// Returns the place of each installed library, or else the place where dpkg would install one.
pub(super) fn installed() -> Vec<Switch> {
    let mut libraries = Vec::new();
    for path in dpkg::library().into_iter().chain(SYSTEM_LIBRARIES.map(PathBuf::from)) {
        let library = match canonical(&path) {
            Ok(library) => library,
            // Removing SoftHSM's package can delete the module, and leave the other files of `on`.
            Err(_) if (Switch { library: path.clone() }).journal().exists() => path,
            Err(_) => continue,
        };
        if !libraries.contains(&library) {
            libraries.push(library);
        }
    }

    if libraries.is_empty() {
        libraries.extend(dpkg::library());
    }
    libraries.into_iter().map(|library| Switch { library }).collect()
}

/// Returns where SoftHSM's own library is at present, if there is one.
pub(super) fn softhsm_library(switch: &Switch) -> Option<PathBuf> {
    let in_place = state(switch).is_ok_and(|state| state != State::On).then(|| switch.library.clone());
    in_place.into_iter().chain([switch.original()]).find(|path| path.is_file())
}

/// Returns the paths that are compiled into SoftHSM's own library.
pub(super) fn build_defaults(switch: &Switch) -> BuildDefaults {
    BuildDefaults::parse(&softhsm_library(switch).and_then(|path| read(&path).ok()).unwrap_or_default())
}

/// Returns whether the library is a copy of this module.
pub(super) fn has_module(switch: &Switch, module: &Path) -> bool {
    read(&switch.library).ok() == read(module).ok()
}

/// Returns whether only root can replace a file, or any directory above it.
pub(super) fn is_of_root(path: &Path) -> bool {
    path.ancestors().all(|path| {
        system::access(path).is_ok_and(|found| {
            let is_shared = found.mode & 0o022 != 0 && !(found.mode & STICKY != 0 && path.is_dir());
            found.owner.id() == Some(0) && !is_shared
        })
    })
}

/// Returns whether all users can run or load a file.
fn is_for_all(path: &Path) -> bool {
    path.ancestors().filter_map(|path| system::access(path).ok()).all(|found| found.mode & 1 != 0)
}

/// Returns whose library is there.
pub(super) fn state(switch: &Switch) -> Result<State, CliError> {
    Ok(match Journal::read(switch)? {
        None => State::Off,
        Some(journal) if journal.has_installed(&switch.library) => State::On,
        Some(_) => State::Replaced,
    })
}

/// Installs the module, and a twin for `--strict`. Returns the command that it will run.
pub(super) fn turn_on(
    switch: &Switch,
    module: &Path,
    command: &Path,
    twin: Option<&[u8]>,
) -> Result<PathBuf, CliError> {
    let library = &switch.library;
    if library == module {
        return Err(failure(format!(
            "{} is Strongroom's own module: name SoftHSM's library",
            library.display()
        )));
    }
    let module = read(module)?;
    let defaults = build_defaults(switch);

    let missing: Vec<&Path> = library.ancestors().skip(1).take_while(|folder| !folder.exists()).collect();
    missing.iter().rev().try_for_each(|folder| make_directory(folder, EXECUTABLE))?;
    let _lock = lock(library)?;
    let earlier = Journal::read(switch)?;
    let is_new = earlier.is_none();
    if is_new {
        check_names_are_free(switch)?;
    }

    let mut journal = earlier.unwrap_or(Journal { created_folders: missing.len(), ..Journal::default() });
    journal.write(switch)?;
    if is_packaged(switch)
        && let Err(error) = dpkg::set_diverted(switch, true)
    {
        // Another diversion of the library is its owner's to remove, so `off` must not try that.
        if is_new {
            journal.delete(switch)?;
        }
        return Err(error);
    }

    if journal.is_foreign(library) {
        system::rename(library, &switch.original()).map_err(file_failure("renamed", library))?;
    }
    if let Some(hash) = Some(hash(&module)).filter(|hash| !journal.modules.contains(hash)) {
        journal.modules.push(hash);
        journal.write(switch)?;
    }

    // Whoever loads root's library runs the command, so that must be as safe and as reachable as the library.
    let is_root = system::User::current().id() == Some(0);
    let needs_copy = is_root
        && (!is_of_root(command) || (!is_for_all(command) && library.parent().is_some_and(is_for_all)));
    let copy = needs_copy.then(|| read(command)).transpose()?;
    let command = if needs_copy { switch.command_copy() } else { command.to_owned() };

    put(&switch.command_copy(), EXECUTABLE, copy.as_deref())?;
    put(&switch.twin_file(), PUBLIC, twin)?;
    files::replace(&switch.defaults_file(), PUBLIC, &defaults.encode())?;
    files::replace(&switch.command_file(), PUBLIC, command.as_os_str().as_encoded_bytes())?;
    files::replace(library, EXECUTABLE, &module)?;
    Ok(command)
}

/// Restores what was there. Returns `None` if the mode is off already.
pub(super) fn turn_off(switch: &Switch) -> Result<Option<Restored>, CliError> {
    let library = &switch.library;
    if !switch.journal().exists() {
        return Ok(None);
    }
    check_writable(library)?;
    let _lock = lock(library)?;
    let Some(journal) = Journal::read(switch)? else { return Ok(None) };

    // An installation may have brought a newer SoftHSM, which stays.
    let was_replaced = journal.is_foreign(library);
    if !was_replaced {
        let restored = match system::rename(&switch.original(), library) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => remove(library),
            renamed => renamed,
        };
        restored.map_err(file_failure("restored", library))?;
    }
    if is_packaged(switch) {
        dpkg::set_diverted(switch, false)?;
    }

    for file in side_files(switch) {
        remove(&file).map_err(file_failure("deleted", &file))?;
    }
    Ok(Some(Restored { was_replaced, left: journal.delete(switch)? }))
}

/// Returns the files that `on` writes beside the library, except for the journal.
fn side_files(switch: &Switch) -> [PathBuf; 5] {
    [
        switch.original(),
        switch.command_file(),
        switch.command_copy(),
        switch.defaults_file(),
        switch.twin_file(),
    ]
}

/// Without a journal, such a file isn't known to be ours. It could be the only copy of SoftHSM's library.
fn check_names_are_free(switch: &Switch) -> Result<(), CliError> {
    let Some(taken) = side_files(switch).into_iter().find(|file| file.symlink_metadata().is_ok()) else {
        return Ok(());
    };

    let remedy = if taken == switch.original() {
        format!("if it's SoftHSM's library, move it back to {}", switch.library.display())
    } else {
        "move it away".to_owned()
    };
    Err(failure(format!(
        "{} exists, but no `strongroom softhsm on` has recorded it: {remedy}",
        taken.display()
    )))
}

impl Journal {
    fn read(switch: &Switch) -> Result<Option<Self>, CliError> {
        let path = switch.journal();
        let parsed = files::read(&path)?.map(|content| serde_json::from_slice(&content)).transpose();
        parsed.map_err(|error| {
            let [path, original, library] = [&path, &switch.original(), &switch.library].map(files::quoted);
            failure(format!("{path} is damaged ({error}): run `mv {original} {library}; rm {path}`"))
        })
    }

    fn write(&self, switch: &Switch) -> Result<(), CliError> {
        files::replace(
            &switch.journal(),
            PUBLIC,
            &serde_json::to_vec(self).expect("it has texts and a number"),
        )
    }

    /// Deletes the journal and the directories that `on` has created. Returns those that have other files.
    fn delete(&self, switch: &Switch) -> Result<Vec<PathBuf>, CliError> {
        remove(&switch.journal()).map_err(file_failure("deleted", &switch.journal()))?;

        let mut left = Vec::new();
        for folder in switch.library.ancestors().skip(1).take(self.created_folders) {
            if fs::remove_dir(folder).is_err() {
                left.push(folder.to_owned());
            }
        }
        Ok(left)
    }

    fn has_installed(&self, library: &Path) -> bool {
        !library.is_symlink()
            && system::read_regular(library, MAX_LIBRARY_MIB)
                .is_ok_and(|content| self.modules.contains(&hash(&content)))
    }

    /// Returns whether there is a file that must be kept.
    fn is_foreign(&self, library: &Path) -> bool {
        library.symlink_metadata().is_ok() && !self.has_installed(library)
    }
}

fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    system::read_regular(path, MAX_LIBRARY_MIB).map_err(file_failure("read", path))
}

/// Writes a file, or deletes it.
fn put(path: &Path, mode: u32, content: Option<&[u8]>) -> Result<(), CliError> {
    match content {
        Some(content) => files::replace(path, mode, content),
        None => remove(path).map_err(file_failure("deleted", path)),
    }
}

/// Returns whether dpkg will leave the module alone.
pub(super) fn is_packaged(switch: &Switch) -> bool {
    dpkg::library().is_some_and(|library| library == switch.library)
}

pub(super) fn check_writable(library: &Path) -> Result<(), CliError> {
    match library.ancestors().skip(1).find(|folder| folder.exists()) {
        Some(folder) if !system::is_writable(folder) => Err(failure(format!(
            "this user can't write to {}: run the command with sudo, or name a library of your own with --path",
            folder.display()
        ))),
        _ => Ok(()),
    }
}

/// Keeps a second command from taking the module for the original.
fn lock(library: &Path) -> Result<File, CliError> {
    let folder = library.parent().unwrap_or(library);
    files::lock_directory(folder).map_err(file_failure("locked", folder))
}

fn hash(content: &[u8]) -> String {
    hex(&digest(Hash::Sha256, &[content]))
}
