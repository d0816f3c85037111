//! Programs that see another time.

use std::fs;
use std::process::Command;

/// Has a program see another time: `+8d` is a week and a day from now, `-60` a minute ago.
///
/// # Panics
///
/// When libfaketime isn't installed.
#[track_caller]
pub fn at_another_time<'a>(command: &'a mut Command, offset: &str) -> &'a mut Command {
    let library = fs::read_dir("/usr/lib")
        .expect("/usr/lib")
        .flatten()
        .map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"))
        .find(|library| library.is_file())
        .expect("this test needs another clock: install the Debian package libfaketime, or run `cargo xtask test`");
    command.env("LD_PRELOAD", library).env("FAKETIME", offset).env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
}
