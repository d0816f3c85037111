//! The lock of a home directory: one daemon serves it at a time.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

use rustix::fs::{FlockOperation, major, minor};

use crate::{Home, HomeError};

/// The locks that processes hold (proc_locks(5)). It shows only processes that have a number here.
const LOCKS: &str = "/proc/locks";

impl Home {
    /// Returns whether a daemon has locked the home directory, in any container.
    pub fn is_taken(&self) -> bool {
        File::open(self.lock()).is_ok_and(|file| {
            let free = rustix::fs::flock(&file, FlockOperation::NonBlockingLockShared);
            free == Err(rustix::io::Errno::WOULDBLOCK)
        })
    }

    /// Returns the process id of the daemon that has locked the home directory. The system knows it, also if
    /// the daemon's socket is missing. Returns `None` if there is no such daemon, or if it has no process id
    /// here, as in another container.
    pub fn holder(&self) -> Option<u32> {
        let lock = fs::metadata(self.lock()).ok()?;
        let device = format!("{:02x}:{:02x}", major(lock.dev()), minor(lock.dev()));
        let file = format!("{device}:{}", lock.ino());
        let locks = fs::read_to_string(LOCKS).ok()?;
        locks.lines().find_map(|line| match line.split_ascii_whitespace().collect::<Vec<_>>()[..] {
            [_, "FLOCK", _, "WRITE", pid, locked, ..] if locked == file => pid.parse().ok(),
            _ => None,
        })
    }

    /// Locks the home directory for this process, until the file is closed.
    ///
    /// # Errors
    ///
    /// [`HomeError::Busy`] if another daemon has locked it.
    pub fn take(&self) -> Result<File, HomeError> {
        let path = self.lock();
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)
            .map_err(|error| HomeError::io("open", &path, error))?;
        if let Err(error) = rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            if error != rustix::io::Errno::WOULDBLOCK {
                return Err(HomeError::io("lock", &path, error));
            }
            let mut pid = String::new();
            // The holder may just be writing it; the message does without, then.
            let _ = file.read_to_string(&mut pid);
            return Err(HomeError::Busy { home: self.path().to_owned(), pid: pid.trim().parse().ok() });
        }
        let write = |file: &mut File| {
            file.set_len(0)?;
            file.rewind()?;
            writeln!(file, "{}", std::process::id())
        };
        write(&mut file).map_err(|error| HomeError::io("write", &path, error))?;
        Ok(file)
    }

    /// Returns whether the home directory is still the one that was locked. If somebody deletes it, another
    /// daemon can create a new one at the same path.
    pub fn is_still(&self, locked: &File) -> bool {
        match (fs::metadata(self.lock()), locked.metadata()) {
            (Ok(present), Ok(own)) => (present.dev(), present.ino()) == (own.dev(), own.ino()),
            (Err(error), _) if error.kind() == ErrorKind::NotFound => self.path().exists(),
            // The disk may have a problem that passes.
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_lock_is_exclusive() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path());
        assert_eq!(home.holder(), None);
        let held = home.take().unwrap();
        assert!(matches!(home.take(), Err(HomeError::Busy { pid, .. }) if pid == Some(std::process::id())));
        assert_eq!(home.holder(), Some(std::process::id()));
        drop(held);
        assert_eq!(home.holder(), None);
        home.take().unwrap();
    }

    #[test]
    fn lock_detects_recreated_home() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let held = home.take().unwrap();
        assert!(home.is_still(&held));
        fs::remove_dir_all(home.path()).unwrap();
        assert!(!home.is_still(&held));
        home.prepare().unwrap();
        let second = home.take().unwrap();
        assert!(!home.is_still(&held) && home.is_still(&second));
    }
}
