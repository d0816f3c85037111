//! Console access and PowerShell quoting, for Windows.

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

/// The characters other than letters and digits that have no special meaning in PowerShell.
pub(super) const SAFE_PUNCTUATION: &str = r"\/._-+=:";
/// The characters that end a single-quoted string in PowerShell unless they are doubled
/// (about_Quoting_Rules).
const SINGLE_QUOTES: [char; 5] = ['\'', '\u{2018}', '\u{2019}', '\u{201a}', '\u{201b}'];
/// The UTF-16 code units that start a surrogate pair.
const HIGH_SURROGATES: std::ops::Range<u16> = 0xd800..0xdc00;
/// The console modes that are turned off while a secret is read.
const INTERACTIVE_MODES: u32 =
    ENABLE_ECHO_INPUT | ENABLE_LINE_INPUT | ENABLE_PROCESSED_INPUT | ENABLE_VIRTUAL_TERMINAL_INPUT;

pub(super) struct SecretInput {
    input: File,
    output: File,
    original_mode: u32,
    /// The remaining UTF-8 bytes of the last character, which the caller hasn't read yet.
    unread: VecDeque<u8>,
}

impl SecretInput {
    pub(super) fn open() -> io::Result<Self> {
        let input = open_console("CONIN$")?;
        let output = open_console("CONOUT$")?;
        let original_mode = mode(&input)?;

        let console = Self { input, output, original_mode, unread: VecDeque::new() };
        console.set_input_mode(original_mode & !INTERACTIVE_MODES)?;
        Ok(console)
    }

    pub(super) fn restore(&self) -> io::Result<()> {
        self.set_input_mode(self.original_mode)
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            let character = self.read_character()?;
            self.unread.extend(character.encode_utf8(&mut [0; 4]).bytes());
        }
        self.unread.read(buffer)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text: Vec<u16> = String::from_utf8_lossy(bytes).encode_utf16().collect();
        let len = u32::try_from(text.len()).map_err(io::Error::other)?;
        let mut written = 0;

        // SAFETY: `self.output` keeps its handle open, `text` has `len` code units, and `written` is valid
        // for a write.
        check(unsafe {
            WriteConsoleW(self.output.as_raw_handle(), text.as_ptr(), len, &raw mut written, null())
        })?;
        Ok(bytes.len())
    }

    fn read_character(&self) -> io::Result<char> {
        let first = self.read_code_unit()?;
        let character = if HIGH_SURROGATES.contains(&first) {
            let second = self.read_code_unit()?;
            char::decode_utf16([first, second]).next().and_then(Result::ok)
        } else {
            char::from_u32(first.into())
        };
        character.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    fn read_code_unit(&self) -> io::Result<u16> {
        let mut unit = 0u16;
        let mut len = 0;
        // SAFETY: `self.input` keeps its handle open, `unit` holds the one code unit that is requested, and
        // `len` is valid for a write.
        check(unsafe {
            ReadConsoleW(self.input.as_raw_handle(), (&raw mut unit).cast(), 1, &raw mut len, null())
        })?;
        if len == 1 { Ok(unit) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }

    /// Discards what was typed ahead, and sets the mode of the console's input.
    fn set_input_mode(&self, mode: u32) -> io::Result<()> {
        // SAFETY: `self.input` keeps its handle open.
        check(unsafe { FlushConsoleInputBuffer(self.input.as_raw_handle()) })?;
        set_mode(&self.input, mode)
    }
}

impl fmt::Debug for SecretInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the console")
    }
}

pub(super) fn width(stream: &impl Stream) -> Option<usize> {
    let mut screen = CONSOLE_SCREEN_BUFFER_INFO::default();
    // SAFETY: Windows validates the handle, and `screen` is valid for the write of the result.
    check(unsafe { GetConsoleScreenBufferInfo(stream.as_raw_handle(), &raw mut screen) }).ok()?;
    usize::try_from(screen.srWindow.Right - screen.srWindow.Left + 1).ok()
}

pub(super) fn enable_colors(stream: &impl Stream) -> bool {
    let term = env::var_os("TERM");
    if term.as_ref().is_some_and(|term| term == "dumb") {
        return false;
    }

    match mode(stream) {
        Ok(mode) => set_mode(stream, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING).is_ok(),
        // The terminals of Git for Windows and MSYS2 aren't consoles. They support colors, and can be
        // recognized because they set `TERM`.
        Err(_) => term.is_some(),
    }
}

pub(super) fn single_quote(argument: &str) -> String {
    let mut escaped = String::new();
    for character in argument.chars() {
        if SINGLE_QUOTES.contains(&character) {
            escaped.push(character);
        }
        escaped.push(character);
    }
    format!("'{escaped}'")
}

pub(super) fn command_to_export(name: &str, value: &str) -> String {
    // The value is always quoted, because PowerShell would run a bare word as a command.
    format!("$env:{name} = {}", single_quote(value))
}

fn open_console(name: &str) -> io::Result<File> {
    File::options().read(true).write(true).open(name)
}

fn mode(console: &impl Stream) -> io::Result<u32> {
    let mut mode = 0;
    // SAFETY: Windows validates the handle, and `mode` is valid for a write.
    check(unsafe { GetConsoleMode(console.as_raw_handle(), &raw mut mode) })?;
    Ok(mode)
}

fn set_mode(console: &impl Stream, mode: u32) -> io::Result<()> {
    // SAFETY: `SetConsoleMode` takes no pointers, and Windows validates the handle.
    check(unsafe { SetConsoleMode(console.as_raw_handle(), mode) })
}
