//! Only Linux has daemons that a library starts.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Returns `None`.
pub const fn library_path() -> Option<PathBuf> {
    None
}

/// Fails with `Unsupported`.
pub fn spawn(_: &Path, _: &[&OsStr], _: Duration) -> io::Result<Option<String>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails with `Unsupported`.
pub fn detach() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails with `Unsupported`.
pub fn supervise(_: impl FnOnce()) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing.
pub const fn report(_: &str) {}
