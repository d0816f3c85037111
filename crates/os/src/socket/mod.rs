//! Stream connections: TCP connections, and *local* connections, whose address is a path.
//!
//! On Linux, a local connection is a Unix socket. In portable mode (macOS and Windows) it's a TCP connection
//! over the loopback interface. The path then names a *port file*, which contains the port and two secrets
//! (`port_file.rs`). Either way, the file's permissions decide who may connect, and a missing file means that
//! no server is listening.

mod listener;
mod port_file;
#[cfg(target_os = "linux")]
mod short_path;
mod stream;
#[cfg(test)]
mod tests;
#[cfg(target_os = "linux")]
mod unix_socket;
#[cfg(windows)]
mod windows_loopback;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

pub use listener::{Access, Listener, Listening};
pub use stream::{CONNECT_TIMEOUT, PeerProcess, Stream, Transport};

use crate::descriptor::Identify;
use crate::files::Identity;
use crate::is_portable;

/// Returns the maximum length of a local address in bytes, or `None` if sockets impose no limit.
pub fn max_path_len() -> Option<usize> {
    #[cfg(target_os = "linux")]
    if !is_portable() {
        return Some(short_path::max_path_len());
    }
    None
}

/// Returns whether a program can listen on every address in `127.0.0.0/8`. macOS has only `127.0.0.1`.
pub fn has_whole_loopback_network() -> bool {
    cfg!(windows) || !is_portable()
}

/// Returns whether an error from connecting means that no server is listening at the address. Only errors
/// from the operating system count, not errors of the same kind that other code has constructed.
pub fn is_absent(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, NotADirectory, NotFound};
    error.raw_os_error().is_some() && matches!(error.kind(), NotFound | NotADirectory | ConnectionRefused)
}

/// An open directory. A process can still reach the sockets in it after losing access to the directory's
/// path.
#[derive(Debug)]
pub struct Directory {
    file: File,
    path: PathBuf,
}

impl Directory {
    /// Opens the directory at `path` with `O_PATH`.
    ///
    /// # Errors
    ///
    /// Returns the errors of `open(2)`, and `Unsupported` in portable mode.
    pub fn open(path: &Path) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if !is_portable() {
            return short_path::open_directory(path).map(|(file, path)| Self { file, path });
        }
        let _ = path;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns a short path in `/proc` that leads to the directory as long as this value exists.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Identify for Directory {
    fn identity(&self) -> io::Result<Identity> {
        self.file.identity()
    }
}
