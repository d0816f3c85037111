//! Verifies a store on a temporary copy, without modifying the store's own files.
//!
//! When sled opens a database, it discards the log from the first invalid message on. That is correct after a
//! crash, but after corruption it erases records that could still be recovered. So the store first opens a
//! copy (the *trial*), and opens the real files only after the copy has passed all checks. Killing the
//! process at any point leaves nothing to undo.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{self, PRIVATE_DIRECTORY};

use crate::StoreError;
use crate::database::Database;
use crate::disk::{self, data_file};
use crate::fingerprint::{Hash, State};

/// A data file up to this size, in bytes, is copied into memory where the system supports that. A larger file
/// is copied to disk, unless the disk has too little space.
const MAX_IN_MEMORY_SIZE: u64 = 256 * 1024 * 1024;

/// A callback that adds a record's key, value and hash to an accumulator.
type Collect<T> = fn(&mut T, Vec<u8>, Vec<u8>, Hash);

/// The verified content of a store's copy.
#[derive(Default)]
pub(crate) struct Trial<T> {
    pub(crate) state: State,
    /// What the caller's [`Collect`] function has accumulated from the records.
    pub(crate) records: T,
    /// Whether the copy was opened with sled's snapshot files, which only speed up opening.
    has_snapshots: bool,
    /// The content of sled's settings file `conf`, as sled generated it for the copy. The store's own file
    /// must have the same content.
    conf: Vec<u8>,
}

/// The temporary directory that holds the copy. It is removed on drop.
struct ScratchDir {
    dir: PathBuf,
    /// If the copy is in memory, the anonymous file that holds it. The directory then has only a link to it.
    memory: Option<File>,
}

impl<T: Default> Trial<T> {
    /// Reads and verifies a copy of the store in `dir`. The caller must hold the store's lock.
    pub(crate) fn run(dir: &Path, collect: Collect<T>) -> Result<Self, StoreError> {
        if disk::file_len(&data_file(dir))? == 0 {
            return Ok(Self::default());
        }

        // A killed process may have left its copy behind. If the removal fails, creating the directory
        // reports the error.
        let scratch_path = dir.join("trial");
        let _ = files::remove_tree(&scratch_path);

        let mut snapshots = disk::list_snapshots(dir)?;
        snapshots.retain(|name| !disk::is_unfinished_snapshot(name));

        match Self::read_with_fallback(dir, &scratch_path, &snapshots, collect) {
            // Retry without the snapshots, in case only a snapshot is corrupt. This can't hide lost commits,
            // because the caller still checks the result against the last acknowledged state.
            Err(StoreError::Damaged { .. }) if !snapshots.is_empty() => {
                let trial = Self::read_with_fallback(dir, &scratch_path, &[], collect)?;
                tracing::warn!("{} was read without snap.*, which doesn't fit its data", dir.display());
                Ok(trial)
            }
            result => result,
        }
    }

    /// Removes a corrupt `conf` file and unusable snapshots from the store in `dir`. These files hold no
    /// data, and sled recreates them.
    pub(crate) fn repair(&self, dir: &Path) -> Result<(), StoreError> {
        let conf = dir.join("conf");
        if conf.exists() && !fs::read(&conf).is_ok_and(|found| found == self.conf) {
            tracing::warn!("{} is damaged and will be rewritten; the file holds no data", conf.display());
            disk::remove(&conf)?;
        }

        if self.has_snapshots {
            disk::remove_unfinished_snapshots(dir)
        } else {
            disk::remove_all_snapshots(dir)
        }
    }

    /// Calls [`Self::read`], and retries in the system's temporary directory if the store's disk is full.
    fn read_with_fallback(
        dir: &Path,
        scratch_path: &Path,
        snapshots: &[String],
        collect: Collect<T>,
    ) -> Result<Self, StoreError> {
        match Self::read(dir, scratch_path, snapshots, collect) {
            Err(full @ StoreError::Full { .. }) => {
                let name = format!("strongroom-trial-{:032x}", rand::random::<u128>());
                Self::read(dir, &std::env::temp_dir().join(name), snapshots, collect).map_err(|_| full)
            }
            result => result,
        }
    }

    /// Copies the store in `dir` to `scratch_path`, together with the given snapshot files, and scans the
    /// copy.
    fn read(
        dir: &Path,
        scratch_path: &Path,
        snapshots: &[String],
        collect: Collect<T>,
    ) -> Result<Self, StoreError> {
        let mut scratch = ScratchDir::create(scratch_path)
            .map_err(|error| StoreError::io("create", scratch_path, error))?;

        let data = data_file(dir);
        let len = disk::file_len(&data)?;
        let in_memory =
            len <= MAX_IN_MEMORY_SIZE || disk::free_space(scratch_path)? < len + 2 * disk::RESERVED_SPACE;
        scratch.copy_data(&data, in_memory).map_err(|error| StoreError::io("copy", &data, error))?;

        let blobs = disk::list_dir(&dir.join("blobs"))?.into_iter().map(|name| format!("blobs/{name}"));
        for name in blobs.chain(snapshots.iter().cloned()) {
            let file = dir.join(&name);
            fs::copy(&file, scratch_path.join(&name))
                .map_err(|error| StoreError::io("copy", &file, error))?;
        }

        let mut records = T::default();
        let state = Database::open_copy(scratch_path, dir)?
            .scan(|key, value, hash| collect(&mut records, key, value, hash))?;
        let conf = fs::read(scratch_path.join("conf"))
            .map_err(|error| StoreError::io("read", scratch_path, error))?;
        Ok(Self { state, records, has_snapshots: !snapshots.is_empty(), conf })
    }
}

impl ScratchDir {
    fn create(dir: &Path) -> io::Result<Self> {
        files::create_directory(dir, PRIVATE_DIRECTORY)?;
        // Create the guard right away, so that the directory is removed if the next step fails.
        let scratch = Self { dir: dir.to_owned(), memory: None };
        fs::create_dir(dir.join("blobs"))?;
        Ok(scratch)
    }

    /// Copies the data file into this directory, or into memory if `in_memory` is set and the system supports
    /// it. An in-memory copy needs no disk space, and flushing it takes no time.
    fn copy_data(&mut self, data: &Path, in_memory: bool) -> io::Result<()> {
        let copy = data_file(&self.dir);
        if in_memory && let Some(memory) = files::create_in_memory("strongroom-trial", &copy) {
            return io::copy(&mut File::open(data)?, self.memory.insert(memory)).map(drop);
        }
        fs::copy(data, copy).map(drop)
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = files::remove_tree(&self.dir);

        // Truncating frees the memory even if one of sled's threads still has the file open.
        if let Some(memory) = &self.memory {
            let _ = memory.set_len(0);
        }
    }
}
