//! Generates passwords, and reads them from the command line, standard input or the terminal.

use std::cell::RefCell;
use std::fmt;
use std::io::{self, IsTerminal, Read, Write};
use std::sync::{Arc, OnceLock};

use strongroom_crypto::{password, random};
use strongroom_model::{Blob, UserName};
use strongroom_os::terminal::SecretInput;
use zeroize::Zeroizing;

use super::LINE_CAPACITY;
use crate::error::{CliError, ErrorCode};
use crate::{cloudhsm_cli, input};

/// The maximum length of a PIN (`user:password`) that all common PKCS#11 clients accept, in bytes.
pub(crate) const PORTABLE_PIN_LEN: usize = 31;
/// The default length of a generated password. It provides 119 bits of entropy.
const DEFAULT_GENERATED_LEN: usize = 20;
/// The minimum length to which a generated password is shortened for a long user name. It provides 71 bits of
/// entropy.
const MIN_GENERATED_LEN: usize = 12;
const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

thread_local! {
    /// The line with a password that interactive mode has read ahead for the current command.
    static PENDING_LINE: RefCell<Option<Zeroizing<String>>> = const { RefCell::new(None) };
}

/// The value of a password option: the password itself, or `-` to read it from standard input.
#[derive(Clone)]
pub(crate) struct PasswordArg {
    argument: Zeroizing<String>,
    /// The password from standard input, once it has been read. Clones share it, so that the line is read
    /// only once even if `--seed` creates several clusters with this password.
    stdin_line: Arc<OnceLock<Zeroizing<String>>>,
}

impl From<&str> for PasswordArg {
    fn from(text: &str) -> Self {
        Self { argument: Zeroizing::new(text.to_string()), stdin_line: Arc::default() }
    }
}

impl fmt::Debug for PasswordArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a password")
    }
}

impl PasswordArg {
    /// Returns whether the password comes from standard input, where other users of the machine can't see it.
    pub(crate) fn is_from_stdin(&self) -> bool {
        self.argument.as_str() == "-"
    }

    /// Returns a password that is about to be set, without a byte-order mark or line endings.
    pub(crate) fn read_new(&self) -> Result<Zeroizing<String>, CliError> {
        Ok(trimmed(&self.read()?))
    }

    /// Returns the password for a login. A byte-order mark and line endings are kept, because only a node
    /// knows whether the stored password includes them.
    pub(crate) fn read(&self) -> Result<Zeroizing<String>, CliError> {
        if !self.is_from_stdin() {
            return Ok(self.argument.clone());
        }
        if let Some(line) = self.stdin_line.get() {
            return Ok(line.clone());
        }

        let line = match PENDING_LINE.take() {
            Some(line) => line,
            None if io::stdin().is_terminal() => ask("the password")?,
            None => next_line()?,
        };
        Ok(self.stdin_line.get_or_init(|| line).clone())
    }
}

/// Sets or clears the line that the next password option with the value `-` uses instead of standard input.
pub(crate) fn set_pending_line(line: Option<Zeroizing<String>>) {
    PENDING_LINE.set(line);
}

/// Reads a password from the next line of standard input.
pub(crate) fn next_line() -> Result<Zeroizing<String>, CliError> {
    input::next_line()?
        .ok_or_else(|| CliError::new(ErrorCode::Input, "standard input ended before a password was read"))
}

/// Generates a password of letters and digits. The PIN `user:password` fits into [`PORTABLE_PIN_LEN`] bytes,
/// unless the user name is so long that the password would be weak.
pub(crate) fn generate(user: &UserName) -> Zeroizing<String> {
    let length = generated_length(user);

    let mut password = Zeroizing::new(String::with_capacity(length));
    while password.len() < length {
        // Bytes from 248 (4 × 62) upward are discarded, so that all 62 characters are equally likely.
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

/// Returns the length of a user's generated password. The default length is reduced if that makes the PIN fit
/// into [`PORTABLE_PIN_LEN`] without making the password weak.
fn generated_length(user: &UserName) -> usize {
    let available = PORTABLE_PIN_LEN.saturating_sub(user.as_str().len() + ":".len());
    if (MIN_GENERATED_LEN..DEFAULT_GENERATED_LEN).contains(&available) {
        available
    } else {
        DEFAULT_GENERATED_LEN
    }
}

/// Prompts for a password at the terminal, without echo. `description` completes the prompt "Enter …".
pub(crate) fn ask(description: &str) -> Result<Zeroizing<String>, CliError> {
    prompt("Enter", description)
}

fn prompt(verb: &str, description: &str) -> Result<Zeroizing<String>, CliError> {
    let mut terminal = SecretInput::open().map_err(|_| no_terminal_error(description))?;
    let typed = write!(terminal, "{verb} {description}: ").and_then(|()| read_edited_line(&mut terminal));

    // Echo must be turned on again even if reading has failed, so the errors are checked afterwards.
    let restored = terminal.restore();
    // The user's Enter wasn't echoed, so the prompt's line is ended here.
    let _ = writeln!(terminal);
    restored.map_err(|_| no_terminal_error(description))?;

    typed.map_err(|error| CliError::new(ErrorCode::Input, format!("{description} can't be read: {error}")))
}

fn no_terminal_error(description: &str) -> CliError {
    CliError::new(ErrorCode::Input, format!("{description}: there is no terminal to prompt on"))
}

/// Returns a password that is about to be set. Without a password option, the user has to type it twice.
pub(crate) fn read_new(
    description: &str,
    option: Option<&PasswordArg>,
) -> Result<Zeroizing<String>, CliError> {
    if let Some(option) = option {
        return option.read_new();
    }

    let is_cloudhsm_cli = cloudhsm_cli::is_invoked();
    let password = ask(if is_cloudhsm_cli { "password" } else { description })?;
    let confirmation = if is_cloudhsm_cli { prompt("Confirm", "password")? } else { ask("the same again")? };

    if password != confirmation {
        return Err(CliError::new(ErrorCode::Password, "the two passwords differ; nothing was changed"));
    }
    Ok(password)
}

/// Removes the byte-order mark and the line endings that a file can add to a password. See
/// [`password::normalize`].
pub(crate) fn trimmed(raw: &str) -> Zeroizing<String> {
    // Only whole characters are removed, so the conversion back to a string is lossless.
    let bytes = password::normalize(raw.as_bytes());
    Zeroizing::new(String::from_utf8_lossy(bytes).into_owned())
}

/// Copies a password into the self-wiping buffer that requests use.
pub(crate) fn blob(password: &str) -> Blob {
    Blob::from(password.as_bytes())
}

/// Reads a line from a terminal in raw mode, and handles the standard editing keys.
fn read_edited_line(terminal: &mut impl Read) -> io::Result<Zeroizing<String>> {
    const CTRL_C: u8 = 3;
    const CTRL_D: u8 = 4;
    const BACKSPACE: u8 = 8;
    const CTRL_U: u8 = 0x15;
    const DELETE: u8 = 0x7f;

    let mut line = Zeroizing::new(String::with_capacity(LINE_CAPACITY));
    let mut partial_character = Zeroizing::new(Vec::with_capacity(char::MAX_LEN_UTF8));
    loop {
        let mut byte = [0];
        match terminal.read(&mut byte) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read?,
        };

        match byte[0] {
            b'\n' | b'\r' => return Ok(line),
            CTRL_C => return Err(io::Error::other("it was canceled")),
            CTRL_D if line.is_empty() => return Err(io::ErrorKind::UnexpectedEof.into()),
            CTRL_D => return Ok(line),
            BACKSPACE | DELETE => {
                line.pop();
            }
            CTRL_U => line.clear(),
            byte => {
                partial_character.push(byte);
                match std::str::from_utf8(&partial_character) {
                    Ok(character) => line.push_str(character),
                    // The UTF-8 sequence is valid so far, but incomplete.
                    Err(error) if error.error_len().is_none() => continue,
                    Err(_) => return Err(io::ErrorKind::InvalidData.into()),
                }
                partial_character.clear();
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
        assert_eq!(one.len(), DEFAULT_GENERATED_LEN);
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
        let typed = |keys: &[u8]| read_edited_line(&mut &keys[..]).map(|line| line.to_string());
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
