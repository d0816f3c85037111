//! Creates tokens in SoftHSM mode, and maintains each token's header: its label, serial number and flags.
//!
//! Each token is a directory, and a daemon that starts on demand serves it. The last slot is a *spare slot*,
//! which has no token and no daemon until `C_InitToken` creates them.

use std::path::Path;
use std::{fs, io};

use cryptoki_sys::CK_TOKEN_INFO;
use strongroom_client::{Client, SendOptions, TokenDaemon};
use strongroom_model::ck::{
    CKF_LOGIN_REQUIRED, CKF_RESTORE_KEY_NOT_NEEDED, CKF_RNG, CKF_SO_PIN_COUNT_LOW, CKF_SO_PIN_LOCKED,
    CKF_SO_PIN_TO_BE_CHANGED, CKF_TOKEN_INITIALIZED, CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_INITIALIZED,
};
use strongroom_model::{Blob, Error, Function, Result, ReturnCode, Role, limits};
use strongroom_os::files;
use strongroom_softhsm_files::{Header, TokenDirectory};
use strongroom_wire::Request;

use super::{DirectorySlot, Settings, print_once};
use crate::abi::narrow;
use crate::slot::Slot;
use crate::{slot, state};

const COMMON_FLAGS: u64 = CKF_RNG | CKF_LOGIN_REQUIRED | CKF_RESTORE_KEY_NOT_NEEDED;
/// The header that SoftHSM reports for its spare slot.
const SPARE_HEADER: Header = Header {
    label: [b' '; 32],
    serial: [b' '; 16],
    flags: COMMON_FLAGS | CKF_SO_PIN_LOCKED | CKF_SO_PIN_TO_BE_CHANGED,
};

/// Returns the result of `C_GetTokenInfo` from the token's header.
///
/// Programs stop searching for their token at the first error. So this reads only the header, and succeeds
/// even if the token's daemon can't start.
pub(crate) fn info(slot: &Slot) -> Result<CK_TOKEN_INFO> {
    // A fault plan can simulate the token's removal, which the header doesn't show. So if there is a plan,
    // ask the daemon. The request fails if the token is absent, and its response isn't needed.
    if !slot.is_assumed_present() {
        slot.fetch_cluster_info()?;
    }

    let header = current_header(slot);
    Ok(CK_TOKEN_INFO {
        label: header.label,
        serialNumber: header.serial,
        flags: narrow(header.flags)?,
        ulMaxPinLen: narrow(limits::MAX_PASSWORD)?,
        ulMinPinLen: narrow(limits::MIN_PASSWORD)?,
        ..slot::info::base_token_info()
    })
}

/// Reads the header of a slot's token. If that fails, returns the header that the slot started with.
fn current_header(slot: &Slot) -> Header {
    if let Some(daemon) = token_daemon(slot)
        && let Ok(Some(header)) = daemon.directory().header()
    {
        return header;
    }

    let initial_header = slot.directory.as_ref().and_then(|directory| directory.header.get());
    initial_header.copied().unwrap_or(SPARE_HEADER)
}

/// Implements `C_InitToken`: creates a token in the spare slot, or resets an existing token. The caller must
/// hold the slot's `login_lock`.
pub(crate) fn initialize(
    slot: &Slot,
    directory_slot: &DirectorySlot,
    pin: &Blob,
    label: &[u8],
) -> Result<()> {
    if !(limits::MIN_PASSWORD..=limits::MAX_PASSWORD).contains(&pin.len()) {
        let message =
            format!("the SO PIN must have {} to {} bytes", limits::MIN_PASSWORD, limits::MAX_PASSWORD);
        return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
    }

    let header =
        Header { flags: COMMON_FLAGS | CKF_TOKEN_INITIALIZED, ..current_header(slot) }.with_label(label);
    let request = Request::InitToken { password: pin.clone(), label: header.name() };
    match token_daemon(slot) {
        Some(daemon) => reset(slot, daemon, &header, &request),
        None => create(slot, directory_slot, header, &request),
    }
}

/// Reinitializes an existing token. The daemon checks the security officer's PIN in `request`.
fn reset(slot: &Slot, daemon: &TokenDaemon, header: &Header, request: &Request) -> Result<()> {
    track_pin_check(slot, Role::Admin, || slot.client()?.send(request, SendOptions::default()).map(drop))?;
    slot.clear_cache();
    daemon
        .directory()
        .write_header(header)
        .map_err(|error| print_write_error(daemon.directory().path(), &error))
}

/// Runs `call`, which checks the PIN of `role`. In SoftHSM mode, a wrong PIN then sets the token's
/// `CKF_*_PIN_COUNT_LOW` flag, and a correct PIN clears it.
pub(crate) fn track_pin_check(slot: &Slot, role: Role, call: impl FnOnce() -> Result<()>) -> Result<()> {
    let Some(daemon) = token_daemon(slot) else { return call() };
    let result = call();

    let count_low = if role == Role::Admin { CKF_SO_PIN_COUNT_LOW } else { CKF_USER_PIN_COUNT_LOW };
    // Errors in storing `count_low` are ignored, so that a login also works on a read-only token.
    let _ = match &result {
        Ok(()) => change_flags(daemon, |flags| flags & !count_low),
        Err(error) if error.code == ReturnCode::PIN_INCORRECT => {
            change_flags(daemon, |flags| flags | count_low)
        }
        _ => Ok(()),
    };
    result
}

/// Runs `call`, the body of `function`, and warns the user about its effects on a token that SoftHSM wrote.
///
/// Changes to such a token go to a separate *overlay* file, so SoftHSM won't see them. And after a PIN
/// change, the old PIN may not have been erased.
pub(crate) fn run_with_change_warnings(
    slot: &Slot,
    function: Function,
    call: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let Some(daemon) = token_daemon(slot) else { return call() };
    let may_change_token = function.changes();
    let is_written_by_softhsm = daemon.is_written_by_softhsm();
    if !may_change_token || !is_written_by_softhsm {
        return call();
    }

    let overlay = daemon.directory().overlay_path();
    let stamp_before = files::stamp(&overlay).ok();
    call()?;

    // Warn if the call has written the overlay, the file of changes that SoftHSM doesn't read. A missing file
    // needs no warning: it's deleted when its last change is undone.
    if files::stamp(&overlay).is_ok_and(|stamp| Some(stamp) != stamp_before) {
        print_once(&format!(
            "the token {}: SoftHSM won't see this program's changes, which are stored in the token's file \
             strongroom.changes and apply only until `strongroom softhsm off`",
            daemon.directory().path().display()
        ));
    }

    if function.takes_pin() {
        // Repeat the handshake with the daemon, which prints a warning if the old PIN couldn't be erased. A
        // failed handshake is ignored, because the application's next call reports the error.
        let _ = daemon.reach();
    }
    Ok(())
}

/// Stores the role and PIN of a login for later handshakes with the token's daemon. Does nothing outside
/// SoftHSM mode.
pub(crate) fn record_login(slot: &Slot, role: Role, pin: &[u8]) {
    if let Some(daemon) = token_daemon(slot) {
        daemon.set_login(Some((role, pin)));
    }
}

/// Removes the PIN that [`record_login`] has stored.
pub(crate) fn record_logout(slot: &Slot) {
    if let Some(daemon) = token_daemon(slot) {
        daemon.set_login(None);
    }
}

/// Updates the token's flags after `C_InitPIN` has succeeded. Does nothing outside SoftHSM mode.
pub(crate) fn record_user_pin(slot: &Slot) -> Result<()> {
    let Some(daemon) = token_daemon(slot) else { return Ok(()) };
    change_flags(daemon, |flags| (flags | CKF_USER_PIN_INITIALIZED) & !CKF_USER_PIN_COUNT_LOW)
        .map_err(|error| print_write_error(daemon.directory().path(), &error))
}

/// Creates a token in the spare slot. Other processes see the token only once it's complete.
fn create(slot: &Slot, directory_slot: &DirectorySlot, header: Header, request: &Request) -> Result<()> {
    let settings = &directory_slot.settings;
    let (directory, serial) = TokenDirectory::create(&settings.tokens_path, settings.config.umask)
        .map_err(|error| print_write_error(&settings.tokens_path, &error))?;
    let header = Header { serial, ..header };

    if let Err(error) = populate(slot, settings, &directory, &header, request) {
        // Removing the incomplete token is best effort. The caller needs the original error.
        let _ = fs::remove_dir_all(directory.path());
        return Err(error);
    }

    // Block forks, so that no child copies `directory_slot.header` while it's half set. Setting succeeds,
    // because the slot has had no token, and thus no header, until now.
    let _fork_guard = state::block_forks();
    let _ = directory_slot.header.set(header);
    Ok(())
}

/// Initializes the token in a new, empty directory, and connects the slot to it.
fn populate(
    slot: &Slot,
    settings: &Settings,
    directory: &TokenDirectory,
    header: &Header,
    request: &Request,
) -> Result<()> {
    let daemon = TokenDaemon::new(directory.clone(), header.slot(), &settings.mode.command)
        .map_err(|error| print_write_error(&settings.tokens_path, &error))?;
    let config = settings.mode.client_config(&daemon)?;

    // The request goes through a temporary client, so that the slot still has no client and no token if the
    // request fails. The client's connection also keeps the daemon running until the header is written.
    let client = Client::new(config.clone());
    client.send(request, SendOptions::default())?;
    directory.write_header(header).map_err(|error| print_write_error(&settings.tokens_path, &error))?;

    slot.create_client(config)?;
    Ok(())
}

/// Applies `edit` to the flags in the token's header. Writes the header only if the flags change.
fn change_flags(daemon: &TokenDaemon, edit: impl FnOnce(u64) -> u64) -> io::Result<()> {
    let header = daemon.directory().header().map_err(io::Error::other)?.ok_or(io::ErrorKind::NotFound)?;
    let flags = edit(header.flags);
    if flags == header.flags {
        return Ok(());
    }
    daemon.directory().write_header(&Header { flags, ..header })
}

/// Returns the daemon of the slot's token, or `None` for a spare slot and outside SoftHSM mode.
fn token_daemon(slot: &Slot) -> Option<&TokenDaemon> {
    slot.existing_client()?.config().token.as_deref()
}

/// Prints that a token can't be written, and returns that message as a `CKR_DEVICE_ERROR`.
fn print_write_error(directory: &Path, error: &io::Error) -> Error {
    let message = format!("a token can't be written in {}: {error}", directory.display());
    print_once(&message);
    Error::new(ReturnCode::DEVICE_ERROR, message)
}
