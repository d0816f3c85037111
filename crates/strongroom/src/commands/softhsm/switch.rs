//! Replaces SoftHSM's library with Strongroom's module, and restores the library.
//!
//! A [`Switch`] stands for one path of SoftHSM's library, and for the files that the mode keeps next to it:
//! the [`Journal`] and the [`side_files`], which include a backup of the library. `on` and `off` are the
//! subcommands of `strongroom softhsm`. Either can safely be repeated after an interruption.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::{PUBLIC, remove};
use strongroom_daemon_home::make_directory;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self as os_files, canonical};
use strongroom_softhsm_files::{BuildDefaults, Switch};

use super::homes::STICKY;
use super::{dpkg, file_error, softhsm_error};
use crate::error::CliError;
use crate::system::files;

/// The paths at which distributions and `make install` put SoftHSM's library, or a link to it.
const SYSTEM_LIBRARIES: [&str; 7] = [
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/lib64/softhsm/libsofthsm2.so",
    "/usr/lib64/libsofthsm2.so",
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
    "/usr/local/lib64/softhsm/libsofthsm2.so",
];
/// The maximum size of a library or an executable, in MiB.
const MAX_BINARY_MIB: u64 = 2048;
/// The file mode of the installed module, of the copy of `strongroom`, and of new directories.
const EXECUTABLE: u32 = 0o755;
/// The mode bits that let the group or other users write.
const GROUP_OR_OTHERS_WRITE: u32 = 0o022;
/// The mode bit that lets other users execute a file or traverse a directory.
const OTHERS_EXECUTE: u32 = 0o001;
const ROOT_UID: u32 = 0;

/// The state of SoftHSM mode at one library path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Off,
    On,
    /// The mode was turned on, but the file at the path isn't Strongroom's module. Either something else,
    /// such as a SoftHSM upgrade, has overwritten the module, or `on` was interrupted.
    Replaced,
}

/// What [`turn_off`] had to leave in place.
pub(super) struct Leftovers {
    /// Whether something else had overwritten the module. That file is kept instead of being replaced with
    /// the backup.
    pub(super) was_replaced: bool,
    /// The directories that `on` created, and that are kept because they contain other files.
    pub(super) kept_directories: Vec<PathBuf>,
}

/// The record of what `on` has changed, which `off` uses to undo it. It's saved as JSON next to the library.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    /// The SHA-256 hashes of the modules that `on` has installed. A file at the library's path is overwritten
    /// only if it has one of these hashes.
    modules: Vec<String>,
    /// How many of the library's parent directories `on` has created.
    created_folders: usize,
}

/// Returns the switch for the value of `--path`, or else one for each installed library. The result is never
/// empty.
pub(super) fn find(path_option: Option<&Path>) -> Result<Vec<Switch>, CliError> {
    if let Some(path) = path_option {
        return Ok(vec![Switch { library: resolve_path_option(path)? }]);
    }

    let switches = installed();
    if switches.is_empty() {
        return Err(softhsm_error(
            "SoftHSM's library isn't in any of the usual places: install SoftHSM, or pass the path of \
             libsofthsm2.so with --path",
        ));
    }
    Ok(switches)
}

/// Returns the absolute path of the file that is replaced for a value of `--path`.
fn resolve_path_option(path: &Path) -> Result<PathBuf, CliError> {
    if path.is_dir() {
        return Err(softhsm_error(format!(
            "{} is a directory: pass the path of libsofthsm2.so itself",
            path.display()
        )));
    }

    // A link that a distribution has installed is followed to the real library.
    if SYSTEM_LIBRARIES.map(Path::new).contains(&path) {
        if let Ok(library) = canonical(path) {
            return Ok(library);
        }

        // Debian's link doesn't resolve until SoftHSM's package is installed, so use the path at which the
        // package would install the library.
        if path.starts_with("/usr/lib/softhsm")
            && let Some(library) = dpkg::library()
        {
            return Ok(library);
        }
    }

    // Don't follow any other link, but replace the link itself. It may point at the system's library, which
    // the user didn't name.
    let path = std::path::absolute(path).map_err(file_error("used", path))?;
    Ok(with_canonical_parent(&path).unwrap_or(path))
}

fn with_canonical_parent(path: &Path) -> Option<PathBuf> {
    let parent = canonical(path.parent()?).ok()?;
    Some(parent.join(path.file_name()?))
}

/// Returns a switch for each installed SoftHSM library. If there is none on a Debian system, returns the
/// switch for the path at which dpkg would install the library.
pub(super) fn installed() -> Vec<Switch> {
    let mut libraries = Vec::new();
    for path in dpkg::library().into_iter().chain(SYSTEM_LIBRARIES.map(PathBuf::from)) {
        let library = match canonical(&path) {
            Ok(library) => library,
            // Removing SoftHSM's package can delete the module but leave the journal. Include such a path, so
            // that `off` can still clean up.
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

/// Determines the state of the mode from the journal and from the content of the library.
pub(super) fn state(switch: &Switch) -> Result<State, CliError> {
    Ok(match Journal::read(switch)? {
        None => State::Off,
        Some(journal) if journal.is_installed_module(&switch.library) => State::On,
        Some(_) => State::Replaced,
    })
}

/// Returns the current path of SoftHSM's own library, which is its backup path while the mode is on. Returns
/// `None` if SoftHSM isn't installed.
pub(super) fn softhsm_library(switch: &Switch) -> Option<PathBuf> {
    if state(switch).is_ok_and(|state| state != State::On) && switch.library.is_file() {
        return Some(switch.library.clone());
    }

    let backup = switch.original();
    if backup.is_file() { Some(backup) } else { None }
}

/// Extracts the default paths that are compiled into SoftHSM's library: those of the configuration file and
/// the token directory.
pub(super) fn build_defaults(switch: &Switch) -> BuildDefaults {
    let binary = softhsm_library(switch).and_then(|path| read_binary(&path).ok());
    BuildDefaults::parse(&binary.unwrap_or_default())
}

/// Returns whether the file at the library's path has the same content as `module`.
pub(super) fn is_same_as_module(switch: &Switch, module: &Path) -> bool {
    read_binary(&switch.library).ok() == read_binary(module).ok()
}

/// Returns whether the library's path is that of Debian's package, where a diversion protects the module from
/// package upgrades.
pub(super) fn is_managed_by_dpkg(switch: &Switch) -> bool {
    dpkg::library().is_some_and(|library| library == switch.library)
}

/// Fails unless this user can write to the library's directory, or to its nearest ancestor that exists.
pub(super) fn check_writable(library: &Path) -> Result<(), CliError> {
    match library.ancestors().skip(1).find(|directory| directory.exists()) {
        Some(directory) if !os_files::is_writable(directory) => Err(softhsm_error(format!(
            "this user can't write to {}: run the command with sudo, or use --path to select a library that \
             you own",
            directory.display()
        ))),
        _ => Ok(()),
    }
}

/// Returns whether no user other than root can modify or replace a file, or any directory above it.
pub(super) fn only_root_can_replace(path: &Path) -> bool {
    path.ancestors().all(|ancestor| {
        os_files::access(ancestor).is_ok_and(|access| {
            let others_can_write = access.mode & GROUP_OR_OTHERS_WRITE != 0;
            // In a sticky directory such as `/tmp`, other users can add entries but not replace root's.
            let is_sticky_directory = access.mode & STICKY != 0 && ancestor.is_dir();
            access.owner.id() == Some(ROOT_UID) && (!others_can_write || is_sticky_directory)
        })
    })
}

/// Returns whether all users have execute permission for a path and for the directories above it.
fn is_accessible_to_all(path: &Path) -> bool {
    path.ancestors()
        .filter_map(|ancestor| os_files::access(ancestor).ok())
        .all(|access| access.mode & OTHERS_EXECUTE != 0)
}

/// Installs `module` at the library's path. `twin` is the file from `--strict` that describes SoftHSM's
/// behavior, and `command` is the path of the `strongroom` executable.
///
/// Returns the path of the program that the module will run to start daemons: `command`, or a copy of it.
pub(super) fn turn_on(
    switch: &Switch,
    module: &Path,
    command: &Path,
    twin: Option<&[u8]>,
) -> Result<PathBuf, CliError> {
    let library = &switch.library;
    if library == module {
        let message =
            format!("{} is Strongroom's own module: pass the path of SoftHSM's library", library.display());
        return Err(softhsm_error(message));
    }
    let module_content = read_binary(module)?;
    let defaults = build_defaults(switch);

    let created_directory_count = create_parent_directories(library)?;
    let _lock = lock(library)?;
    let mut journal = write_journal_and_divert(switch, created_directory_count)?;

    // Back up SoftHSM's library, unless an earlier `on` has already replaced it.
    if journal.is_foreign_file(library) {
        os_files::rename(library, &switch.original()).map_err(file_error("renamed", library))?;
    }
    journal.record_module(switch, &module_content)?;

    // The module is written last, so that a program that loads it finds all the other files.
    let command = install_command(switch, command)?;
    match twin {
        Some(twin) => files::replace(&switch.twin_file(), PUBLIC, twin)?,
        None => remove_file(&switch.twin_file())?,
    }
    files::replace(&switch.defaults_file(), PUBLIC, &defaults.encode())?;
    files::replace(&switch.command_file(), PUBLIC, command.as_os_str().as_encoded_bytes())?;
    files::replace(library, EXECUTABLE, &module_content)?;
    Ok(command)
}

/// Creates the missing directories above the library, and returns their number.
fn create_parent_directories(library: &Path) -> Result<usize, CliError> {
    let missing: Vec<&Path> =
        library.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
    for directory in missing.iter().rev() {
        make_directory(directory, EXECUTABLE)?;
    }
    Ok(missing.len())
}

/// Writes the journal, or continues the existing one, and then adds dpkg's diversion where it applies.
fn write_journal_and_divert(switch: &Switch, created_directory_count: usize) -> Result<Journal, CliError> {
    let existing = Journal::read(switch)?;
    let is_new = existing.is_none();
    if is_new {
        check_no_side_files(switch)?;
    }

    let journal =
        existing.unwrap_or(Journal { created_folders: created_directory_count, ..Journal::default() });
    journal.write(switch)?;

    if is_managed_by_dpkg(switch)
        && let Err(error) = dpkg::add_diversion(switch)
    {
        // dpkg may have failed because other software has already diverted (renamed) the library. Delete the
        // journal if it was just created, so that `softhsm off` doesn't try to remove that diversion.
        if is_new {
            journal.delete(switch)?;
        }
        return Err(error);
    }
    Ok(journal)
}

/// Returns the path of the `strongroom` executable that the module will run: `command`, or a copy next to the
/// library.
///
/// Every user who loads a library that root has installed also runs this command. The command must therefore
/// be as well protected and as accessible as the library, and is copied if it isn't.
fn install_command(switch: &Switch, command: &Path) -> Result<PathBuf, CliError> {
    let is_root = os_files::User::current().id() == Some(ROOT_UID);
    let needs_copy = is_root
        && (!only_root_can_replace(command)
            || (!is_accessible_to_all(command) && switch.library.parent().is_some_and(is_accessible_to_all)));

    let copy = switch.command_copy();
    if needs_copy {
        files::replace(&copy, EXECUTABLE, &read_binary(command)?)?;
        Ok(copy)
    } else {
        remove_file(&copy)?;
        Ok(command.to_owned())
    }
}

/// Restores SoftHSM's library, and deletes the files that `on` wrote. Returns `None` if the mode is already
/// off.
pub(super) fn turn_off(switch: &Switch) -> Result<Option<Leftovers>, CliError> {
    let library = &switch.library;
    if !switch.journal().exists() {
        return Ok(None);
    }

    check_writable(library)?;
    let _lock = lock(library)?;
    let Some(journal) = Journal::read(switch)? else { return Ok(None) };

    // If something else has overwritten the module, keep that file, because it may be a newer SoftHSM.
    let was_replaced = journal.is_foreign_file(library);
    if !was_replaced {
        let result = match os_files::rename(&switch.original(), library) {
            // Without a backup, SoftHSM isn't installed, and the module is simply deleted.
            Err(error) if error.kind() == io::ErrorKind::NotFound => remove(library),
            result => result,
        };
        result.map_err(file_error("restored", library))?;
    }
    if is_managed_by_dpkg(switch) {
        dpkg::remove_diversion(switch)?;
    }

    for file in side_files(switch) {
        remove_file(&file)?;
    }
    Ok(Some(Leftovers { was_replaced, kept_directories: journal.delete(switch)? }))
}

/// Returns the files that `on` writes next to the library, except for the journal.
fn side_files(switch: &Switch) -> [PathBuf; 5] {
    [
        switch.original(),
        switch.command_file(),
        switch.command_copy(),
        switch.defaults_file(),
        switch.twin_file(),
    ]
}

/// Fails if one of the [`side_files`] exists although there is no journal. Such a file must not be
/// overwritten, because it could be the only copy of SoftHSM's library.
fn check_no_side_files(switch: &Switch) -> Result<(), CliError> {
    let Some(existing) = side_files(switch).into_iter().find(|file| file.symlink_metadata().is_ok()) else {
        return Ok(());
    };

    let hint = if existing == switch.original() {
        format!("if it's SoftHSM's library, move it back to {}", switch.library.display())
    } else {
        "move it away".to_owned()
    };
    Err(softhsm_error(format!(
        "{} exists, but `strongroom softhsm on` has no record of it: {hint}",
        existing.display()
    )))
}

impl Journal {
    /// Reads the journal, or returns `None` if the mode is off.
    fn read(switch: &Switch) -> Result<Option<Self>, CliError> {
        let path = switch.journal();
        let Some(content) = files::read(&path)? else { return Ok(None) };

        serde_json::from_slice(&content).map(Some).map_err(|error| {
            let [path, original, library] = [&path, &switch.original(), &switch.library].map(files::quoted);
            softhsm_error(format!("{path} is damaged ({error}): run `mv {original} {library}; rm {path}`"))
        })
    }

    fn write(&self, switch: &Switch) -> Result<(), CliError> {
        let content = serde_json::to_vec(self).expect("strings and a number can always be serialized");
        files::replace(&switch.journal(), PUBLIC, &content)
    }

    /// Saves the hash of a module that is about to be installed, so that it's never mistaken for SoftHSM.
    fn record_module(&mut self, switch: &Switch, module: &[u8]) -> Result<(), CliError> {
        let hash = sha256(module);
        if self.modules.contains(&hash) {
            return Ok(());
        }

        self.modules.push(hash);
        self.write(switch)
    }

    /// Deletes the journal, and the directories that `on` created. Returns the directories that couldn't be
    /// deleted because they contain other files.
    fn delete(&self, switch: &Switch) -> Result<Vec<PathBuf>, CliError> {
        remove_file(&switch.journal())?;

        let mut kept = Vec::new();
        for directory in switch.library.ancestors().skip(1).take(self.created_folders) {
            if fs::remove_dir(directory).is_err() {
                kept.push(directory.to_owned());
            }
        }
        Ok(kept)
    }

    /// Returns whether the file at `library` is one of the modules that `on` has installed.
    fn is_installed_module(&self, library: &Path) -> bool {
        !library.is_symlink()
            && read_binary(library).is_ok_and(|content| self.modules.contains(&sha256(&content)))
    }

    /// Returns whether there is a file or link at `library` that `on` didn't install, and that must be kept.
    fn is_foreign_file(&self, library: &Path) -> bool {
        library.symlink_metadata().is_ok() && !self.is_installed_module(library)
    }
}

/// Locks the library's directory. Without the lock, a concurrent `on` could mistake the newly installed
/// module for SoftHSM's library, and overwrite the backup with it.
fn lock(library: &Path) -> Result<File, CliError> {
    let directory = library.parent().unwrap_or(library);
    files::lock_directory(directory).map_err(file_error("locked", directory))
}

fn read_binary(path: &Path) -> Result<Vec<u8>, CliError> {
    os_files::read_regular(path, MAX_BINARY_MIB).map_err(file_error("read", path))
}

/// Deletes a file if it exists.
fn remove_file(path: &Path) -> Result<(), CliError> {
    remove(path).map_err(file_error("deleted", path))
}

fn sha256(content: &[u8]) -> String {
    hex(&digest(Hash::Sha256, &[content]))
}
