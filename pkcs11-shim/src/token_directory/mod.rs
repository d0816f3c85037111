//! SoftHSM mode: after `strongroom softhsm on`, the module replaces SoftHSM's library, and its slots come
//! from SoftHSM's token directory. `docs/reference/softhsm-mode.md` explains the whole mode.
//!
//! Each token has its own subdirectory, and its own daemon that starts on demand. As in SoftHSM, the last
//! slot is a *spare slot*, in which `C_InitToken` creates the next token.

pub(crate) mod token;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use strongroom_client::{ClusterConfig, TokenDaemon, process_log};
use strongroom_model::{Error, MECHANISMS, Result, ReturnCode, leniency};
use strongroom_os::on_demand::library_path;
use strongroom_softhsm_files::{
    BuildDefaults, Config, ConfigError, Header, Switch, TokenDirectory, TokenError,
};
use strongroom_wire::MechanismEntry;

use crate::log::{self, Level};
use crate::slot::Slot;
use crate::state;

/// The additional data of a slot in SoftHSM mode.
#[derive(Clone)]
pub(crate) struct DirectorySlot {
    pub(crate) id: u64,
    settings: Arc<Settings>,
    /// The token's label, serial number and flags as first read. They're used if the token's directory is
    /// later moved or deleted. Unset in a spare slot.
    header: OnceLock<Header>,
}

/// The settings that `C_Initialize` has read, which all slots share.
struct Settings {
    config: Config,
    /// SoftHSM's token directory. The path is absolute, since the application may change its working
    /// directory.
    tokens_path: PathBuf,
    mode: &'static Mode,
}

/// The settings of SoftHSM mode, from the files that `strongroom softhsm on` has written beside this library.
pub(crate) struct Mode {
    /// The path of the `strongroom` command, which runs the daemon of each token.
    command: PathBuf,
    /// The default paths of the SoftHSM library that the module replaces.
    defaults: BuildDefaults,
    /// The *twin file* for SoftHSM itself, which describes a device's behavior for the module to imitate.
    /// Only `strongroom softhsm on --strict` writes it.
    twin: Option<PathBuf>,
}

impl Mode {
    /// Reads the files beside this library. Returns `None` if SoftHSM mode is off.
    fn detect() -> Option<Self> {
        let switch = Switch { library: library_path()? };
        Some(Self { command: switch.command()?, defaults: switch.defaults(), twin: switch.twin() })
    }

    /// Returns the configuration for a token's client. A twin that `strongroom run` has chosen takes
    /// precedence over SoftHSM's own twin.
    fn client_config(&self, daemon: &Arc<TokenDaemon>) -> Result<ClusterConfig> {
        let config = daemon.client_config()?;
        if config.twin.is_some() || self.twin.is_none() {
            return Ok(config);
        }
        Ok(ClusterConfig { twin: self.twin.clone(), weak_defaults: true, ..config })
    }
}

impl DirectorySlot {
    /// Returns the parsed `softhsm2.conf`.
    pub(crate) fn config(&self) -> &Config {
        &self.settings.config
    }
}

/// Returns the settings of SoftHSM mode, or `None` if the mode is off. The first call reads them from disk.
pub(crate) fn mode() -> Option<&'static Mode> {
    static MODE: OnceLock<Option<Mode>> = OnceLock::new();

    // Forks are blocked while `MODE` is being set, so that no child copies it half set. With `get_or_init`,
    // they would also be blocked while the files are read. If threads race, each reads the files, and the
    // first result is kept.
    if MODE.get().is_none() {
        let found = Mode::detect();
        if found.is_some() {
            // Relax the limits and rules in which SoftHSM is more permissive.
            leniency::enable();
        }

        let _fork_guard = state::block_forks();
        let _ = MODE.set(found);
    }
    MODE.get()?.as_ref()
}

/// Rejects a blocking `C_WaitForSlotEvent` in strict SoftHSM mode. The SoftHSM device can't do this check,
/// because the call has no slot, and therefore no device.
pub(crate) fn check_blocking_wait(is_blocking: bool) -> Result<()> {
    if is_blocking && is_strict() {
        return Err(Error::new(
            ReturnCode::FUNCTION_NOT_SUPPORTED,
            "`softhsm on --strict` needs CKF_DONT_BLOCK",
        ));
    }
    Ok(())
}

/// Returns whether a slot in SoftHSM mode imitates SoftHSM, rather than another device through a twin.
pub(crate) fn imitates_softhsm(slot: &Slot) -> bool {
    let twin = slot.existing_client().and_then(|client| client.config().twin.as_ref());
    twin.is_none() || twin == mode().and_then(|mode| mode.twin.as_ref())
}

/// Warns the user if this library is a plain copy named `libsofthsm2.so`. SoftHSM mode is off for such a
/// copy, so it finds none of SoftHSM's tokens.
pub(crate) fn warn_if_copied() {
    if let Some(path) = library_path().filter(|path| path.ends_with("libsofthsm2.so")) {
        print_once(&format!(
            "{} is a copy of Strongroom's module, which doesn't read softhsm2.conf: link to the switched \
             library instead, or pass the copy to `strongroom softhsm on --path`",
            path.display()
        ));
    }
}

/// Returns whether the module is in SoftHSM mode.
pub(crate) fn is_enabled() -> bool {
    mode().is_some()
}

/// Returns whether SoftHSM mode was turned on with `--strict`.
pub(crate) fn is_strict() -> bool {
    mode().is_some_and(|mode| mode.twin.is_some())
}

/// Returns whether the slots are in SoftHSM mode, and `softhsm2.conf` sets `library.reset_on_fork`.
pub(crate) fn resets_on_fork(slots: &[Arc<Slot>]) -> bool {
    slots.first().and_then(|slot| slot.directory.as_ref()).is_some_and(|slot| slot.config().resets_on_fork)
}

/// Creates a slot for each token in SoftHSM's token directory, followed by a spare slot.
///
/// # Errors
///
/// `CKR_GENERAL_ERROR` if `softhsm2.conf` or the token directory can't be read.
pub(crate) fn slots(mode: &'static Mode) -> Result<Vec<Slot>> {
    let config_path = mode.defaults.config_path();
    let config = Config::read(&config_path).map_err(|error| unreadable_config(&error))?;
    let settings = Arc::new(Settings { tokens_path: mode.defaults.tokens(&config), config, mode });
    let tokens = TokenDirectory::list(&settings.tokens_path, report_skipped_token).map_err(|error| {
        print_error(format!(
            "{error}; create it, or change directories.tokendir in {}",
            config_path.display()
        ))
    })?;

    let mut slots = Vec::new();
    let mut lowest_free_id = 0;
    for (directory, header) in tokens {
        let daemon = match token_daemon(&directory, header.slot(), &mode.command) {
            Ok(Some(daemon)) => daemon,
            Ok(None) => continue,
            Err(error) => {
                report_skipped_token(error);
                continue;
            }
        };

        // The slot ID derives from the serial number, which a copied token shares with the original. The
        // tokens are sorted by that ID, so a duplicate gets the next free ID.
        let id = header.slot().max(lowest_free_id);
        lowest_free_id = id + 1;

        let directory_slot = DirectorySlot { id, settings: settings.clone(), header: header.into() };
        let slot = Slot::from_directory(slots.len(), directory_slot);
        slot.create_client(mode.client_config(&daemon)?)?;
        slots.push(slot);
    }

    let used_ids: Vec<_> = slots.iter().map(Slot::id).collect();
    slots.push(spare_slot(&used_ids, settings));
    Ok(slots)
}

/// Returns a new spare slot if the module is in SoftHSM mode, and `C_InitToken` has used the last spare slot.
pub(crate) fn next_spare(slots: &[Arc<Slot>]) -> Option<Slot> {
    let last = slots.last()?;
    if last.is_spare() {
        return None;
    }

    let settings = last.directory.as_ref()?.settings.clone();
    let used_ids: Vec<_> = slots.iter().map(|slot| slot.id()).collect();
    Some(spare_slot(&used_ids, settings))
}

/// Returns the mechanisms of a spare slot from the built-in table, since the slot has no node to query.
pub(crate) fn spare_mechanisms() -> Arc<[MechanismEntry]> {
    let entries = MECHANISMS.iter().map(|spec| MechanismEntry {
        kind: spec.kind.0,
        min_key: spec.min_key,
        max_key: spec.max_key,
        flags: spec.purposes.0,
    });
    entries.collect()
}

/// Returns the handle through which a token's daemon is started and reached. Returns `None` if another
/// program has deleted the token since the token directory was listed.
fn token_daemon(
    directory: &TokenDirectory,
    slot_id: u64,
    command: &Path,
) -> Result<Option<Arc<TokenDaemon>>, TokenError> {
    match TokenDaemon::new(directory.clone(), slot_id, command) {
        Ok(daemon) => Ok(Some(daemon)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(TokenError::Io { path: directory.path().to_owned(), error }),
    }
}

/// Creates the spare slot that follows the slots with `used_ids`. Its ID is the number of those slots, or the
/// next higher ID that is free.
fn spare_slot(used_ids: &[u64], settings: Arc<Settings>) -> Slot {
    let mut id = used_ids.len() as u64;
    while used_ids.contains(&id) {
        id += 1;
    }
    Slot::from_directory(used_ids.len(), DirectorySlot { id, settings, header: OnceLock::new() })
}

fn report_skipped_token(error: TokenError) {
    match &error {
        // All users share the system's token directory, and each can read only their own tokens. A denied
        // permission is therefore normal, and is only logged.
        TokenError::Io { error: cause, .. } if cause.kind() == ErrorKind::PermissionDenied => {
            log::write(Level::Warn, format_args!("a token is skipped: {error}"));
        }
        _ => print_once(&format!("a token is skipped: {error}")),
    }
}

fn unreadable_config(error: &ConfigError) -> Error {
    // p11-kit loads this library into the programs of all users, including users who may not read the
    // system's `softhsm2.conf`. Return the error to those programs, but don't clutter their output with it.
    if error.is_permission_denied() && std::env::var_os("SOFTHSM2_CONF").is_none() {
        return Error::new(ReturnCode::GENERAL_ERROR, error.to_string());
    }
    print_error(error.to_string())
}

/// Prints a message for the user, and returns it as a `CKR_GENERAL_ERROR`.
fn print_error(message: String) -> Error {
    print_once(&message);
    Error::new(ReturnCode::GENERAL_ERROR, message)
}

/// Prints a message unless this process has already printed it. Many programs call `C_Initialize` repeatedly.
fn print_once(message: &str) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    // A forked child may have copied the mutex in the locked state, so waiting for it could block forever. If
    // the mutex is locked, print the message anyway.
    let is_new = PRINTED.try_lock().map_or(true, |mut printed| printed.insert(message.to_owned()));
    if is_new {
        process_log::report_to_user(format_args!("{message}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks for the daemon of a token whose directory is at `path`, relative to this crate.
    fn has_daemon(path: &str) -> Result<bool, TokenError> {
        let directory = TokenDirectory::new(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
        Ok(token_daemon(&directory, 1, Path::new("strongroom"))?.is_some())
    }

    #[test]
    fn a_deleted_token_is_not_an_error() {
        assert!(matches!(has_daemon("deleted-token"), Ok(false)));
    }

    #[test]
    fn an_unreadable_token_is_an_error_with_its_path_and_cause() {
        // No system accepts a NUL in a path. Unlike a denied permission, that also fails for root.
        let Err(TokenError::Io { path, error }) = has_daemon("invalid\0token") else {
            panic!("the error is lost");
        };

        assert!(path.ends_with("invalid\0token"));
        assert_eq!(error.kind(), ErrorKind::InvalidInput);
    }
}
