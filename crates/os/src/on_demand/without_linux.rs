//! Stubs for macOS and Windows. Only on Linux can a library start a daemon on demand.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Returns `None`, because the library's path is only needed to start a daemon on Linux.
pub const fn library_path() -> Option<PathBuf> {
    None
}

/// Fails with `Unsupported`, because only Linux can start a daemon on demand.
pub fn spawn(_: &Path, _: &[&OsStr], _: Duration) -> io::Result<Option<String>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails with `Unsupported`, because only Linux can detach a daemon from an application.
pub fn detach() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails with `Unsupported`, because only Linux can supervise an on-demand daemon.
pub fn supervise(_: impl FnOnce()) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing, because no caller of [`spawn`] waits for the daemon's status line on this system.
pub const fn report(_: &str) {}
