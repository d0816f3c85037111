//! The form of a PIN: `user:password`, split at the first colon. Without a colon it's the password of the
//! role's default user.

use strongroom_model::{Blob, Error, Result, ReturnCode, UserName};

/// A byte-order mark. Programs read PINs from files that begin with one.
const MARK: &[u8] = "\u{feff}".as_bytes();

/// Splits a PIN into the name before the first colon and the password after it.
///
/// # Errors
///
/// `invalid` for an invalid name.
pub fn split_pin(pin: &[u8], invalid: ReturnCode) -> Result<(Option<UserName>, Blob)> {
    let Some(colon) = pin.iter().position(|byte| *byte == b':') else {
        return Ok((None, Blob::from(pin)));
    };
    let name = std::str::from_utf8(without_mark(&pin[..colon])).ok().and_then(|name| name.parse().ok());
    let message = "the text before the PIN's first colon isn't a valid user name; a PIN is user:password";
    let name = name.ok_or_else(|| Error::new(invalid, message))?;
    Ok((Some(name), Blob::from(&pin[colon + 1..])))
}

/// Removes a byte-order mark from the beginning of a text.
pub fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(MARK).unwrap_or(text)
}

/// Returns a password that matches only this PIN, as in SoftHSM. Nodes ignore a byte-order mark before a
/// password and line ends after it, so such a PIN gets a zero byte on each side.
pub fn exact(pin: &[u8]) -> Blob {
    if pin.starts_with(MARK) || pin.ends_with(b"\n") || pin.ends_with(b"\r") {
        return Blob::from([&[0], pin, &[0]].concat());
    }
    Blob::from(pin)
}
