//! Logging in and out, and changing passwords. A PIN is `user:password`, split at the first colon. Without a colon
//! it's the password of the role's default user. In a token directory a PIN is always that.

use cryptoki_sys::{CK_SLOT_ID, CK_USER_TYPE, CKU_CONTEXT_SPECIFIC, CKU_SO, CKU_USER};
use strongroom_client::pin::{exact, split_pin, without_mark};
use strongroom_client::{Route, SendOptions, process_log};
use strongroom_model::{Blob, Error, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{Login, Request};

use crate::abi::InBytes;
use crate::device::call_details;
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::token_directory::{self, token};

/// The most bytes in a PIN: a user's name, a colon and a password.
pub(crate) const MAX_PIN: usize = UserName::MAX_LEN + 1 + limits::MAX_PASSWORD;
/// The name of the officer that `C_InitToken` creates.
const OFFICER: &str = "admin";
/// The variable that has what the user enters on a twin's PIN pad. `strongroom run` sets it.
const PIN_PAD_VARIABLE: &str = "STRONGROOM_PIN";

/// `C_Login`.
pub(crate) fn login(session: &Session, user: CK_USER_TYPE, pin: InBytes<'_>) -> Result<()> {
    log_in(session, user, || Pin(&entered_pin(session, &pin)?).into_parts(ReturnCode::PIN_INCORRECT))
}

/// `C_LoginUser`. With a name, the PIN is the password alone. Without one, it has the same format as in `C_Login`.
pub(crate) fn login_user(
    session: &Session,
    user: CK_USER_TYPE,
    pin: InBytes<'_>,
    name: InBytes<'_>,
) -> Result<()> {
    log_in(session, user, || {
        let entered = entered_pin(session, &pin)?;
        let name = name.bytes()?;
        if name.is_empty() {
            return Pin(&entered).into_parts(ReturnCode::PIN_INCORRECT);
        }

        let name = std::str::from_utf8(name)
            .ok()
            .and_then(|name| name.parse().ok())
            .ok_or_else(|| Error::new(ReturnCode::PIN_INCORRECT, "the user's name is invalid"))?;

        // The variable of the PIN pad usually has the user's name before the password.
        let password = if pin.is_null() { Pin(&entered).of(Some(&name)) } else { entered };
        Ok((Some(name), password))
    })
}

/// Returns the PIN of a login: the application's, or for NULL the entry on a twin's PIN pad.
///
/// # Errors
///
/// `FUNCTION_CANCELED` if the PIN pad has no entry, and those of [`Pin::read`].
fn entered_pin(session: &Session, pin: &InBytes<'_>) -> Result<Blob> {
    if !pin.is_null() || !session.device().has_pin_pad() {
        return Ok(Blob::from(Pin::read(pin, ReturnCode::PIN_INCORRECT)?.0));
    }

    let Some(entry) = process_log::variable(PIN_PAD_VARIABLE) else {
        let message = format!("nothing was entered on the twin's PIN pad: set {PIN_PAD_VARIABLE} to the PIN");
        return Err(Error::new(ReturnCode::FUNCTION_CANCELED, message));
    };
    let entry = Blob::from(entry.into_encoded_bytes());
    Ok(Blob::from(Pin::within_limit(&entry, ReturnCode::PIN_INCORRECT)?.0))
}

/// Logs in with a name and a password. Without a name, logs in the role's default user.
fn log_in(
    session: &Session,
    user: CK_USER_TYPE,
    credentials: impl FnOnce() -> Result<(Option<UserName>, Blob)>,
) -> Result<()> {
    let role = match user {
        CKU_USER => Role::CryptoUser,
        CKU_SO => Role::Admin,
        CKU_CONTEXT_SPECIFIC => {
            let (name, password) = credentials()?;
            return authenticate(session, name, password);
        }
        _ => return Err(Error::new(ReturnCode::USER_TYPE_INVALID, format!("there is no user type {user}"))),
    };
    let (name, password) = credentials()?;
    let slot = session.slot();
    let _login = lock(&slot.login_lock);
    // In a forked child, the inherited login may have ended with the parent.
    session.client().renew_if_due();
    check_no_login(slot, role, name.as_ref())?;
    if role == Role::Admin {
        slot.login_state.start_officer_login()?;
    }

    let result = token::track_pin_check(slot, role, || {
        session
            .client()
            .login(session.handle(), Login { role, user: name.clone(), password: password.clone() })
    });
    if result.is_ok() {
        token::record_login(slot, Some((role, &password)));
        let login = Login { role, user: name.clone(), password: Blob::new() };
        call_details::record_request(session, &Request::Login(login), &[], None);
    }

    slot.set_user(result.is_ok().then_some((role, name)));
    // Another thread may have closed the last session before the login existed, so the login didn't end with it.
    if result.is_ok() && log_out_without_sessions(slot) {
        return Err(Error::new(
            ReturnCode::SESSION_CLOSED,
            "another thread closed the session in the meantime",
        ));
    }
    result
}

/// Authenticates the user for the active operation, whose key needs that for each use. Only the user who is logged in
/// can do that.
fn authenticate(session: &Session, name: Option<UserName>, password: Blob) -> Result<()> {
    let Some(key) = lock(&session.operations).key_needing_login() else {
        let message = "no active operation needs an authentication of its own";
        return Err(Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message));
    };
    let slot = session.slot();
    let (_, present) = slot.user().ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
    let default = || session.client().cluster().and_then(|cluster| cluster.default_user.clone());
    if name.is_some() && name != present.or_else(default) {
        let message = "only the user who is logged in can authenticate for an operation";
        return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
    }
    session.authenticate_for(key, password)
}

/// `C_Logout`.
pub(crate) fn logout(session: &Session) -> Result<()> {
    let slot = session.slot();
    let _login = lock(&slot.login_lock);
    let result = session.client().logout();
    slot.set_user(None);
    token::record_login(slot, None);
    result
}

/// Ends the login after the last session of a slot was closed.
pub(crate) fn end_with_last_session(slot: &Slot) {
    let _login = lock(&slot.login_lock);
    log_out_without_sessions(slot);
}

/// Ends the login if no session is open. Returns whether none is. The caller holds the slot's `login_lock`.
fn log_out_without_sessions(slot: &Slot) -> bool {
    // Another thread may have opened a session since.
    if slot.has_sessions() {
        return false;
    }
    if let Some(client) = slot.existing_client() {
        // It fails if no user is logged in any more, which is fine.
        let _ = client.logout();
        slot.set_user(None);
        token::record_login(slot, None);
    }
    true
}

/// `C_InitToken`. The label is 32 bytes, padded with spaces.
pub(crate) fn init_token(
    module: &Module,
    slot: CK_SLOT_ID,
    pin: InBytes<'_>,
    label: InBytes<'_>,
) -> Result<()> {
    let slot = module.slot(slot)?;
    let password = Pin::read(&pin, ReturnCode::PIN_LEN_RANGE)?.of_officer()?;
    if label.is_null() {
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "pLabel must not be NULL"));
    }
    // PyKCS11 passes a C string of any length. The bytes after its end aren't part of the label.
    let label = label.bytes()?.split(|byte| *byte == 0).next().unwrap_or_default();
    let _login = lock(&slot.login_lock);
    if slot.login_state.sessions() != (0, 0) {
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
    // Updates the token's information for the application's next call.
    client.probe()?;
    Ok(())
}

/// `C_InitPIN`.
pub(crate) fn init_pin(session: &Session, pin: InBytes<'_>) -> Result<()> {
    let (user, password) = Pin::read(&pin, ReturnCode::PIN_LEN_RANGE)?.into_parts(ReturnCode::PIN_INVALID)?;
    if session.slot().role() != Some(Role::Admin) {
        return Err(Error::new(
            ReturnCode::USER_NOT_LOGGED_IN,
            "log in as officer to set a user's first PIN",
        ));
    }
    session.call(Route::Any, &Request::InitPin { user, password })?;
    refresh(session);
    token::record_user_pin(session.slot())
}

/// `C_SetPIN`. The new PIN may contain the user's name, too.
pub(crate) fn set_pin(session: &Session, old: InBytes<'_>, new: InBytes<'_>) -> Result<()> {
    let old = Pin::read(&old, ReturnCode::PIN_INCORRECT)?;
    let new = Pin::read(&new, ReturnCode::PIN_LEN_RANGE)?;
    if !session.is_read_write() {
        return Err(Error::new(ReturnCode::SESSION_READ_ONLY, "only a read-write session can change a PIN"));
    }
    let slot = session.slot();
    let _login = lock(&slot.login_lock);
    let role = slot.role().unwrap_or(Role::CryptoUser);
    let (user, password) = old.into_parts(ReturnCode::PIN_INCORRECT)?;
    let new = new.of(user.as_ref());
    token::track_pin_check(slot, role, || {
        let login = Login { role, user: user.clone(), password: password.clone() };
        session.client().set_pin(session.handle(), login, new.clone())
    })?;
    token::record_login(slot, slot.role().map(|role| (role, &*new)));
    refresh(session);
    Ok(())
}

/// Returns `USER_ALREADY_LOGGED_IN` or `USER_ANOTHER_ALREADY_LOGGED_IN` if a user is logged in.
fn check_no_login(slot: &Slot, role: Role, name: Option<&UserName>) -> Result<()> {
    let Some((present, present_name)) = slot.user() else { return Ok(()) };
    // A login without a name may be that of the same user.
    let same_name = name.is_none() || present_name.is_none() || name == present_name.as_ref();
    let code = if present == role && same_name {
        ReturnCode::USER_ALREADY_LOGGED_IN
    } else {
        ReturnCode::USER_ANOTHER_ALREADY_LOGGED_IN
    };
    Err(Error::new(code, "log out first"))
}

/// Updates the token's information. The change itself has succeeded, so errors don't matter.
fn refresh(session: &Session) {
    let _ = session.client().probe();
}

/// A PIN from the application.
///
/// The module removes a byte-order mark only before a user's name, which can't have one. The password goes to the node as it is: only
/// the node can tell whether a line end belongs to it, and that in one attempt (`crates/crypto/src/password.rs`).
struct Pin<'a>(&'a [u8]);

impl<'a> Pin<'a> {
    /// Reads a PIN.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer; `too_long` for more than [`MAX_PIN`] bytes.
    fn read(pin: &InBytes<'a>, too_long: ReturnCode) -> Result<Self> {
        if pin.is_null() {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "pPin must not be NULL, since the token has no keypad for this call",
            ));
        }
        Self::within_limit(pin.bytes()?, too_long)
    }

    fn within_limit(pin: &'a [u8], too_long: ReturnCode) -> Result<Self> {
        if pin.len() > MAX_PIN {
            return Err(Error::new(too_long, format!("a PIN has at most {MAX_PIN} bytes")));
        }
        Ok(Self(pin))
    }

    /// Splits the PIN into the name before the first colon and the password after it.
    ///
    /// # Errors
    ///
    /// `invalid` for an invalid name.
    fn into_parts(self, invalid: ReturnCode) -> Result<(Option<UserName>, Blob)> {
        if token_directory::is_enabled() { Ok((None, exact(self.0))) } else { split_pin(self.0, invalid) }
    }

    /// Returns the password for the officer that `C_InitToken` creates.
    ///
    /// # Errors
    ///
    /// `PIN_INVALID` for another user's PIN.
    fn of_officer(self) -> Result<Blob> {
        match self.into_parts(ReturnCode::PIN_INVALID)? {
            (Some(name), _) if name.as_str() != OFFICER => {
                let message = format!(
                    "the officer of a new token is {OFFICER:?}; the PIN must be {OFFICER}:password, or a password \
                     without a colon"
                );
                Err(Error::new(ReturnCode::PIN_INVALID, message))
            }
            (_, password) => Ok(password),
        }
    }

    /// Returns the password without `name` and the colon before it.
    fn of(self, name: Option<&UserName>) -> Blob {
        if token_directory::is_enabled() {
            return exact(self.0);
        }
        let new = without_mark(self.0);
        let password = name.and_then(|name| {
            let (prefix, rest) = new.split_at_checked(name.as_str().len())?;
            rest.strip_prefix(b":").filter(|_| prefix.eq_ignore_ascii_case(name.as_str().as_bytes()))
        });
        Blob::from(password.unwrap_or(new))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(pin: &str) -> Result<(Option<String>, String)> {
        let (name, password) = Pin(pin.as_bytes()).into_parts(ReturnCode::PIN_INCORRECT)?;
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
        let new = |pin: &'static str, name: Option<&UserName>| Pin(pin.as_bytes()).of(name);
        assert_eq!(new("app:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("APP:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("\u{feff}app:new", Some(&app)), Blob::from(*b"new"));
        assert_eq!(new("apple:new", Some(&app)), Blob::from(*b"apple:new"));
        assert_eq!(new("app:new", None), Blob::from(*b"app:new"));
    }

    #[test]
    fn a_token_is_initialised_by_its_officer() {
        assert_eq!(Pin(b"admin:x").of_officer().unwrap(), Blob::from(*b"x"));
        assert_eq!(Pin(b"12345678").of_officer().unwrap(), Blob::from(*b"12345678"));
        assert_eq!(Pin(b"app:x").of_officer().unwrap_err().code, ReturnCode::PIN_INVALID);
    }

    #[test]
    fn a_pin_must_be_there() {
        // SAFETY: a null pointer isn't read.
        let none = unsafe { InBytes::new(std::ptr::null(), 0) };
        assert_eq!(
            Pin::read(&none, ReturnCode::PIN_LEN_RANGE).err().map(|error| error.code),
            Some(ReturnCode::ARGUMENTS_BAD)
        );
        let long = vec![b'x'; MAX_PIN + 1];
        // SAFETY: the bytes are there.
        let long = unsafe { InBytes::new(long.as_ptr(), crate::abi::ulong(long.len())) };
        assert_eq!(
            Pin::read(&long, ReturnCode::PIN_LEN_RANGE).err().map(|error| error.code),
            Some(ReturnCode::PIN_LEN_RANGE)
        );
    }
}
