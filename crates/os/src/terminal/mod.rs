//! The user's terminal, and quoting for the system's default shell: a POSIX shell, or PowerShell on Windows.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::io::{self, IsTerminal, Read, Write};
use std::path::Path;

#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// Whether a backslash in a command line escapes the next character. On Windows, a backslash is the path
/// separator instead.
pub const BACKSLASH_ESCAPES: bool = cfg!(unix);

/// The keys that signal the end of input on a terminal, for use in prompts.
pub const END_OF_INPUT: &str = if cfg!(windows) { "Ctrl-Z and Enter" } else { "Ctrl-D" };

/// Standard output or standard error.
pub trait Stream: IsTerminal + system::Stream {}

impl Stream for io::Stdout {}
impl Stream for io::Stderr {}

/// The terminal of this process, with echo turned off for reading a secret.
///
/// Reading returns each key press immediately, in UTF-8. Ctrl-C is returned as a character too, because its
/// signal would kill the process and leave the terminal without echo.
#[derive(Debug)]
pub struct SecretInput(system::SecretInput);

impl SecretInput {
    /// Opens the terminal, even if the standard streams are redirected, and discards what was typed ahead.
    pub fn open() -> io::Result<Self> {
        system::SecretInput::open().map(Self)
    }

    /// Restores the terminal's echo and its other original settings.
    pub fn restore(&self) -> io::Result<()> {
        self.0.restore()
    }
}

impl Read for SecretInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for SecretInput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the width in columns of the terminal behind `stream`. Some terminals report 0.
pub fn width(stream: &impl Stream) -> Option<usize> {
    system::width(stream)
}

/// Enables ANSI color sequences on the terminal behind `stream` if necessary, and returns whether the
/// terminal supports them.
pub fn enable_colors(stream: &impl Stream) -> bool {
    system::enable_colors(stream)
}

/// Quotes a shell argument, unless it consists only of characters that the shell leaves unchanged.
pub fn quoted(argument: &str) -> String {
    if !argument.is_empty() && argument.chars().all(is_shell_safe) {
        return argument.to_owned();
    }
    system::single_quote(argument)
}

fn is_shell_safe(character: char) -> bool {
    character.is_alphanumeric() || system::SAFE_PUNCTUATION.contains(character)
}

/// Quotes a path for the shell if necessary. Use this for every path in a command that a message suggests.
pub fn quoted_path(path: impl AsRef<Path>) -> String {
    quoted(&path.as_ref().to_string_lossy())
}

/// Returns the shell command that sets an environment variable for later commands.
pub fn command_to_export(name: &str, value: &str) -> String {
    system::command_to_export(name, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_if_the_shell_would_change_them() {
        assert_eq!(quoted("a/b-1.pem"), "a/b-1.pem");
        assert_eq!(quoted("my $key"), "'my $key'");
        assert_eq!(quoted(""), "''");
        assert_eq!(quoted("a\u{2019}"), if cfg!(windows) { "'a\u{2019}\u{2019}'" } else { "'a\u{2019}'" });
        let (apostrophe, path, export) = match cfg!(windows) {
            true => ("'it''s'", r"C:\key", "$env:A = 'b'"),
            false => (r"'it'\''s'", r"'C:\key'", "export A=b"),
        };
        assert_eq!(
            [quoted("it's"), quoted(r"C:\key"), command_to_export("A", "b")],
            [apostrophe, path, export]
        );
    }
}
