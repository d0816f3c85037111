//! Temporary data directories. They are deleted after use, so their files needn't be flushed to disk.
//!
//! A marker file identifies a temporary data directory. Unlike a command-line option, the marker outlasts a
//! restart and is seen by all commands. Unlike an environment variable, it doesn't affect other data
//! directories. The marker contains the directory's canonical path, so it has no effect in a copy of the
//! directory.

use std::io::{self, Write};
use std::path::PathBuf;

use strongroom_os::files::{self, IfExists, PRIVATE};

use crate::{Home, HomeError};

/// The maximum size of the marker file that is read, in MiB.
const MAX_MARKER_MIB: u64 = 1;

impl Home {
    /// Prepares the data directory and marks it as temporary, so that no process flushes its files.
    ///
    /// # Errors
    ///
    /// The errors of [`Self::prepare`], or [`HomeError::Io`] if the marker can't be written.
    pub fn prepare_temporary(&self) -> Result<(), HomeError> {
        self.prepare()?;
        self.write_temporary_marker()
            .map_err(|error| HomeError::io("write", &self.temporary_marker(), error))?;
        self.skip_flushes_if_temporary();
        Ok(())
    }

    /// Disables this process's flushes inside the data directory, if the directory is marked as temporary.
    pub fn skip_flushes_if_temporary(&self) {
        let Ok(marked_path) = files::read_regular(&self.temporary_marker(), MAX_MARKER_MIB) else { return };
        let Ok(canonical) = files::canonical(self.path()) else { return };

        if marked_path == canonical.as_os_str().as_encoded_bytes() {
            files::skip_flushes_in(self.path());
            // Register the canonical path, too, because the databases use it. It differs if the path contains
            // a symbolic link.
            files::skip_flushes_in(&canonical);
        }
    }

    fn write_temporary_marker(&self) -> io::Result<()> {
        let marker = self.temporary_marker();
        let canonical = files::canonical(self.path())?;

        // Remove any existing marker, such as the original's in a copied directory. Don't truncate it
        // instead, because ext4 writes a truncated and rewritten file to disk immediately.
        let _ = std::fs::remove_file(&marker);
        files::create(&marker, PRIVATE, IfExists::Fail)?.write_all(canonical.as_os_str().as_encoded_bytes())
    }

    fn temporary_marker(&self) -> PathBuf {
        self.path().join("temporary")
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn copy_of_a_temporary_home_is_flushed_until_it_is_marked() {
        let dir = tempfile::tempdir().unwrap();
        let original = Home::new(dir.path().join("original"));
        original.prepare_temporary().unwrap();
        assert!(!files::is_flushed(&original.root_key()));

        let copy = Home::new(dir.path().join("copy"));
        copy.prepare().unwrap();
        fs::copy(original.temporary_marker(), copy.temporary_marker()).unwrap();
        copy.prepare().unwrap();
        assert!(files::is_flushed(&copy.root_key()));

        copy.prepare_temporary().unwrap();
        assert!(!files::is_flushed(&copy.root_key()));
    }
}
