//! The file of a listening Unix socket.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::HomeError;

/// The file of a socket that this process listens at.
pub struct SocketFile {
    path: PathBuf,
    /// Its device and inode.
    id: (u64, u64),
}

impl SocketFile {
    /// Creates a listening socket with this mode, and replaces an existing one.
    pub fn bind(path: &Path, mode: u32) -> Result<(UnixListener, Self), HomeError> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(HomeError::io("remove", path, error));
            }
            _ => {}
        }
        let socket = UnixListener::bind(path).map_err(|error| HomeError::io("listen at", path, error))?;
        fs::set_permissions(path, fs::Permissions::from_mode(mode))
            .map_err(|error| HomeError::io("set the mode of", path, error))?;
        let id = id(path).map_err(|error| HomeError::io("look at", path, error))?;
        Ok((socket, Self { path: path.to_owned(), id }))
    }

    /// Removes the file, unless another daemon's socket has its path now. That happens if somebody deletes
    /// the home directory while this daemon runs, and starts another.
    pub fn remove(&self) {
        if id(&self.path).is_ok_and(|id| id == self.id) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn id(path: &Path) -> io::Result<(u64, u64)> {
    fs::symlink_metadata(path).map(|file| (file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_socket_file_is_not_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.sock");
        let (_listener, first) = SocketFile::bind(&path, 0o600).unwrap();
        fs::remove_file(&path).unwrap();
        let (_other, second) = SocketFile::bind(&path, 0o600).unwrap();
        first.remove();
        assert!(path.exists());
        second.remove();
        assert!(!path.exists());
    }
}
