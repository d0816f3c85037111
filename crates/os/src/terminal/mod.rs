//! The user's terminal, and the syntax of the usual shell: that of POSIX, or PowerShell on Windows.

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

/// Whether a backslash in a command line quotes the next character. On Windows it separates the parts of a
/// path.
pub const BACKSLASH_QUOTES: bool = cfg!(unix);

/// The keys that end the input of a terminal.
pub const END_OF_INPUT: &str = if cfg!(windows) { "Ctrl-Z and Enter" } else { "Ctrl-D" };

/// Standard output or standard error.
pub trait Stream: IsTerminal + system::Stream {}

impl Stream for io::Stdout {}
impl Stream for io::Stderr {}

/// The terminal of this process, while it shows nothing that is typed. Reading returns each key at once, in
/// UTF-8. That includes Ctrl-C, whose signal would end the process while the terminal has no echo.
#[derive(Debug)]
pub struct SecretInput(system::SecretInput);

impl SecretInput {
    /// Opens the terminal, even if the standard streams are redirected, and discards what was typed ahead.
    pub fn open() -> io::Result<Self> {
        system::SecretInput::open().map(Self)
    }

    /// Gives the terminal its echo and its other settings back.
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

/// Returns the number of columns that the terminal of a stream reports, which can be 0.
pub fn width(stream: &impl Stream) -> Option<usize> {
    system::width(stream)
}

/// Prepares the terminal of a stream for the escape sequences of colors, and returns whether it understands
/// them.
pub fn enable_colors(stream: &impl Stream) -> bool {
    system::enable_colors(stream)
}

/// Returns a word as the shell needs it.
pub fn quoted(word: &str) -> String {
    let is_plain = |character: char| character.is_alphanumeric() || system::PLAIN.contains(character);
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { system::in_quotes(word) }
}

/// Returns a path as the shell needs it. Each path in a command that a message advises goes through this.
pub fn quoted_path(path: impl AsRef<Path>) -> String {
    quoted(&path.as_ref().to_string_lossy())
}

/// Returns the command line that sets a variable for later commands.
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
