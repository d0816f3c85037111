//! A file through which a daemon tells all local clients at once that it wants to know about their calls.
//!
//! Clients look at it before each call of a PKCS#11 function, so it's memory that they share, not a message.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::AtomicU32;

use vm_memory::{FileOffset, MmapRegion, VolatileMemory};

use crate::apart_from_standard;

/// The size of the file.
const SIZE: usize = 4096;
/// `PROT_READ` and `PROT_WRITE` (mmap(2)).
const READ: i32 = 1;
const READ_WRITE: i32 = 3;
/// `MAP_SHARED`.
const SHARED: i32 = 1;

/// The name of the file, beside the sockets of the nodes.
pub const WATCH_FILE: &str = "watch";

/// A cluster of the daemon has a fault plan: clients announce calls ([`Request::Announce`](crate::Request::Announce)).
pub const HAS_PLAN: u32 = 1;
/// Calls are recorded: clients report them ([`Request::Record`](crate::Request::Record)).
pub const IS_RECORDED: u32 = 2;
/// The console runs: the module reports the calls that it refuses itself ([`CallRecord::refusal`](crate::CallRecord::refusal)).
pub const WANTS_REFUSALS: u32 = 4;

/// Added to the flags with each plan, so that clients notice a new one.
pub const NEXT_PLAN: u32 = 1 << 8;

/// The mapped file.
#[derive(Debug)]
pub struct WatchPage {
    region: MmapRegion,
    id: (u64, u64),
}

impl WatchPage {
    /// Opens or creates the file, for the daemon. Other users can read it.
    ///
    /// # Errors
    ///
    /// Those of `open(2)`, `ftruncate(2)` and `mmap(2)`.
    pub fn create(path: &Path) -> io::Result<Self> {
        // Never shorter than before, since clients may have it mapped.
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o644).open(path)?;
        file.set_len(SIZE as u64)?;
        Self::map(file, READ_WRITE)
    }

    /// Opens the file, for a client.
    ///
    /// # Errors
    ///
    /// Those of `open(2)` and `mmap(2)`; `InvalidData` if it's too short.
    pub fn open(path: &Path) -> io::Result<Self> {
        // The application may close the descriptors 0 to 2 and expect others there.
        let file = File::from(apart_from_standard(File::open(path)?.into())?);
        if file.metadata()?.len() < SIZE as u64 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Self::map(file, READ)
    }

    fn map(file: File, protection: i32) -> io::Result<Self> {
        let found = file.metadata()?;
        let id = (found.dev(), found.ino());
        let region = MmapRegion::build(Some(FileOffset::new(file, 0)), SIZE, protection, SHARED);
        Ok(Self { region: region.map_err(io::Error::other)?, id })
    }

    /// Returns the flags: [`HAS_PLAN`], [`IS_RECORDED`], [`WANTS_REFUSALS`], and from [`NEXT_PLAN`] on the number of plans so far.
    pub fn flags(&self) -> &AtomicU32 {
        self.region.get_atomic_ref(0).expect("the page has a first word")
    }

    /// Reports whether the page's descriptor still refers to its file.
    pub fn has_its_descriptor(&self) -> bool {
        let found = self.region.file_offset().and_then(|mapped| mapped.file().metadata().ok());
        found.is_some_and(|found| (found.dev(), found.ino()) == self.id)
    }

    /// Identifies the file, whatever its path.
    pub const fn id(&self) -> (u64, u64) {
        self.id
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use super::*;

    #[test]
    fn clients_see_what_the_daemon_sets() {
        let dir = std::env::temp_dir().join(format!("strongroom-watch-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let path = dir.join(WATCH_FILE);
        assert!(WatchPage::open(&path).is_err());
        let daemon = WatchPage::create(&path).unwrap();
        let client = WatchPage::open(&path).unwrap();
        assert_eq!((client.flags().load(Ordering::Relaxed), client.id()), (0, daemon.id()));
        daemon.flags().store(HAS_PLAN, Ordering::Relaxed);
        assert_eq!(client.flags().load(Ordering::Relaxed), HAS_PLAN);
        let restarted = WatchPage::create(&path).unwrap();
        assert_eq!(restarted.flags().load(Ordering::Relaxed), HAS_PLAN);
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
