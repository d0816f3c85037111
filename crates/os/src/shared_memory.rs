//! Memory that processes share: a memory-mapped file on every system, and anonymous memory with futexes on
//! Linux.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use memmap2::{MmapOptions, MmapRaw};
#[cfg(target_os = "linux")]
use rustix::{
    fs::{MemfdFlags, SealFlags, fcntl_add_seals, ftruncate, memfd_create},
    thread::futex,
};

use crate::descriptor::Identify;
use crate::files::{self, Identity, IfExists};

/// The size of the file behind [`SharedWords`], in bytes.
const PAGE_SIZE: usize = 4096;
/// The mode of the file behind [`SharedWords`], which all users can read.
const WORLD_READABLE: u32 = 0o644;

/// An array of 32-bit words in a memory-mapped file. This process writes the words, and other processes read
/// them without a system call.
#[derive(Debug)]
pub struct SharedWords(SharedWordsReader);

/// A read-only mapping of the file that another process writes through [`SharedWords`]. It offers only loads,
/// because a store would crash the process.
#[derive(Debug)]
pub struct SharedWordsReader {
    page: MmapRaw,
    file: Identity,
}

impl SharedWords {
    /// Opens or creates the file, makes it readable for all users, and maps it.
    ///
    /// # Errors
    ///
    /// Returns the errors of `open(2)`, `ftruncate(2)` and `mmap(2)`.
    pub fn create(path: &Path) -> io::Result<Self> {
        // An existing file must never be truncated, because readers may still have it mapped.
        let file = files::create_readable(path, WORLD_READABLE, IfExists::Keep)?;
        // The daemon's umask removes the permissions of other users from a new file, so restore them.
        #[cfg(unix)]
        files::set_mode(path, WORLD_READABLE)?;

        if file.metadata()?.len() < PAGE_SIZE as u64 {
            file.set_len(PAGE_SIZE as u64)?;
        }

        let page = MmapOptions::new().len(PAGE_SIZE).map_raw(&file)?;
        Ok(Self(SharedWordsReader { page, file: file.identity()? }))
    }

    /// Returns the word at `index`. Panics if the index is beyond the page.
    pub fn get(&self, index: usize) -> &AtomicU32 {
        &self.0.words()[index]
    }
}

impl SharedWordsReader {
    /// Maps the file for reading, and closes its descriptor again.
    ///
    /// # Errors
    ///
    /// Returns the errors of `open(2)` and `mmap(2)`, and `InvalidData` if the file is shorter than a page.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        if file.metadata()?.len() < PAGE_SIZE as u64 {
            return Err(io::ErrorKind::InvalidData.into());
        }

        let page = MmapOptions::new().len(PAGE_SIZE).map_raw_read_only(&file)?;
        Ok(Self { page, file: file.identity()? })
    }

    /// Returns the value of the word at `index`. The load is relaxed, which is the only atomic access that
    /// read-only memory allows.
    #[inline]
    pub fn load(&self, index: usize) -> u32 {
        self.words()[index].load(Ordering::Relaxed)
    }

    /// Returns the identity of the mapped file, which doesn't depend on the path used to open it.
    pub const fn file(&self) -> Identity {
        self.file
    }

    #[inline]
    #[allow(unsafe_code)]
    fn words(&self) -> &[AtomicU32; PAGE_SIZE / size_of::<AtomicU32>()] {
        // SAFETY: the mapping is page-aligned, has `PAGE_SIZE` bytes, and lives as long as `self`. All
        // processes access the words atomically.
        unsafe { &*self.page.as_ptr().cast() }
    }
}

/// Creates anonymous memory of a fixed size, whose descriptor can be passed over a Unix socket.
///
/// # Errors
///
/// Returns the errors of `memfd_create(2)` and `ftruncate(2)`, and `Unsupported` on systems other than Linux.
pub fn create(size: usize) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    {
        let file = memfd_create(c"strongroom", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
        ftruncate(&file, size as u64)?;
        // Seal the size. If a client could shrink the memory, SIGBUS would kill the daemon at its next
        // access.
        fcntl_add_seals(&file, SealFlags::SHRINK | SealFlags::GROW)?;
        Ok(file.into())
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = size;
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Prevents `write(2)` on memory from [`create`], and new writable mappings of it. Existing mappings stay
/// writable.
///
/// An application may keep writing to a descriptor number after closing it. If the memory's descriptor has
/// reused that number, the seal makes such a write fail instead of corrupting the memory.
pub fn seal(memory: &File) {
    // The error is ignored, because Linux before 5.1 doesn't support `F_SEAL_FUTURE_WRITE`.
    #[cfg(target_os = "linux")]
    let _ = fcntl_add_seals(memory, SealFlags::FUTURE_WRITE | SealFlags::SEAL);
    // Avoid a warning on other systems, where the argument is unused.
    let _ = memory;
}

/// Sleeps until [`wake`] is called for `word`, or until `timeout` has passed. Returns at once if `word`
/// doesn't hold `expected`, and may wake up spuriously. Does nothing on systems other than Linux.
pub fn sleep_on(word: &AtomicU32, expected: u32, timeout: Duration) {
    #[cfg(target_os = "linux")]
    let _ = futex::wait(word, futex::Flags::empty(), expected, Some(&timeout.try_into().unwrap_or_default()));
    let _ = (word, expected, timeout);
}

/// Wakes one thread, in any process, that waits for `word` in [`sleep_on`].
pub fn wake(word: &AtomicU32) {
    #[cfg(target_os = "linux")]
    let _ = futex::wake(word, futex::Flags::empty(), 1);
    let _ = word;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_see_the_words_also_after_the_writers_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watch");
        assert!(SharedWordsReader::open(&path).is_err());
        let writer = SharedWords::create(&path).unwrap();
        let reader = SharedWordsReader::open(&path).unwrap();
        assert_eq!((reader.load(0), reader.file()), (0, writer.0.file()));
        writer.get(1).store(1, Ordering::Relaxed);
        assert_eq!([reader.load(0), reader.load(1)], [0, 1]);
        files::set_mode(&path, files::PRIVATE).unwrap();
        let restarted = SharedWords::create(&path).unwrap();
        #[cfg(unix)]
        assert_eq!(files::access(&path).unwrap().mode, 0o644);
        assert_eq!(restarted.get(1).fetch_add(1, Ordering::Relaxed), 1);
        assert_eq!(reader.load(1), 2);
        assert_ne!(SharedWords::create(&dir.path().join("other")).unwrap().0.file(), reader.file());
    }
}
