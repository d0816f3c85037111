//! Home directories that are deleted at the end, and so needn't survive a power failure.
//!
//! A file marks them. Unlike an option, it outlasts a restart and reaches all commands. Unlike a variable, it
//! doesn't reach other home directories. It contains the directory's real path, so that a copy is durable.

use std::io::{self, Write};
use std::path::PathBuf;

use strongroom_os::files::{self, IfExists, PRIVATE};

use crate::{Home, HomeError};

impl Home {
    /// Prepares the home directory, and marks it as temporary: no process flushes its files from now on.
    ///
    /// # Errors
    ///
    /// Those of [`Self::prepare`].
    pub fn prepare_temporary(&self) -> Result<(), HomeError> {
        self.prepare()?;

        let mark = self.temporary_mark();
        let write = || -> io::Result<()> {
            let real = files::canonical(self.path())?;
            // A copy has the mark of its original. ext4 would write a truncated file to the disk at once.
            let _ = std::fs::remove_file(&mark);
            files::create(&mark, PRIVATE, IfExists::Fail)?.write_all(real.as_os_str().as_encoded_bytes())
        };
        write().map_err(|error| HomeError::io("write", &mark, error))?;

        self.skip_flushes_if_temporary();
        Ok(())
    }

    /// Turns this process's flushes off in the home directory, if that is marked as temporary.
    pub fn skip_flushes_if_temporary(&self) {
        let Ok(marked) = files::read_regular(&self.temporary_mark(), 1) else { return };
        let Ok(real) = files::canonical(self.path()) else { return };

        if marked == real.as_os_str().as_encoded_bytes() {
            files::skip_flushes_in(self.path());
            // Stores use their real paths.
            files::skip_flushes_in(&real);
        }
    }

    fn temporary_mark(&self) -> PathBuf {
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
        fs::copy(original.temporary_mark(), copy.temporary_mark()).unwrap();
        copy.prepare().unwrap();
        assert!(files::is_flushed(&copy.root_key()));

        copy.prepare_temporary().unwrap();
        assert!(!files::is_flushed(&copy.root_key()));
    }
}
