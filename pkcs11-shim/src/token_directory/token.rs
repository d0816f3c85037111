//! Creates tokens, and keeps their headers up to date.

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

use super::{DirectorySlot, tell_once};
use crate::abi::narrow;
use crate::slot::Slot;
use crate::{slot, state};

const COMMON_FLAGS: u64 = CKF_RNG | CKF_LOGIN_REQUIRED | CKF_RESTORE_KEY_NOT_NEEDED;
/// What SoftHSM reports for the spare slot.
const BLANK: Header = Header {
    label: [b' '; 32],
    serial: [b' '; 16],
    flags: COMMON_FLAGS | CKF_SO_PIN_LOCKED | CKF_SO_PIN_TO_BE_CHANGED,
};

/// Returns the result of `C_GetTokenInfo`. Programs stop searching for their token at the first error, so
/// this also works for a token whose daemon can't start.
pub(crate) fn info(slot: &Slot) -> Result<CK_TOKEN_INFO> {
    if !slot.is_always_present() {
        slot.cluster_info()?;
    }

    let header = header(slot);
    Ok(CK_TOKEN_INFO {
        label: header.label,
        serialNumber: header.serial,
        flags: narrow(header.flags)?,
        ulMaxPinLen: narrow(limits::MAX_PASSWORD)?,
        ulMinPinLen: narrow(limits::MIN_PASSWORD)?,
        ..slot::info::base_token_info()
    })
}

/// Returns the present header of a slot's token.
fn header(slot: &Slot) -> Header {
    let read = daemon(slot).and_then(|daemon| daemon.directory().header().ok()?);
    read.or_else(|| slot.directory.as_ref()?.header.get().copied()).unwrap_or(BLANK)
}

/// `C_InitToken`. The caller holds the slot's `login_lock`.
pub(crate) fn initialize(slot: &Slot, softhsm: &DirectorySlot, pin: &Blob, label: &[u8]) -> Result<()> {
    if !(limits::MIN_PASSWORD..=limits::MAX_PASSWORD).contains(&pin.len()) {
        let message =
            format!("the SO PIN must have {} to {} bytes", limits::MIN_PASSWORD, limits::MAX_PASSWORD);
        return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
    }
    let header = Header { flags: COMMON_FLAGS | CKF_TOKEN_INITIALIZED, ..header(slot) }.with_label(label);
    let request = Request::InitToken { password: pin.clone(), label: header.name() };
    let Some(daemon) = daemon(slot) else { return create(slot, softhsm, header, &request) };
    track_pin_check(slot, Role::Admin, || slot.client()?.send(&request, SendOptions::default()).map(drop))?;
    slot.clear_cache();
    daemon.directory().write_header(&header).map_err(|error| unwritable(daemon.directory().path(), &error))
}

/// Makes a call that checks a PIN. In SoftHSM's place, this also sets the flag for a wrong PIN.
pub(crate) fn track_pin_check(slot: &Slot, role: Role, call: impl FnOnce() -> Result<()>) -> Result<()> {
    let Some(daemon) = daemon(slot) else { return call() };
    let result = call();

    let count_low = if role == Role::Admin { CKF_SO_PIN_COUNT_LOW } else { CKF_USER_PIN_COUNT_LOW };
    // A read-only token does without the flag.
    let _ = match &result {
        Ok(()) => change_flags(daemon, 0, count_low),
        Err(error) if error.code == ReturnCode::PIN_INCORRECT => change_flags(daemon, count_low, 0),
        _ => Ok(()),
    };
    result
}

/// Makes a call, and tells the user once if the call has changed a token that SoftHSM wrote.
pub(crate) fn with_change_notice(
    slot: &Slot,
    function: Function,
    call: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let Some(daemon) = daemon(slot).filter(|daemon| function.changes() && daemon.is_of_softhsm()) else {
        return call();
    };

    let overlay = daemon.directory().overlay();
    let before = files::stamp(&overlay).ok();
    call()?;

    // The file disappears when its last change is undone.
    if files::stamp(&overlay).is_ok_and(|after| Some(after) != before) {
        tell_once(&format!(
            "the token {}: SoftHSM won't see this program's changes, which are in strongroom.changes there and apply \
             only until `strongroom softhsm off`",
            daemon.directory().path().display()
        ));
    }
    if function.takes_pin() {
        // The handshake prints a warning if the old PIN couldn't be erased. The next call reports an error.
        let _ = daemon.reach();
    }
    Ok(())
}

/// Records the PIN of a login, or its end, if the module is in SoftHSM's place.
pub(crate) fn record_login(slot: &Slot, login: Option<(Role, &[u8])>) {
    if let Some(daemon) = daemon(slot) {
        daemon.set_login(login);
    }
}

/// Records that `C_InitPIN` has succeeded, if the module is in SoftHSM's place.
pub(crate) fn record_user_pin(slot: &Slot) -> Result<()> {
    let Some(daemon) = daemon(slot) else { return Ok(()) };
    change_flags(daemon, CKF_USER_PIN_INITIALIZED, CKF_USER_PIN_COUNT_LOW)
        .map_err(|error| unwritable(daemon.directory().path(), &error))
}

/// Creates the token of a spare slot. Other processes see it only when it's complete.
fn create(slot: &Slot, softhsm: &DirectorySlot, header: Header, request: &Request) -> Result<()> {
    let settings = &softhsm.settings;
    let failed = |error| unwritable(&settings.tokens, &error);
    let (directory, serial) =
        TokenDirectory::create(&settings.tokens, settings.config.umask).map_err(failed)?;
    let header = Header { serial, ..header };
    let fill = || {
        let daemon =
            TokenDaemon::new(directory.clone(), header.slot(), &settings.mode.command).map_err(failed)?;
        let config = settings.mode.client_config(&daemon)?;
        // The slot must stay a spare one if this fails. The connection keeps the daemon until there is a
        // header.
        let client = Client::new(config.clone());
        client.send(request, SendOptions::default())?;
        directory.write_header(&header).map_err(failed)?;
        slot.connect(config)
    };
    fill().inspect_err(|_| _ = fs::remove_dir_all(directory.path()))?;
    let _fork_guard = state::block_forks();
    let _ = softhsm.header.set(header);
    Ok(())
}

fn change_flags(daemon: &TokenDaemon, set: u64, cleared: u64) -> io::Result<()> {
    let header = daemon.directory().header().map_err(io::Error::other)?.ok_or(io::ErrorKind::NotFound)?;
    let flags = (header.flags | set) & !cleared;
    if flags == header.flags { Ok(()) } else { daemon.directory().write_header(&Header { flags, ..header }) }
}

fn daemon(slot: &Slot) -> Option<&TokenDaemon> {
    slot.existing_client()?.config().token.as_deref()
}

fn unwritable(directory: &std::path::Path, error: &io::Error) -> Error {
    let message = format!("a token can't be written in {}: {error}", directory.display());
    tell_once(&message);
    Error::new(ReturnCode::DEVICE_ERROR, message)
}
