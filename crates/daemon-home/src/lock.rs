//! The lock file, which ensures that only one daemon serves a data directory at a time.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};

use strongroom_os::files::{self, IfExists, PRIVATE};

use crate::{Home, HomeError};

impl Home {
    /// Returns whether a daemon holds the data directory's lock, even if that daemon runs in another
    /// container.
    pub fn is_taken(&self) -> bool {
        files::is_locked(&self.lock())
    }

    /// Returns the process ID of the daemon that holds the lock, even if the daemon's socket is missing.
    /// Returns `None` if no daemon holds the lock, or if its process isn't visible here, as in another
    /// container.
    pub fn holder(&self) -> Option<u32> {
        files::lock_holder(&self.lock())
    }

    /// Locks the data directory, and writes this process's ID to the lock file. The lock is held until the
    /// returned file is closed.
    ///
    /// # Errors
    ///
    /// [`HomeError::Busy`] if another daemon holds the lock.
    pub fn acquire_lock(&self) -> Result<File, HomeError> {
        let path = self.lock();
        let mut file = files::create_readable(&path, PRIVATE, IfExists::Keep)
            .map_err(|error| HomeError::io("open", &path, error))?;

        let is_acquired = files::try_lock(&file).map_err(|error| HomeError::io("lock", &path, error))?;
        if !is_acquired {
            return Err(HomeError::Busy { home: self.path().to_owned(), pid: read_pid(&mut file) });
        }
        write_pid(&mut file).map_err(|error| HomeError::io("write", &path, error))?;

        // In portable mode, the control socket is a file with a TCP port. Remove a killed daemon's file,
        // because commands trust it once the lock is held. If that fails, the daemon reports the cause when
        // it starts listening.
        if strongroom_os::is_portable() {
            let _ = std::fs::remove_file(self.control());
        }
        Ok(file)
    }

    /// Returns whether this path still refers to the same directory as when [`Self::acquire_lock`] returned
    /// `locked`. After that directory is deleted, another daemon can create a new one at the same path.
    pub fn is_same_as_locked(&self, locked: &File) -> bool {
        match (files::status(&self.lock()), files::status_of(locked)) {
            (Ok(on_disk), Ok(held)) => on_disk.identity == held.identity,
            // If only the lock file was deleted, assume that the directory is still the same.
            (Err(error), _) if error.kind() == ErrorKind::NotFound => self.path().exists(),
            // Assume the same after any other error, which may be a transient disk problem.
            _ => true,
        }
    }
}

/// Reads the holder's process ID from the lock file. Returns `None` if the holder hasn't written it yet.
fn read_pid(file: &mut File) -> Option<u32> {
    let mut pid = String::new();
    let _ = file.read_to_string(&mut pid);
    pid.trim().parse().ok()
}

fn write_pid(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "{}", std::process::id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_lock_is_exclusive() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path());
        assert_eq!(home.holder(), None);
        let held = home.acquire_lock().unwrap();
        assert!(
            matches!(home.acquire_lock(), Err(HomeError::Busy { pid, .. }) if pid == Some(std::process::id()))
        );
        assert_eq!(home.holder(), Some(std::process::id()));
        drop(held);
        assert_eq!(home.holder(), None);
        home.acquire_lock().unwrap();
    }

    #[test]
    fn lock_detects_recreated_home() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let held = home.acquire_lock().unwrap();
        assert!(home.is_same_as_locked(&held));
        std::fs::remove_dir_all(home.path()).unwrap();
        assert!(!home.is_same_as_locked(&held));
        home.prepare().unwrap();
        let second = home.acquire_lock().unwrap();
        assert!(!home.is_same_as_locked(&held) && home.is_same_as_locked(&second));
    }
}
