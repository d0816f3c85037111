//! File system operations for a store in sled: directories, the store's lock, sled's snapshot files and free
//! space.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{self, PRIVATE_DIRECTORY};

use crate::StoreError;

/// The disk space that commits must leave free, in bytes. sled needs this space for its background work: it
/// moves pages out of old segments, and writes new segments of 512 KiB.
pub(crate) const RESERVED_SPACE: u64 = 8 * 1024 * 1024;
/// The disk space that a commit may need, as a multiple of its size. It is more than the size, because sled
/// also rewrites the pages around the changed records.
const WRITE_AMPLIFICATION: u64 = 4;

/// Returns the path of sled's data file in the store directory `dir`.
pub(crate) fn data_file(dir: &Path) -> PathBuf {
    dir.join("db")
}

/// Durably creates a directory and its missing parents, accessible only to the owner.
pub(crate) fn create_dir(dir: &Path) -> Result<(), StoreError> {
    if dir.is_dir() {
        return Ok(());
    }

    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    create_dir(parent)?;

    if let Err(error) = files::create_directory(dir, PRIVATE_DIRECTORY)
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        return Err(StoreError::io("create", dir, error));
    }
    sync_dir(parent)
}

/// Flushes a directory, so that its entries survive a power cut.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    files::flush_directory(dir).map_err(|error| StoreError::io("flush", dir, error))
}

/// Locks the store until the returned file is closed.
pub(crate) fn lock(dir: &Path) -> Result<File, StoreError> {
    let path = dir.join("lock");
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(|error| StoreError::io("open", &path, error))?;

    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StoreError::Locked { dir: dir.to_owned() }),
        Err(TryLockError::Error(error)) => Err(StoreError::io("lock", &path, error)),
    }
}

/// Removes the snapshots that sled hadn't finished writing. sled treats such a file as its newest snapshot,
/// and then can't open the database (sled issue 1527).
pub(crate) fn remove_unfinished_snapshots(dir: &Path) -> Result<(), StoreError> {
    for name in list_snapshots(dir)? {
        if is_unfinished_snapshot(&name) {
            remove(&dir.join(name))?;
        }
    }
    Ok(())
}

/// Removes all of sled's snapshots. No data is lost, because snapshots only speed up opening.
pub(crate) fn remove_all_snapshots(dir: &Path) -> Result<(), StoreError> {
    for name in list_snapshots(dir)? {
        remove(&dir.join(name))?;
    }
    Ok(())
}

/// Returns the file names of sled's snapshots in `dir`, including unfinished ones.
pub(crate) fn list_snapshots(dir: &Path) -> Result<Vec<String>, StoreError> {
    let mut names = list_dir(dir)?;
    names.retain(|name| name.starts_with("snap."));
    Ok(names)
}

/// Returns whether a snapshot's file name has the suffix that sled uses while it writes the file.
pub(crate) fn is_unfinished_snapshot(name: &str) -> bool {
    name.ends_with(".generating")
}

/// Returns the file names in `dir`, or an empty list if the directory doesn't exist.
pub(crate) fn list_dir(dir: &Path) -> Result<Vec<String>, StoreError> {
    let names = std::fs::read_dir(dir).and_then(|entries| {
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    });

    match names {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(|error| StoreError::io("list", dir, error)),
    }
}

/// Removes a file, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), StoreError> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StoreError::io("remove", path, error)),
        _ => Ok(()),
    }
}

/// Returns the length of a file, or 0 if the file doesn't exist.
pub(crate) fn file_len(path: &Path) -> Result<u64, StoreError> {
    match std::fs::metadata(path) {
        Ok(metadata) => Ok(metadata.len()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(StoreError::io("stat", path, error)),
    }
}

/// Flushes a file and evicts it from the page cache, so that the next read returns what is really on disk.
/// Without the eviction, a restart after a failed flush would read cached pages that were never written.
pub(crate) fn sync_and_evict(path: &Path) -> Result<(), StoreError> {
    // A temporary data directory is never flushed, so it has no failed flush to recover from.
    if !files::is_flushed(path) {
        return Ok(());
    }

    let file = match File::options().read(true).write(true).open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(StoreError::io("open", path, error)),
    };
    file.sync_all()
        .and_then(|()| files::drop_cached_pages(&file))
        .map_err(|error| StoreError::io("flush", path, error))
}

/// Checks that the disk has enough space for a commit of `size` bytes.
pub(crate) fn check_space(dir: &Path, size: usize) -> Result<(), StoreError> {
    let needed = RESERVED_SPACE + WRITE_AMPLIFICATION * size as u64;
    let free = free_space(dir)?;

    if free < needed {
        return Err(StoreError::Full { dir: dir.to_owned(), needed, free });
    }
    Ok(())
}

/// Returns the error for a write that failed because the disk is full. The space that the write needed is
/// unknown, so the error reports the reserve, but never less than the free space.
pub(crate) fn full_error(dir: &Path) -> StoreError {
    let free = free_space(dir).unwrap_or(0);
    StoreError::Full { dir: dir.to_owned(), needed: RESERVED_SPACE.max(free), free }
}

/// Returns the space that is available to this user in bytes, or 0 if no further file can be created.
pub(crate) fn free_space(dir: &Path) -> Result<u64, StoreError> {
    let space = files::space(dir).map_err(|error| StoreError::io("ask for the free space of", dir, error))?;
    Ok(space.free_for_new_files())
}
