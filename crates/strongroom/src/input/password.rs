//! Generates, reads and asks for passwords.

use std::cell::RefCell;
use std::io::{self, IsTerminal, Read, Write};
use std::sync::{Arc, OnceLock};

use strongroom_crypto::{password, random};
use strongroom_model::{Blob, UserName};
use strongroom_os::terminal::SecretInput;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};
use crate::{cloudhsm_cli, input};

/// The longest PIN, `user:password`, that all common clients read, in bytes.
pub(crate) const PORTABLE_PIN_LEN: usize = 31;
/// The number of characters in a generated password: 119 bits.
const GENERATED_LENGTH: usize = 20;
/// The fewest characters, if the user's name leaves no room for more: 71 bits.
const MIN_GENERATED_LENGTH: usize = 12;
/// The capacity for a line with a password. The buffer never grows, so that no copy stays in memory.
const LINE_CAPACITY: usize = 1024;
const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// A password on the command line, or `-` for standard input.
#[derive(Clone)]
pub(crate) struct PasswordArg {
    given: Zeroizing<String>,
    /// The line from standard input. Clones share it, so that all tokens of a seed need only one.
    line: Arc<OnceLock<Zeroizing<String>>>,
}

impl From<&str> for PasswordArg {
    fn from(text: &str) -> Self {
        Self { given: Zeroizing::new(text.to_string()), line: Arc::default() }
    }
}

impl std::fmt::Debug for PasswordArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a password")
    }
}

thread_local! {
    /// The password line that interactive mode has read for the current command.
    static NEXT_PASSWORD: RefCell<Option<Zeroizing<String>>> = const { RefCell::new(None) };
}

/// Sets the password line for the next command.
pub(crate) fn set_pending_line(line: Option<Zeroizing<String>>) {
    NEXT_PASSWORD.set(line);
}

/// Reads a password from the next line of standard input.
pub(crate) fn next_line() -> Result<Zeroizing<String>, CliError> {
    input::next_line()?
        .ok_or_else(|| CliError::new(ErrorCode::Input, "standard input has no password: it has ended"))
}

impl PasswordArg {
    /// Reports whether the password comes from standard input, where others don't see it.
    pub(crate) fn is_from_stdin(&self) -> bool {
        self.given.as_str() == "-"
    }

    /// Returns a password that is being set, without what a file added to it ([`password::typed`]).
    pub(crate) fn read_new(&self) -> Result<Zeroizing<String>, CliError> {
        Ok(typed(&self.read()?))
    }

    /// Returns the password for a login, for `-` from standard input. A byte-order mark and line ends stay, because only a node knows
    /// whether the user's password has them.
    pub(crate) fn read(&self) -> Result<Zeroizing<String>, CliError> {
        if !self.is_from_stdin() {
            return Ok(self.given.clone());
        }
        if let Some(line) = self.line.get() {
            return Ok(line.clone());
        }

        let line = match NEXT_PASSWORD.take() {
            Some(line) => line,
            None if io::stdin().is_terminal() => ask("the password")?,
            None => next_line()?,
        };
        Ok(self.line.get_or_init(|| line).clone())
    }
}

/// Generates a password of letters and digits. The user's PIN fits [`PORTABLE_PIN_LEN`], unless that would
/// make the password weak.
pub(crate) fn generate(user: &UserName) -> Zeroizing<String> {
    let length = generated_length(user);

    let mut password = Zeroizing::new(String::with_capacity(length));
    while password.len() < length {
        // Only bytes below the largest multiple of 62 are used, so that all characters are equally likely.
        for byte in random::blob(length).iter().filter(|byte| **byte < 248).take(length - password.len()) {
            password.push(ALPHABET[usize::from(*byte % 62)].into());
        }
    }
    password
}

/// Returns whether [`generate`] could have returned this password.
pub(crate) fn looks_generated(user: &UserName, password: &str) -> bool {
    password.len() == generated_length(user) && password.bytes().all(|byte| ALPHABET.contains(&byte))
}

fn generated_length(user: &UserName) -> usize {
    let room = PORTABLE_PIN_LEN.saturating_sub(user.as_str().len() + 1);
    if (MIN_GENERATED_LENGTH..GENERATED_LENGTH).contains(&room) { room } else { GENERATED_LENGTH }
}

/// Asks for a password at the terminal, without echo.
pub(crate) fn ask(what: &str) -> Result<Zeroizing<String>, CliError> {
    prompt("Enter", what)
}

fn prompt(verb: &str, what: &str) -> Result<Zeroizing<String>, CliError> {
    let no_terminal =
        |_| CliError::new(ErrorCode::Input, format!("{what}: there is no terminal to prompt on"));
    let mut terminal = SecretInput::open().map_err(no_terminal)?;
    let asked = write!(terminal, "{verb} {what}: ").and_then(|()| read_typed(&mut terminal));
    // The terminal needs its echo back even after an error.
    let restored = terminal.restore();
    let _ = writeln!(terminal);
    restored.map_err(no_terminal)?;
    asked.map_err(|error| CliError::new(ErrorCode::Input, format!("{what} can't be read: {error}")))
}

/// Returns a new password: the given one, or one that the user types twice.
pub(crate) fn read_new(what: &str, given: Option<&PasswordArg>) -> Result<Zeroizing<String>, CliError> {
    if let Some(given) = given {
        return given.read_new();
    }

    let is_cloudhsm_cli = cloudhsm_cli::is_invoked();
    let password = ask(if is_cloudhsm_cli { "password" } else { what })?;
    let again = if is_cloudhsm_cli { prompt("Confirm", "password")? } else { ask("the same again")? };
    if password == again {
        Ok(password)
    } else {
        Err(CliError::new(ErrorCode::Password, "the two passwords differ; nothing was changed"))
    }
}

/// Returns a password without what a file added to it ([`password::typed`]).
pub(crate) fn typed(given: &str) -> Zeroizing<String> {
    let typed = password::typed(given.as_bytes());
    // Only whole characters are removed.
    Zeroizing::new(String::from_utf8_lossy(typed).into_owned())
}

/// Converts a password for a request.
pub(crate) fn blob(password: &str) -> Blob {
    Blob::from(password.as_bytes())
}

/// Reads a typed line and handles the usual editing keys.
fn read_typed(from: &mut impl Read) -> io::Result<Zeroizing<String>> {
    const END: u8 = 4;
    const CANCEL: u8 = 3;
    const ERASE: [u8; 2] = [8, 0x7f];
    const ERASE_LINE: u8 = 0x15;

    let mut line = Zeroizing::new(String::with_capacity(LINE_CAPACITY));
    let mut character = Zeroizing::new(Vec::with_capacity(4));
    loop {
        let mut byte = [0];
        match from.read(&mut byte) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read?,
        };
        match byte[0] {
            b'\n' | b'\r' => return Ok(line),
            CANCEL => return Err(io::Error::other("it was canceled")),
            END if line.is_empty() => return Err(io::ErrorKind::UnexpectedEof.into()),
            END => return Ok(line),
            byte if ERASE.contains(&byte) => {
                line.pop();
            }
            ERASE_LINE => line.clear(),
            byte => {
                character.push(byte);
                match std::str::from_utf8(&character) {
                    Ok(whole) => line.push_str(whole),
                    // The character has more bytes.
                    Err(error) if error.error_len().is_none() => continue,
                    Err(_) => return Err(io::ErrorKind::InvalidData.into()),
                }
                character.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn made_up_passwords_are_letters_and_digits_and_differ() {
        let (one, other) = (generate(&UserName::first_user()), generate(&UserName::first_user()));
        assert_eq!(one.len(), GENERATED_LENGTH);
        assert!(one.bytes().all(|byte| byte.is_ascii_alphanumeric()));
        assert_ne!(*one, *other);
    }

    #[test]
    fn generated_pin_fits_31_bytes_unless_the_password_would_be_weak() {
        for (name, password) in [(10, 20), (11, 19), (18, 12), (19, 20), (UserName::MAX_LEN, 20)] {
            assert_eq!(generate(&"a".repeat(name).parse().unwrap()).len(), password, "{name}");
        }
    }

    #[test]
    fn password_prompt_supports_backspace_and_cancel() {
        let typed = |keys: &[u8]| read_typed(&mut &keys[..]).map(|line| line.to_string());
        assert_eq!(typed(b"wrong\x15s\xc3\xa9x\x7fcre\x08et\nmore").unwrap(), "s\u{e9}cret");
        assert_eq!(typed(b"\x7fa\x04").unwrap(), "a");
        assert_eq!(typed(b"half\x03").unwrap_err().to_string(), "it was canceled");
        for keys in [&b"\x04"[..], b"half", b"\xff\n"] {
            assert!(typed(keys).is_err(), "{keys:?}");
        }
    }

    #[test]
    fn a_new_password_is_what_was_typed() {
        for given in ["secret", "secret\r", "\u{feff}secret\r\n"] {
            assert_eq!(*read_new("it", Some(&PasswordArg::from(given))).unwrap(), "secret");
        }
        assert_eq!(*PasswordArg::from("secret\r").read().unwrap(), "secret\r");
    }
}
