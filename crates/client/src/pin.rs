//! Parses PKCS#11 PINs. A PIN has the form `user:password`, and is split at the first colon. A PIN without a
//! colon is the password of the role's default user.

use strongroom_model::{Blob, Error, Result, ReturnCode, UserName};

/// The UTF-8 byte-order mark. A PIN may start with it if the application read the PIN from a text file.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Splits a PIN into the user name, if it has one, and the password.
///
/// # Errors
///
/// Returns an error with the code `error_code` if the text before the first colon isn't a valid user name.
pub fn split_pin(pin: &[u8], error_code: ReturnCode) -> Result<(Option<UserName>, Blob)> {
    let Some(colon) = pin.iter().position(|byte| *byte == b':') else {
        return Ok((None, Blob::from(pin)));
    };

    let name = std::str::from_utf8(without_mark(&pin[..colon])).ok().and_then(|name| name.parse().ok());
    let Some(name) = name else {
        let message = "the text before the PIN's first colon isn't a valid user name; a PIN is user:password";
        return Err(Error::new(error_code, message));
    };
    Ok((Some(name), Blob::from(&pin[colon + 1..])))
}

/// Strips a leading byte-order mark, if there is one.
pub fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)
}

/// Converts a PIN to a password that matches only the exact same bytes, which is how SoftHSM compares PINs.
///
/// Nodes ignore a byte-order mark before a password, and line endings after it. A PIN that has either one is
/// therefore wrapped in zero bytes. Those characters are then in the middle, where nodes don't ignore them.
pub fn exact(pin: &[u8]) -> Blob {
    if pin.starts_with(BYTE_ORDER_MARK) || pin.ends_with(b"\n") || pin.ends_with(b"\r") {
        return Blob::from([&[0], pin, &[0]].concat());
    }
    Blob::from(pin)
}
