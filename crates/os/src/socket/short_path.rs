//! Short paths to Unix sockets whose real paths don't fit into a socket address.
//!
//! A short path has the form `/proc/self/fd/N/NAME`, where `N` is a descriptor of the socket's directory.
//! This bypasses no access control: opening the directory requires the same permissions as following the real
//! path.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::descriptor::move_above_stdio;

/// The maximum length of the path in a socket address. `sun_path` holds 108 bytes, including the terminating
/// zero (unix(7)).
const MAX_ADDRESS_LEN: usize = 107;
/// The maximum length of a socket's real path. It's only half of `PATH_MAX`, to leave space for the longer
/// paths of files in neighboring directories.
const MAX_REAL_PATH_LEN: usize = 2048;
const PROC_FD_DIRECTORY: &str = "/proc/self/fd";

/// A path to a socket, which is valid until this value is dropped.
pub(super) struct ShortPath {
    path: PathBuf,
    /// Keeps the descriptor in `path` open.
    _directory: Option<File>,
}

impl ShortPath {
    /// Returns a short path for `socket`. The path is left unchanged if it's short enough already, or if it
    /// can't be shortened.
    pub(super) fn new(socket: &Path) -> io::Result<Self> {
        if socket.as_os_str().len() > MAX_ADDRESS_LEN
            && is_proc_mounted()
            && let Some(parent) = socket.parent()
            && let Some(name) = socket.file_name()
        {
            let (directory, path) = open_directory(parent)?;
            return Ok(Self { path: path.join(name), _directory: Some(directory) });
        }

        Ok(Self { path: socket.to_owned(), _directory: None })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

/// Returns the maximum length of a socket's real path, in bytes.
pub(super) fn max_path_len() -> usize {
    if is_proc_mounted() { MAX_REAL_PATH_LEN } else { MAX_ADDRESS_LEN }
}

/// Opens a directory, and returns it together with a path that leads to it through its descriptor.
pub(super) fn open_directory(path: &Path) -> io::Result<(File, PathBuf)> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let directory = move_above_stdio(rustix::fs::open(path, flags, Mode::empty())?)?;
    let path = PathBuf::from(format!("{PROC_FD_DIRECTORY}/{}", directory.as_raw_fd()));
    Ok((directory.into(), path))
}

fn is_proc_mounted() -> bool {
    Path::new(PROC_FD_DIRECTORY).exists()
}
