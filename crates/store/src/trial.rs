//! Reads a store without changing its files.
//!
//! Opening a database discards its log from the first invalid message on. That is right after a crash, but
//! after damage it erases records that could be saved. So a copy is opened first, and the files themselves
//! only when the copy has passed all checks. A kill at any moment leaves nothing to undo.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{self, PRIVATE_FOLDER};

use crate::database::Database;
use crate::fingerprint::{Hash, State};
use crate::{StoreError, disk};

/// The size up to which the copy is in memory even if the disk has space for it, in bytes.
const MAX_IN_MEMORY: u64 = 256 * 1024 * 1024;

/// Takes the key, the value and the hash of a record.
type Collect<T> = fn(&mut T, Vec<u8>, Vec<u8>, Hash);

/// What a copy of a store contained. Its records fit its state.
#[derive(Default)]
pub(crate) struct Trial<T> {
    pub(crate) state: State,
    /// What the caller has collected from the records.
    pub(crate) records: T,
    /// Whether the copy was read with sled's snapshots.
    has_snapshots: bool,
    /// The right content of the file `conf`.
    conf: Vec<u8>,
}

/// A directory with the copy. Dropping this removes it.
struct Scratch {
    dir: PathBuf,
    /// The file in memory that `db` links to.
    memory: Option<File>,
}

impl<T: Default> Trial<T> {
    /// Reads a copy of the store in `dir`, which the caller has locked.
    pub(crate) fn run(dir: &Path, collect: Collect<T>) -> Result<Self, StoreError> {
        if disk::len(&dir.join("db"))? == 0 {
            return Ok(Self::default());
        }
        let inside = dir.join("trial");
        // A killed process may have left it. If it stays, creating it reports the error.
        let _ = files::remove_tree(&inside);
        let attempt = |snapshots: &[String]| match Self::read(dir, &inside, snapshots, collect) {
            Err(full @ StoreError::Full { .. }) => {
                let name = format!("strongroom-trial-{:032x}", rand::random::<u128>());
                Self::read(dir, &std::env::temp_dir().join(name), snapshots, collect).map_err(|_| full)
            }
            read => read,
        };
        let mut snapshots = disk::names(dir)?;
        snapshots.retain(|name| name.starts_with("snap.") && !name.ends_with(".generating"));
        match attempt(&snapshots) {
            // The commit marker also checks what is read without sled's snapshot.
            Err(StoreError::Damaged { .. }) if !snapshots.is_empty() => attempt(&[]).inspect(|_| {
                tracing::warn!("{} was read without snap.*, which doesn't fit its data", dir.display());
            }),
            read => read,
        }
    }

    /// Removes the files without data that the copy did better without. sled writes them again.
    pub(crate) fn repair(&self, dir: &Path) -> Result<(), StoreError> {
        let conf = dir.join("conf");
        if conf.exists() && !fs::read(&conf).is_ok_and(|found| found == self.conf) {
            tracing::warn!("{} is damaged, and is written again: it holds no data", conf.display());
            disk::remove(&conf)?;
        }
        if self.has_snapshots {
            disk::remove_unfinished_snapshots(dir)
        } else {
            disk::remove_all_snapshots(dir)
        }
    }

    fn read(dir: &Path, place: &Path, snapshots: &[String], collect: Collect<T>) -> Result<Self, StoreError> {
        let mut scratch = Scratch::create(place).map_err(|error| StoreError::io("create", place, error))?;
        let data = dir.join("db");
        let len = disk::len(&data)?;
        let in_memory = len <= MAX_IN_MEMORY || disk::free_space(place)? < len + 2 * disk::RESERVE;
        scratch.copy_data(&data, in_memory).map_err(|error| StoreError::io("copy", &data, error))?;
        let blobs = disk::names(&dir.join("blobs"))?.into_iter().map(|name| format!("blobs/{name}"));
        for name in blobs.chain(snapshots.iter().cloned()) {
            let file = dir.join(&name);
            fs::copy(&file, place.join(&name)).map_err(|error| StoreError::io("copy", &file, error))?;
        }
        let mut records = T::default();
        let state = Database::open_copy(place, dir)?
            .scan(|key, value, hash| collect(&mut records, key, value, hash))?;
        let conf = fs::read(place.join("conf")).map_err(|error| StoreError::io("read", place, error))?;
        Ok(Self { state, records, has_snapshots: !snapshots.is_empty(), conf })
    }
}

impl Scratch {
    fn create(dir: &Path) -> io::Result<Self> {
        files::create_folder(dir, PRIVATE_FOLDER)?;
        let scratch = Self { dir: dir.to_owned(), memory: None };
        fs::create_dir(dir.join("blobs"))?;
        Ok(scratch)
    }

    /// Copies the data file. In memory, the copy needs neither disk space nor time for flushes.
    fn copy_data(&mut self, data: &Path, in_memory: bool) -> io::Result<()> {
        let copy = self.dir.join("db");
        if in_memory && let Some(memory) = files::create_in_memory("strongroom-trial", &copy) {
            return io::copy(&mut File::open(data)?, self.memory.insert(memory)).map(drop);
        }
        fs::copy(data, copy).map(drop)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = files::remove_tree(&self.dir);
        // This frees the memory even if a thread of sled still has the file open.
        if let Some(memory) = &self.memory {
            let _ = memory.set_len(0);
        }
    }
}
