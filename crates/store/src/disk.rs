//! Operations on the file system that sled doesn't do.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use strongroom_os::files::{self, PRIVATE_FOLDER};

use crate::StoreError;

/// The space that stays free on the disk, in bytes. sled needs some in the background, because it writes segments of
/// 512 KiB and moves pages out of old ones.
pub(crate) const RESERVE: u64 = 8 * 1024 * 1024;
/// The space that a commit may need, as a multiple of its size: sled also writes the pages around its records.
const AMPLIFICATION: u64 = 4;

/// Creates a directory and its missing parents, for the owner only, and makes them durable.
pub(crate) fn create_dir(dir: &Path) -> Result<(), StoreError> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    create_dir(parent)?;
    match files::create_folder(dir, PRIVATE_FOLDER) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            return Err(StoreError::io("create", dir, error));
        }
        _ => {}
    }
    sync_dir(parent)
}

/// Flushes a directory, so that its entries survive a power cut.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    files::flush_folder(dir).map_err(|error| StoreError::io("flush", dir, error))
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

/// Removes unfinished snapshots. sled would take one for its newest snapshot, and never open again (sled issue 1527).
pub(crate) fn remove_unfinished_snapshots(dir: &Path) -> Result<(), StoreError> {
    remove_snapshots(dir, |name| name.ends_with(".generating"))
}

/// Removes all of sled's snapshots, which only speed up opening.
pub(crate) fn remove_all_snapshots(dir: &Path) -> Result<(), StoreError> {
    remove_snapshots(dir, |_| true)
}

fn remove_snapshots(dir: &Path, chosen: impl Fn(&str) -> bool) -> Result<(), StoreError> {
    let names = names(dir)?;
    let mut snapshots = names.iter().filter(|name| name.starts_with("snap.") && chosen(name));
    snapshots.try_for_each(|name| remove(&dir.join(name)))
}

/// Returns the names in a directory; none if it doesn't exist.
pub(crate) fn names(dir: &Path) -> Result<Vec<String>, StoreError> {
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

/// Returns the length of a file; 0 if it doesn't exist.
pub(crate) fn len(path: &Path) -> Result<u64, StoreError> {
    match std::fs::metadata(path) {
        Ok(metadata) => Ok(metadata.len()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(StoreError::io("stat", path, error)),
    }
}

/// Flushes a file, and removes it from the page cache, so that the next read returns the content of the disk. Otherwise
/// a start after a failed flush would read pages that were never written.
pub(crate) fn settle(path: &Path) -> Result<(), StoreError> {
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
    let needed = RESERVE + AMPLIFICATION * size as u64;
    let free = free_space(dir)?;
    if free >= needed { Ok(()) } else { Err(StoreError::Full { dir: dir.to_owned(), needed, free }) }
}

/// Returns the error for a write that failed for lack of space.
pub(crate) fn full(dir: &Path) -> StoreError {
    let free = free_space(dir).unwrap_or(0);
    StoreError::Full { dir: dir.to_owned(), needed: RESERVE.max(free), free }
}

/// Returns the free space for this user, in bytes; 0 if no file can be created.
pub(crate) fn free_space(dir: &Path) -> Result<u64, StoreError> {
    let space = files::space(dir).map_err(|error| StoreError::io("ask for the free space of", dir, error))?;
    Ok(space.free_for_new_files())
}
