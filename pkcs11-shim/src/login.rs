//! The PKCS#11 functions that log in and out, initialize a token, and set PINs.
//!
//! A PIN has the form `user:password`, and is split at the first colon. A PIN without a colon is the password
//! of the role's default user. In SoftHSM mode ([`token_directory`]), the whole PIN is always the default
//! user's password.

use cryptoki_sys::{CK_SLOT_ID, CK_USER_TYPE, CKU_CONTEXT_SPECIFIC, CKU_SO, CKU_USER};
use strongroom_client::pin::{exact, split_pin, without_mark};
use strongroom_client::{Route, SendOptions, process_log};
use strongroom_model::{Blob, Error, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{Login, Request};

use crate::abi::InBytes;
use crate::device::call_details;
use crate::module::Module;
use crate::session::{Session, closed_concurrently};
use crate::slot::Slot;
use crate::sync::lock;
use crate::token_directory::{self, token};

/// The maximum length of a PIN in bytes: a user's name, a colon and a password.
pub(crate) const MAX_PIN_LEN: usize = UserName::MAX_LEN + 1 + limits::MAX_PASSWORD;
/// The name of the officer that `C_InitToken` creates.
const OFFICER: &str = "admin";
/// The environment variable that simulates input on the PIN pad of an imitated device. `strongroom run` sets
/// it.
const PIN_PAD_VARIABLE: &str = "STRONGROOM_PIN";

/// A user's name and password. Without a name, the password is that of the role's default user.
type Credentials = (Option<UserName>, Blob);

/// Implements `C_Login`.
pub(crate) fn login(session: &Session, user: CK_USER_TYPE, pin: InBytes<'_>) -> Result<()> {
    log_in_as(session, user, || Pin(&entered_pin(session, &pin)?).into_credentials(ReturnCode::PIN_INCORRECT))
}

/// Implements `C_LoginUser`. With a user name, the PIN is only the password. With an empty name, the PIN has
/// the same format as in `C_Login`.
pub(crate) fn login_user(
    session: &Session,
    user: CK_USER_TYPE,
    pin: InBytes<'_>,
    name: InBytes<'_>,
) -> Result<()> {
    log_in_as(session, user, || {
        let entered = entered_pin(session, &pin)?;
        let name = name.bytes()?;
        if name.is_empty() {
            return Pin(&entered).into_credentials(ReturnCode::PIN_INCORRECT);
        }

        let name = std::str::from_utf8(name)
            .ok()
            .and_then(|name| name.parse().ok())
            .ok_or_else(|| Error::new(ReturnCode::PIN_INCORRECT, "the user's name is invalid"))?;

        // With a NULL PIN, the input comes from the PIN pad's environment variable. That value usually starts
        // with `name:`, which isn't part of the password.
        let password = if pin.is_null() { Pin(&entered).without_name(Some(&name)) } else { entered };
        Ok((Some(name), password))
    })
}

/// Returns the PIN for a login. If the application passes NULL and the imitated device has a PIN pad, the PIN
/// comes from [`PIN_PAD_VARIABLE`].
///
/// # Errors
///
/// `CKR_FUNCTION_CANCELED` if that variable is needed but unset, and the errors of [`Pin::read`].
fn entered_pin(session: &Session, pin: &InBytes<'_>) -> Result<Blob> {
    if !pin.is_null() || !session.device().has_pin_pad() {
        let Pin(bytes) = Pin::read(pin, ReturnCode::PIN_INCORRECT)?;
        return Ok(Blob::from(bytes));
    }

    let Some(entry) = process_log::variable(PIN_PAD_VARIABLE) else {
        let message = format!("nothing was entered on the twin's PIN pad: set {PIN_PAD_VARIABLE} to the PIN");
        return Err(Error::new(ReturnCode::FUNCTION_CANCELED, message));
    };
    let entry = Blob::from(entry.into_encoded_bytes());
    let Pin(bytes) = Pin::within_limit(&entry, ReturnCode::PIN_INCORRECT)?;
    Ok(Blob::from(bytes))
}

/// Does the work of `C_Login` and `C_LoginUser`. `credentials` is called only after the user type has been
/// validated.
fn log_in_as(
    session: &Session,
    user_type: CK_USER_TYPE,
    credentials: impl FnOnce() -> Result<Credentials>,
) -> Result<()> {
    let role = match user_type {
        CKU_USER => Role::CryptoUser,
        CKU_SO => Role::Admin,
        CKU_CONTEXT_SPECIFIC => {
            let (name, password) = credentials()?;
            return authenticate_for_operation(session, name, password);
        }
        _ => {
            return Err(Error::new(
                ReturnCode::USER_TYPE_INVALID,
                format!("there is no user type {user_type}"),
            ));
        }
    };
    let (name, password) = credentials()?;

    let slot = session.slot();
    let _login_guard = lock(&slot.login_lock);
    // In a forked child, the inherited login may have ended with the parent. Renew the ticket, which is the
    // client's proof of that login, so that the check below doesn't see a login that has ended.
    session.client().renew_if_due();
    check_logged_out(slot, role, name.as_ref())?;
    if role == Role::Admin {
        slot.login_state.start_officer_login()?;
    }

    let result = token::track_pin_check(slot, role, || {
        let login = Login { role, user: name.clone(), password: password.clone() };
        session.client().login(session.handle(), login)
    });
    if let Err(error) = result {
        slot.set_user(None);
        return Err(error);
    }

    token::record_login(slot, role, &password);
    // `Client::login` bypasses the session's code that records requests, so record this one here.
    let login_without_password = Login { role, user: name.clone(), password: Blob::new() };
    call_details::record_request(session, &Request::Login(login_without_password), &[], None);
    slot.set_user(Some((role, name)));

    // Closing a slot's last session logs the user out. If another thread did that during the request, it
    // found no login yet, so this thread must log out instead.
    if log_out_if_no_sessions(slot) {
        return Err(closed_concurrently());
    }
    Ok(())
}

/// Handles a `CKU_CONTEXT_SPECIFIC` login, which authorizes one use of the active operation's key. The
/// credentials must be those of the user who is logged in.
fn authenticate_for_operation(session: &Session, name: Option<UserName>, password: Blob) -> Result<()> {
    let Some(key) = lock(&session.operations).key_needing_login() else {
        let message = "no active operation needs a context-specific login";
        return Err(Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message));
    };

    let (_, current_name) = session.slot().user().ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
    if name.is_some() && name != current_name.or_else(|| default_user(session)) {
        let message = "only the user who is logged in can authenticate for an operation";
        return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
    }

    session.authenticate_for(key, password)
}

fn default_user(session: &Session) -> Option<UserName> {
    session.client().cluster()?.default_user.clone()
}

/// Implements `C_Logout`. The module drops its record of the login even if the request fails.
pub(crate) fn logout(session: &Session) -> Result<()> {
    let slot = session.slot();
    let _login_guard = lock(&slot.login_lock);

    let result = session.client().logout();
    slot.set_user(None);
    token::record_logout(slot);
    result
}

/// Logs the user out after the slot's last session has been closed.
pub(crate) fn log_out_after_last_session(slot: &Slot) {
    let _login_guard = lock(&slot.login_lock);
    // The session count is checked again, since another thread may have opened a session in the meantime.
    log_out_if_no_sessions(slot);
}

/// Logs the user out and returns true, unless the slot has an open session. The caller must hold the slot's
/// `login_lock`.
fn log_out_if_no_sessions(slot: &Slot) -> bool {
    if slot.has_sessions() {
        return false;
    }

    if let Some(client) = slot.existing_client() {
        // The logout fails if the user is already logged out, which is the state that we want.
        let _ = client.logout();
        slot.set_user(None);
        token::record_logout(slot);
    }
    true
}

/// Implements `C_InitToken`. `label` has 32 bytes, padded with spaces.
pub(crate) fn init_token(
    module: &Module,
    slot: CK_SLOT_ID,
    pin: InBytes<'_>,
    label: InBytes<'_>,
) -> Result<()> {
    let slot = module.slot(slot)?;
    let password = Pin::read(&pin, ReturnCode::PIN_LEN_RANGE)?.into_officer_password()?;
    if label.is_null() {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pLabel must not be NULL"));
    }
    // Some bindings pass a C string instead of a padded field, so the label ends at the first zero byte.
    let label = label.bytes()?.split(|byte| *byte == 0).next().unwrap_or_default();

    let _login_guard = lock(&slot.login_lock);
    if slot.has_sessions() {
        let message = "close all sessions before you initialize the token";
        return Err(Error::new(ReturnCode::SESSION_EXISTS, message));
    }
    if let Some(directory) = &slot.directory {
        return token::initialize(slot, directory, &password, label);
    }

    let label = String::from_utf8_lossy(label).trim_end_matches(' ').to_owned();
    let client = slot.client()?;
    client.send(&Request::InitToken { password, label }, SendOptions::default())?;
    slot.clear_cache();

    // Refresh the client's copy of the token information, so that the application's next call sees the
    // change.
    client.probe()?;
    Ok(())
}

/// Implements `C_InitPIN`.
pub(crate) fn init_pin(session: &Session, pin: InBytes<'_>) -> Result<()> {
    let (user, password) =
        Pin::read(&pin, ReturnCode::PIN_LEN_RANGE)?.into_credentials(ReturnCode::PIN_INVALID)?;
    if session.slot().role() != Some(Role::Admin) {
        return Err(Error::new(
            ReturnCode::USER_NOT_LOGGED_IN,
            "log in as an officer to set a user's first PIN",
        ));
    }

    session.call(Route::Any, &Request::InitPin { user, password })?;
    refresh_token_info(session);
    token::record_user_pin(session.slot())
}

/// Implements `C_SetPIN`. The new PIN may repeat the user's name from the old PIN.
pub(crate) fn set_pin(session: &Session, old: InBytes<'_>, new: InBytes<'_>) -> Result<()> {
    let old = Pin::read(&old, ReturnCode::PIN_INCORRECT)?;
    let new = Pin::read(&new, ReturnCode::PIN_LEN_RANGE)?;
    if !session.is_read_write() {
        return Err(Error::new(ReturnCode::SESSION_READ_ONLY, "only a read-write session can change a PIN"));
    }

    let slot = session.slot();
    let _login_guard = lock(&slot.login_lock);
    let role = slot.role().unwrap_or(Role::CryptoUser);
    let (user, old_password) = old.into_credentials(ReturnCode::PIN_INCORRECT)?;
    let new_password = new.without_name(user.as_ref());

    token::track_pin_check(slot, role, || {
        let login = Login { role, user: user.clone(), password: old_password.clone() };
        session.client().set_pin(session.handle(), login, new_password.clone())
    })?;

    // SoftHSM mode keeps the PIN of the current login, if there is one. Replace it with the new PIN.
    match slot.role() {
        Some(role) => token::record_login(slot, role, &new_password),
        None => token::record_logout(slot),
    }
    refresh_token_info(session);
    Ok(())
}

/// Fails with `CKR_USER_ALREADY_LOGGED_IN` or `CKR_USER_ANOTHER_ALREADY_LOGGED_IN` if a user is logged in.
/// `role` and `name` describe the user who is trying to log in.
fn check_logged_out(slot: &Slot, role: Role, name: Option<&UserName>) -> Result<()> {
    let Some((current_role, current_name)) = slot.user() else { return Ok(()) };

    // If either login has no name, it refers to the default user, who may be the same user.
    let may_be_same_name = name.is_none() || current_name.is_none() || name == current_name.as_ref();
    let code = if current_role == role && may_be_same_name {
        ReturnCode::USER_ALREADY_LOGGED_IN
    } else {
        ReturnCode::USER_ANOTHER_ALREADY_LOGGED_IN
    };
    Err(Error::new(code, "log out first"))
}

/// Refreshes the client's copy of the token information after a PIN change. Errors are ignored, because the
/// change itself has succeeded.
fn refresh_token_info(session: &Session) {
    let _ = session.client().probe();
}

/// A PIN from the application.
///
/// The module strips a byte-order mark only in front of a user's name, which can't contain one. It sends the
/// password unchanged. A trailing newline may or may not be part of the password, and only the node can
/// decide that within a single login attempt (`crates/crypto/src/password/mod.rs`).
struct Pin<'a>(&'a [u8]);

impl<'a> Pin<'a> {
    /// Borrows a PIN from the application's memory.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer, and `too_long_code` for more than [`MAX_PIN_LEN`] bytes.
    fn read(pin: &InBytes<'a>, too_long_code: ReturnCode) -> Result<Self> {
        if pin.is_null() {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "pPin must not be NULL, since the token has no keypad for this call",
            ));
        }
        Self::within_limit(pin.bytes()?, too_long_code)
    }

    fn within_limit(pin: &'a [u8], too_long_code: ReturnCode) -> Result<Self> {
        if pin.len() > MAX_PIN_LEN {
            return Err(Error::new(too_long_code, format!("a PIN can have at most {MAX_PIN_LEN} bytes")));
        }
        Ok(Self(pin))
    }

    /// Splits the PIN into the name before the first colon and the password after it.
    ///
    /// # Errors
    ///
    /// `invalid_name_code` if the text before the colon isn't a valid user name.
    fn into_credentials(self, invalid_name_code: ReturnCode) -> Result<Credentials> {
        if token_directory::is_enabled() {
            return Ok((None, exact(self.0)));
        }
        split_pin(self.0, invalid_name_code)
    }

    /// Returns the password for the officer that `C_InitToken` creates.
    ///
    /// # Errors
    ///
    /// `CKR_PIN_INVALID` if the PIN names a user other than [`OFFICER`].
    fn into_officer_password(self) -> Result<Blob> {
        let (name, password) = self.into_credentials(ReturnCode::PIN_INVALID)?;
        if name.is_some_and(|name| name.as_str() != OFFICER) {
            let message = format!(
                "the officer of a new token is {OFFICER:?}; the PIN must be {OFFICER}:password, or a password \
                 without a colon"
            );
            return Err(Error::new(ReturnCode::PIN_INVALID, message));
        }
        Ok(password)
    }

    /// Returns the PIN as a password. If the PIN starts with `name` and a colon, that prefix is removed,
    /// except in SoftHSM mode.
    fn without_name(self, name: Option<&UserName>) -> Blob {
        if token_directory::is_enabled() {
            return exact(self.0);
        }

        let pin = without_mark(self.0);
        if let Some(name) = name
            && let Some((prefix, [b':', password @ ..])) = pin.split_at_checked(name.as_str().len())
            && prefix.eq_ignore_ascii_case(name.as_str().as_bytes())
        {
            return Blob::from(password);
        }
        Blob::from(pin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(pin: &str) -> Result<(Option<String>, String)> {
        let (name, password) = Pin(pin.as_bytes()).into_credentials(ReturnCode::PIN_INCORRECT)?;
        Ok((name.map(String::from), String::from_utf8(password.to_vec()).unwrap()))
    }

    #[test]
    fn a_pin_is_split_at_its_first_colon() {
        let named = |name: &str, password: &str| (Some(name.to_owned()), password.to_owned());
        assert_eq!(parts("app:secret").unwrap(), named("app", "secret"));
        assert_eq!(parts("App:a:b: ").unwrap(), named("app", "a:b: "));
        assert_eq!(parts("app:").unwrap(), named("app", ""));
        assert_eq!(parts("1234").unwrap(), (None, "1234".to_owned()));
        assert_eq!(parts("").unwrap(), (None, String::new()));
        assert_eq!(parts("\u{feff}app:secret\n").unwrap(), named("app", "secret\n"));
        assert_eq!(parts("\u{feff}1234").unwrap(), (None, "\u{feff}1234".to_owned()));
        for pin in [":x", "no spaces:x", "\u{e4}:x"] {
            assert_eq!(parts(pin).unwrap_err().code, ReturnCode::PIN_INCORRECT, "{pin}");
        }
    }

    #[test]
    fn a_new_pin_may_repeat_the_name() {
        let app: UserName = "app".parse().unwrap();
        let new = |pin: &'static str, name: Option<&UserName>| Pin(pin.as_bytes()).without_name(name);
        assert_eq!(new("app:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("APP:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("\u{feff}app:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("apple:new", Some(&app)), Blob::from(*b"apple:new"));
        assert_eq!(new("app:new", None), Blob::from(*b"app:new"));
    }

    #[test]
    fn a_token_is_initialised_by_its_officer() {
        assert_eq!(Pin(b"admin:x").into_officer_password().unwrap(), Blob::from(*b"x"));
        assert_eq!(Pin(b"12345678").into_officer_password().unwrap(), Blob::from(*b"12345678"));
        assert_eq!(Pin(b"app:x").into_officer_password().unwrap_err().code, ReturnCode::PIN_INVALID);
    }

    #[test]
    fn a_pin_must_be_there() {
        // SAFETY: `InBytes::new` accepts a null pointer, and never reads through it.
        let none = unsafe { InBytes::new(std::ptr::null(), 0) };
        assert_eq!(
            Pin::read(&none, ReturnCode::PIN_LEN_RANGE).err().map(|error| error.code),
            Some(ReturnCode::ARGUMENTS_BAD)
        );
        let long = vec![b'x'; MAX_PIN_LEN + 1];
        // SAFETY: The pointer and the length are those of a vector that outlives the wrapper.
        let long = unsafe { InBytes::new(long.as_ptr(), crate::abi::ulong(long.len())) };
        assert_eq!(
            Pin::read(&long, ReturnCode::PIN_LEN_RANGE).err().map(|error| error.code),
            Some(ReturnCode::PIN_LEN_RANGE)
        );
    }
}
