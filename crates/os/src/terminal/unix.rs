//! Terminals on Linux and macOS.

use std::env;
use std::fs::File;
use std::io::{self, Read, Write};
pub(super) use std::os::fd::AsFd as Stream;

use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr,
};

/// The characters beside letters and digits that have no meaning for the shell.
pub(super) const PLAIN: &str = "/._-+=@%:,";

#[derive(Debug)]
pub(super) struct SecretInput {
    terminal: File,
    before: Termios,
}

impl SecretInput {
    pub(super) fn open() -> io::Result<Self> {
        let terminal = File::options().read(true).write(true).open("/dev/tty")?;
        let before = tcgetattr(&terminal)?;
        let mut silent = before.clone();
        silent
            .local_modes
            .remove(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG | LocalModes::IEXTEN);
        silent.special_codes[SpecialCodeIndex::VMIN] = 1;
        silent.special_codes[SpecialCodeIndex::VTIME] = 0;
        tcsetattr(&terminal, OptionalActions::Flush, &silent)?;
        Ok(Self { terminal, before })
    }

    pub(super) fn restore(&self) -> io::Result<()> {
        Ok(tcsetattr(&self.terminal, OptionalActions::Flush, &self.before)?)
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

pub(super) fn in_quotes(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

pub(super) fn command_to_export(name: &str, value: &str) -> String {
    format!("export {name}={}", super::quoted(value))
}
