//! Terminal access and POSIX shell quoting, for Linux and macOS.

use std::env;
use std::fs::File;
use std::io::{self, Read, Write};
pub(super) use std::os::fd::AsFd as Stream;

use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr,
};

/// The characters other than letters and digits that have no special meaning in a POSIX shell.
pub(super) const SAFE_PUNCTUATION: &str = "/._-+=@%:,";

#[derive(Debug)]
pub(super) struct SecretInput {
    terminal: File,
    original_settings: Termios,
}

impl SecretInput {
    pub(super) fn open() -> io::Result<Self> {
        let terminal = File::options().read(true).write(true).open("/dev/tty")?;
        let original_settings = tcgetattr(&terminal)?;

        // Turn off echo, line editing and the keys that send signals. A read then waits for one byte
        // (`VMIN`), without a timeout (`VTIME`).
        let mut settings = original_settings.clone();
        settings
            .local_modes
            .remove(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG | LocalModes::IEXTEN);
        settings.special_codes[SpecialCodeIndex::VMIN] = 1;
        settings.special_codes[SpecialCodeIndex::VTIME] = 0;

        tcsetattr(&terminal, OptionalActions::Flush, &settings)?;
        Ok(Self { terminal, original_settings })
    }

    pub(super) fn restore(&self) -> io::Result<()> {
        Ok(tcsetattr(&self.terminal, OptionalActions::Flush, &self.original_settings)?)
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.terminal.read(buffer)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.terminal.write(bytes)
    }
}

pub(super) fn width(stream: &impl Stream) -> Option<usize> {
    tcgetwinsize(stream).ok().map(|size| size.ws_col.into())
}

pub(super) fn enable_colors(_: &impl Stream) -> bool {
    env::var_os("TERM").is_some_and(|name| name != "dumb")
}

/// Puts an argument in single quotes. A quote inside the argument closes the string, is added with a
/// backslash, and opens the string again.
pub(super) fn single_quote(argument: &str) -> String {
    format!("'{}'", argument.replace('\'', r"'\''"))
}

pub(super) fn command_to_export(name: &str, value: &str) -> String {
    format!("export {name}={}", super::quoted(value))
}
