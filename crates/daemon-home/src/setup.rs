//! Creates a data directory, and checks its owner and its permissions.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use strongroom_os::files::{Access, PRIVATE_DIRECTORY, access, create_directory, is_writable, set_mode};

use crate::volume::LOST_AND_FOUND;
use crate::{Home, HomeError};

/// The mode of the data directory and of its shared subdirectories. Other users can reach sockets and public
/// files by name, but can't list the directory.
pub(crate) const HOME_MODE: u32 = 0o711;
/// The read and write permissions of the group and of other users.
const OTHERS_READ_WRITE: u32 = 0o066;
/// The argument for [`check_private`] that makes it check only the owner.
const NO_FORBIDDEN_BITS: u32 = 0;

impl Home {
    /// Creates the data directory and its subdirectories if they are missing, and checks their permissions.
    ///
    /// # Errors
    ///
    /// - [`HomeError::PathTooLong`] if the path is too long for the sockets in the directory.
    /// - [`HomeError::Exposed`] if other users can read or write the directory.
    /// - [`HomeError::NoHome`] if the directory is used for something else.
    /// - [`HomeError::NotOurs`] or [`HomeError::SharedVolume`] if the directory belongs to another user.
    /// - [`HomeError::LaterFormat`] if a later version wrote the directory. No file is written in that case.
    /// - [`HomeError::Io`] if a directory can't be created or inspected.
    pub fn prepare(&self) -> Result<(), HomeError> {
        check_socket_path(&self.control())?;
        if let Some(parent) = self.path().parent() {
            fs::create_dir_all(parent).map_err(|error| HomeError::io("make", parent, error))?;
        }
        make_directory(self.path(), HOME_MODE)?;

        self.undo_fs_group()?;
        self.check_permissions()?;
        self.check_format()?;
        self.skip_flushes_if_temporary();

        let subdirectories = [
            (self.clusters(), PRIVATE_DIRECTORY),
            (self.backups(), PRIVATE_DIRECTORY),
            (self.authorities(), HOME_MODE),
            (self.sockets(), HOME_MODE),
        ];
        for (path, mode) in subdirectories {
            make_directory(&path, mode)?;
            let forbidden_bits = !mode & 0o777;
            check_private(&path, forbidden_bits, mode)?;
        }
        Ok(())
    }

    /// Removes the sockets that a killed daemon left behind. No process listens on them, and their nodes may
    /// no longer be members of a cluster. The caller must hold the data directory's lock.
    pub fn remove_sockets(&self) {
        let Ok(entries) = fs::read_dir(self.sockets()) else { return };

        for path in entries.flatten().map(|entry| entry.path()) {
            // Select by name rather than by file type, because portable mode (for Windows and macOS) uses
            // regular files in place of sockets.
            if path.extension().is_some_and(|extension| extension == "sock" || extension == "faults") {
                // Ignore errors. If a file remains, the daemon reports the cause when it creates that socket.
                let _ = fs::remove_file(path);
            }
        }
    }

    /// Checks that the current user owns the data directory, and that other users can at most traverse it. If
    /// others can read or write it, chooses the error with the most useful advice.
    fn check_permissions(&self) -> Result<(), HomeError> {
        let exposed = match check_private(self.path(), OTHERS_READ_WRITE, HOME_MODE) {
            Err(error @ HomeError::Exposed { .. }) => error,
            result => return result,
        };

        // The error `exposed` tells the user to run `chmod`. That would break a directory that other users
        // need for another purpose, so return a different error for such a directory.
        if self.is_used_for_something_else() {
            return Err(HomeError::NoHome { path: self.path().to_owned() });
        }

        // Only the owner can run `chmod`, so check the owner, too. Kubernetes creates writable volumes that
        // another user owns, and for those, the error recommends a subdirectory.
        match check_private(self.path(), NO_FORBIDDEN_BITS, HOME_MODE) {
            Ok(()) => Err(exposed),
            Err(HomeError::NotOurs { path, owner }) if is_writable(&path) => {
                Err(HomeError::SharedVolume { path, owner })
            }
            Err(error) => Err(error),
        }
    }

    /// Returns whether the path isn't a readable directory, or contains only files that are unrelated to
    /// Strongroom.
    fn is_used_for_something_else(&self) -> bool {
        let is_used = match fs::read_dir(self.path()) {
            Ok(entries) => entries.flatten().any(|entry| entry.file_name() != LOST_AND_FOUND),
            Err(_) => true,
        };

        let home_files = [self.clusters(), self.lock(), self.root_key(), self.config(), self.client_config()];
        is_used && !home_files.iter().any(|path| path.exists())
    }
}

/// Checks that a socket's path doesn't exceed the system's length limit.
pub fn check_socket_path(path: &Path) -> Result<(), HomeError> {
    let len = path.as_os_str().len();
    if let Some(max) = strongroom_os::socket::max_path_len()
        && len > max
    {
        return Err(HomeError::PathTooLong { path: path.to_owned(), len, max });
    }
    Ok(())
}

/// Checks that a file or directory has none of the mode bits in `forbidden`, and belongs to the current user.
/// The error for a forbidden bit recommends `advised_mode`.
pub fn check_private(path: &Path, forbidden: u32, advised_mode: u32) -> Result<(), HomeError> {
    let Access { owner, mode } = access(path).map_err(|error| HomeError::io("stat", path, error))?;
    if mode & forbidden != 0 {
        return Err(HomeError::Exposed { path: path.to_owned(), mode, wanted: advised_mode });
    }
    if !owner.is_current() {
        return Err(HomeError::NotOurs { path: path.to_owned(), owner });
    }
    Ok(())
}

/// Creates a directory with `mode`. An existing directory keeps its mode, which its owner may have chosen.
pub fn make_directory(path: &Path, mode: u32) -> Result<(), HomeError> {
    match create_directory(path, mode) {
        // Set the mode again, because the umask may have cleared some of its bits.
        Ok(()) => set_mode(path, mode).map_err(|error| HomeError::io("set the mode of", path, error)),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(HomeError::io("make", path, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_home_is_traversable_but_not_listable() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("deep/home"));
        home.prepare().unwrap();
        home.prepare().unwrap();
        let mode = |path: &Path| access(path).unwrap().mode;
        assert_eq!(mode(home.path()), 0o711);
        assert_eq!(mode(&home.clusters()), 0o700);
        assert_eq!(mode(&home.sockets()), 0o711);
    }

    #[test]
    fn readable_home_is_refused_with_chmod_advice() {
        for mode in [0o755, 0o733, 0o744, 0o750] {
            let dir = tempfile::tempdir().unwrap();
            set_mode(dir.path(), mode).unwrap();
            let error = Home::new(dir.path()).prepare().unwrap_err().to_string();
            let cure = format!("chmod 711 {}", dir.path().display());
            assert!(error.contains(&cure), "{error}");
        }
    }

    #[test]
    fn foreign_directory_is_refused_and_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        set_mode(dir.path(), 0o1777).unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "something").unwrap();
        for path in [dir.path(), &file] {
            assert!(matches!(Home::new(path).prepare(), Err(HomeError::NoHome { .. })));
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_long_path_is_refused_before_the_system_cuts_it() {
        assert!(check_socket_path(Path::new(&"a".repeat(2048))).is_ok());
        let refused = check_socket_path(Path::new(&"a".repeat(2049)));
        assert!(matches!(refused, Err(HomeError::PathTooLong { len: 2049, .. })));
    }
}
