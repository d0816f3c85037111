//! The module in SoftHSM's place, after `strongroom softhsm on`: its slots come from SoftHSM's token
//! directory. `docs/internals/softhsm-mode.md` explains the whole mode.

pub(crate) mod token;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;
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

/// What a slot has in SoftHSM's place.
#[derive(Clone)]
pub(crate) struct DirectorySlot {
    pub(crate) id: u64,
    settings: Arc<Settings>,
    /// The token's first header, for the time after its directory was moved or deleted.
    header: OnceLock<Header>,
}

/// What `C_Initialize` has read.
struct Settings {
    config: Config,
    /// The absolute path of the tokens, since the application may change its working directory.
    tokens: PathBuf,
    mode: &'static Mode,
}

/// What `strongroom softhsm on` has put beside this library.
pub(crate) struct Mode {
    /// The command that serves tokens.
    command: PathBuf,
    defaults: BuildDefaults,
    /// The twin of SoftHSM itself, after `--strict`.
    twin: Option<PathBuf>,
}

impl Mode {
    /// Returns the configuration for a token's client. The twin of a run comes first.
    fn client_config(&self, daemon: &Arc<TokenDaemon>) -> Result<ClusterConfig> {
        let config = daemon.client_config()?;
        if config.twin.is_some() || self.twin.is_none() {
            return Ok(config);
        }
        Ok(ClusterConfig { twin: self.twin.clone(), weak_defaults: true, ..config })
    }
}

impl DirectorySlot {
    /// Returns the content of `softhsm2.conf`.
    pub(crate) fn config(&self) -> &Config {
        &self.settings.config
    }
}

/// Returns the mode, if `strongroom softhsm on` has put this library into its place.
pub(crate) fn mode() -> Option<&'static Mode> {
    static MODE: OnceLock<Option<Mode>> = OnceLock::new();
    if MODE.get().is_none() {
        let found = library_path().map(|library| Switch { library }).and_then(|switch| {
            Some(Mode { command: switch.command()?, defaults: switch.defaults(), twin: switch.twin() })
        });
        if found.is_some() {
            leniency::enable();
        }

        let _fork_guard = state::block_forks();
        let _ = MODE.set(found);
    }
    MODE.get()?.as_ref()
}

/// Refuses to wait for a slot's event after `on --strict`. That call has no slot, and so no device.
pub(crate) fn check_blocking_wait(blocks: bool) -> Result<()> {
    if blocks && is_strict() {
        return Err(Error::new(
            ReturnCode::FUNCTION_NOT_SUPPORTED,
            "`softhsm on --strict` needs CKF_DONT_BLOCK",
        ));
    }
    Ok(())
}

/// Reports whether a slot imitates SoftHSM, and not the twin of another device.
pub(crate) fn imitates_softhsm(slot: &Slot) -> bool {
    let twin = slot.existing_client().and_then(|client| client.config().twin.as_ref());
    twin.is_none() || twin == mode().and_then(|mode| mode.twin.as_ref())
}

/// Tells the user why there are no tokens, if this library only has SoftHSM's name.
pub(crate) fn warn_if_copied() {
    if let Some(path) = library_path().filter(|path| path.ends_with("libsofthsm2.so")) {
        tell_once(&format!(
            "{} is a copy of Strongroom's module, which doesn't read softhsm2.conf: link to the switched library \
             instead, or name the copy in `strongroom softhsm on --path`",
            path.display()
        ));
    }
}

/// Reports whether the module is in SoftHSM's place.
pub(crate) fn is_enabled() -> bool {
    mode().is_some()
}

/// Reports whether the module was put there with `--strict`.
pub(crate) fn is_strict() -> bool {
    mode().is_some_and(|mode| mode.twin.is_some())
}

/// Reports whether `library.reset_on_fork` is set for these slots.
pub(crate) fn resets_on_fork(slots: &[Arc<Slot>]) -> bool {
    slots.first().and_then(|slot| slot.directory.as_ref()).is_some_and(|slot| slot.config().resets_on_fork)
}

/// Returns a slot for each token, and a spare one.
///
/// # Errors
///
/// `GENERAL_ERROR` if the configuration or the directory of the tokens can't be read.
pub(crate) fn slots(mode: &'static Mode) -> Result<Vec<Slot>> {
    let file = mode.defaults.config_path();
    let config = Config::read(&file).map_err(|error| unreadable_config(&error))?;
    let settings = Arc::new(Settings { tokens: mode.defaults.tokens(&config), config, mode });
    let tokens = TokenDirectory::list(&settings.tokens, skip).map_err(|error| {
        failure(format!("{error}; create it, or change directories.tokendir in {}", file.display()))
    })?;

    let mut slots = Vec::new();
    let mut lowest_free = 0;
    for (directory, header) in tokens {
        // Somebody has just deleted it.
        let Ok(daemon) = TokenDaemon::new(directory, header.slot(), &mode.command) else { continue };
        // A copy of a token has the same serial number.
        let id = header.slot().max(lowest_free);
        lowest_free = id + 1;
        let slot = Slot::from_directory(
            slots.len(),
            DirectorySlot { id, settings: settings.clone(), header: header.into() },
        );
        slot.connect(mode.client_config(&daemon)?)?;
        slots.push(slot);
    }
    slots.push(spare(&slots.iter().map(Slot::id).collect::<Vec<_>>(), settings));
    Ok(slots)
}

/// Returns a new spare slot if the last one has got a token.
pub(crate) fn next_spare(slots: &[Arc<Slot>]) -> Option<Slot> {
    let last = slots.last().filter(|slot| !slot.is_spare())?.directory.as_ref()?;
    Some(spare(&slots.iter().map(|slot| slot.id()).collect::<Vec<_>>(), last.settings.clone()))
}

/// Returns the mechanisms of a spare slot, which has no node to ask.
pub(crate) fn spare_mechanisms() -> Arc<[MechanismEntry]> {
    let entries = MECHANISMS.iter().map(|spec| MechanismEntry {
        kind: spec.kind.0,
        min_key: spec.min_key,
        max_key: spec.max_key,
        flags: spec.purposes.0,
    });
    entries.collect()
}

/// Returns the slot after those with these IDs. Its ID is their number.
fn spare(taken: &[u64], settings: Arc<Settings>) -> Slot {
    let mut id = taken.len() as u64;
    while taken.contains(&id) {
        id += 1;
    }
    Slot::from_directory(taken.len(), DirectorySlot { id, settings, header: OnceLock::new() })
}

fn skip(error: TokenError) {
    match &error {
        // Users share the system's directory, and each sees only their own tokens.
        TokenError::Io { error: cause, .. } if cause.kind() == ErrorKind::PermissionDenied => {
            log::write(Level::Warn, format_args!("a token is skipped: {error}"));
        }
        _ => tell_once(&format!("a token is skipped: {error}")),
    }
}

fn unreadable_config(error: &ConfigError) -> Error {
    // p11-kit loads this library into the programs of all users, including those who may not use SoftHSM.
    if error.is_permission_denied() && std::env::var_os("SOFTHSM2_CONF").is_none() {
        return Error::new(ReturnCode::GENERAL_ERROR, error.to_string());
    }
    failure(error.to_string())
}

fn failure(message: String) -> Error {
    tell_once(&message);
    Error::new(ReturnCode::GENERAL_ERROR, message)
}

/// Prints a line unless this process has. Many programs call `C_Initialize` several times.
fn tell_once(message: &str) {
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    // After a fork the lock may stay taken.
    if TOLD.try_lock().map_or(true, |mut told| told.insert(message.to_owned())) {
        process_log::tell_user(format_args!("{message}"));
    }
}
