//! The console of Windows.

#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
pub(super) use std::os::windows::io::AsRawHandle as Stream;
use std::ptr::null;
use std::{env, fmt};

use windows_sys::Win32::System::Console::{
    CONSOLE_SCREEN_BUFFER_INFO, ENABLE_ECHO_INPUT, ENABLE_LINE_INPUT, ENABLE_PROCESSED_INPUT,
    ENABLE_VIRTUAL_TERMINAL_INPUT, ENABLE_VIRTUAL_TERMINAL_PROCESSING, FlushConsoleInputBuffer,
    GetConsoleMode, GetConsoleScreenBufferInfo, ReadConsoleW, SetConsoleMode, WriteConsoleW,
};

use crate::windows::check;

/// The characters beside letters and digits that have no meaning for PowerShell.
pub(super) const PLAIN: &str = r"\/._-+=:";
/// PowerShell ends a string in single quotes at each of these, unless it's doubled (about_Quoting_Rules).
const APOSTROPHES: [char; 5] = ['\'', '\u{2018}', '\u{2019}', '\u{201a}', '\u{201b}'];
/// The first halves of the characters that need two units of UTF-16.
const HIGH_SURROGATES: std::ops::Range<u16> = 0xd800..0xdc00;

pub(super) struct SecretInput {
    keys: File,
    screen: File,
    before: u32,
    /// The rest of the last character, in UTF-8.
    unread: VecDeque<u8>,
}

impl SecretInput {
    pub(super) fn open() -> io::Result<Self> {
        let open = |name| File::options().read(true).write(true).open(name);
        let keys = open("CONIN$")?;
        let screen = open("CONOUT$")?;
        let input = Self { before: mode(&keys)?, keys, screen, unread: VecDeque::new() };
        let off =
            ENABLE_ECHO_INPUT | ENABLE_LINE_INPUT | ENABLE_PROCESSED_INPUT | ENABLE_VIRTUAL_TERMINAL_INPUT;
        input.switch_to(input.before & !off).map(|()| input)
    }

    pub(super) fn restore(&self) -> io::Result<()> {
        self.switch_to(self.before)
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            let first = self.read_unit()?;
            let second = HIGH_SURROGATES.contains(&first).then(|| self.read_unit()).transpose()?;
            let character = char::decode_utf16([first].into_iter().chain(second)).next().and_then(Result::ok);
            self.unread.extend(character.ok_or(io::ErrorKind::InvalidData)?.encode_utf8(&mut [0; 4]).bytes());
        }
        self.unread.read(buffer)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text: Vec<u16> = String::from_utf8_lossy(bytes).encode_utf16().collect();
        let len = u32::try_from(text.len()).map_err(io::Error::other)?;
        let mut written = 0;
        // SAFETY: the handle is open, and the text has the given length.
        check(unsafe {
            WriteConsoleW(self.screen.as_raw_handle(), text.as_ptr(), len, &raw mut written, null())
        })?;
        Ok(bytes.len())
    }

    fn read_unit(&self) -> io::Result<u16> {
        let mut unit = 0u16;
        let mut len = 0;
        // SAFETY: the handle is open, and the buffer has room for one unit.
        check(unsafe {
            ReadConsoleW(self.keys.as_raw_handle(), (&raw mut unit).cast(), 1, &raw mut len, null())
        })?;
        if len == 1 { Ok(unit) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }

    fn switch_to(&self, mode: u32) -> io::Result<()> {
        // SAFETY: the handle is open.
        check(unsafe { FlushConsoleInputBuffer(self.keys.as_raw_handle()) })?;
        set_mode(&self.keys, mode)
    }
}

impl fmt::Debug for SecretInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the console")
    }
}

pub(super) fn width(stream: &impl Stream) -> Option<usize> {
    let mut screen = CONSOLE_SCREEN_BUFFER_INFO::default();
    // SAFETY: the system checks the handle, and the structure is the one that the call fills.
    check(unsafe { GetConsoleScreenBufferInfo(stream.as_raw_handle(), &raw mut screen) }).ok()?;
    usize::try_from(screen.srWindow.Right - screen.srWindow.Left + 1).ok()
}

pub(super) fn enable_colors(stream: &impl Stream) -> bool {
    let name = env::var_os("TERM");
    let enable = |mode| set_mode(stream, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING).is_ok();
    // The terminals of Git and MSYS2 are no consoles, but set the variable.
    name.as_ref().is_none_or(|name| name != "dumb") && mode(stream).map_or(name.is_some(), enable)
}

pub(super) fn in_quotes(word: &str) -> String {
    let doubled =
        |character| std::iter::repeat_n(character, 1 + usize::from(APOSTROPHES.contains(&character)));
    format!("'{}'", word.chars().flat_map(doubled).collect::<String>())
}

pub(super) fn command_to_export(name: &str, value: &str) -> String {
    // Without quotes, PowerShell would run the value as a command.
    format!("$env:{name} = {}", in_quotes(value))
}

fn mode(console: &impl Stream) -> io::Result<u32> {
    let mut mode = 0;
    // SAFETY: the system checks the handle.
    check(unsafe { GetConsoleMode(console.as_raw_handle(), &raw mut mode) }).map(|()| mode)
}

fn set_mode(console: &impl Stream, mode: u32) -> io::Result<()> {
    // SAFETY: the system checks the handle.
    check(unsafe { SetConsoleMode(console.as_raw_handle(), mode) })
}
