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
use strongroom_softhsm_files::Switch;

use super::{dpkg, failure, file_failure};
use crate::error::CliError;
use crate::files;

/// Where distributions and `make install` put the library, or a link to it.
const SYSTEM_LIBRARIES: [&str; 6] = [
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/lib64/softhsm/libsofthsm2.so",
    "/usr/lib64/libsofthsm2.so",
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];
/// The largest library, in MiB.
const MAX_LIBRARY_MIB: u64 = 512;
const EXECUTABLE: u32 = 0o755;

/// Whose library is at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Off,
    On,
    /// The mode was turned on, but the file isn't the module.
    Replaced,
}

/// What `off` must undo.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    /// The SHA-256 hashes of the modules that `on` has installed. No other file is ever overwritten.
    modules: Vec<String>,
    /// How many of the directories above the library `on` has created.
    created_folders: usize,
}

/// Returns the place that `--path` names, or else that of the system's library.
pub(super) fn find(named: Option<&Path>) -> Result<Switch, CliError> {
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
        None => {
            let mut usual = dpkg::library().into_iter().chain(SYSTEM_LIBRARIES.map(PathBuf::from));
            usual.find_map(|path| canonical(&path).ok()).or_else(dpkg::library).ok_or_else(|| {
                failure("SoftHSM's library isn't in any usual place: install SoftHSM, or name libsofthsm2.so with --path")
            })?
        }
    };
    Ok(Switch { library })
}

/// Returns whose library is there.
pub(super) fn state(switch: &Switch) -> Result<State, CliError> {
    Ok(match Journal::read(switch)? {
        None => State::Off,
        Some(journal) if journal.has_installed(&switch.library) => State::On,
        Some(_) => State::Replaced,
    })
}

/// Installs the module. Returns whether dpkg will leave it alone.
pub(super) fn turn_on(switch: &Switch, module: &Path, command: &Path) -> Result<bool, CliError> {
    let library = &switch.library;
    if library == module {
        return Err(failure(format!(
            "{} is Strongroom's own module: name SoftHSM's library",
            library.display()
        )));
    }
    let module = system::read_regular(module, MAX_LIBRARY_MIB).map_err(file_failure("read", module))?;
    check_writable(library)?;
    let missing: Vec<&Path> = library.ancestors().skip(1).take_while(|folder| !folder.exists()).collect();
    missing.iter().rev().try_for_each(|folder| make_directory(folder, EXECUTABLE))?;
    let _lock = lock(library)?;
    let mut journal =
        Journal::read(switch)?.unwrap_or(Journal { created_folders: missing.len(), ..Journal::default() });
    journal.write(switch)?;
    let is_packaged = is_packaged(switch);
    if is_packaged {
        dpkg::set_diverted(switch, true)?;
    }
    if journal.is_foreign(library) {
        system::rename(library, &switch.original()).map_err(file_failure("renamed", library))?;
    }
    if let Some(hash) = Some(hash(&module)).filter(|hash| !journal.modules.contains(hash)) {
        journal.modules.push(hash);
        journal.write(switch)?;
    }
    files::replace(&switch.command_file(), PUBLIC, command.as_os_str().as_encoded_bytes())?;
    files::replace(library, EXECUTABLE, &module)?;
    Ok(is_packaged)
}

/// Restores what was there. Returns false if the mode is off already.
pub(super) fn turn_off(switch: &Switch) -> Result<bool, CliError> {
    let library = &switch.library;
    if !switch.journal().exists() {
        return Ok(false);
    }
    check_writable(library)?;
    let _lock = lock(library)?;
    let Some(journal) = Journal::read(switch)? else { return Ok(false) };
    // An installation may have brought a newer SoftHSM, which stays.
    if !journal.is_foreign(library) {
        let restored = match system::rename(&switch.original(), library) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => remove(library),
            renamed => renamed,
        };
        restored.map_err(file_failure("restored", library))?;
    }
    if is_packaged(switch) {
        dpkg::set_diverted(switch, false)?;
    }
    for file in [switch.original(), switch.command_file(), switch.journal()] {
        remove(&file).map_err(file_failure("deleted", &file))?;
    }
    for folder in library.ancestors().skip(1).take(journal.created_folders) {
        // One with other files stays.
        let _ = fs::remove_dir(folder);
    }
    Ok(true)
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

fn is_packaged(switch: &Switch) -> bool {
    dpkg::library().is_some_and(|library| library == switch.library)
}

fn check_writable(library: &Path) -> Result<(), CliError> {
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
    let locked = system::open_folder(folder).and_then(|file| system::lock(&file).map(|()| file));
    locked.map_err(file_failure("locked", folder))
}

fn hash(content: &[u8]) -> String {
    hex(&digest(Hash::Sha256, &[content]))
}
