//! Memory that processes share: the pages of a file on every system, and anonymous memory with futexes on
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

/// The size of the file of [`SharedWords`].
const PAGE: usize = 4096;

/// The words of a short file, which this process writes and others read without a system call.
#[derive(Debug)]
pub struct SharedWords(SharedWordsReader);

/// Such words in a read-only mapping, where a store would end the process.
#[derive(Debug)]
pub struct SharedWordsReader {
    page: MmapRaw,
    file: Identity,
}

impl SharedWords {
    /// Opens or creates the file. Other users can read it.
    ///
    /// # Errors
    ///
    /// Those of `open(2)`, `ftruncate(2)` and `mmap(2)`.
    pub fn create(path: &Path) -> io::Result<Self> {
        // Never shorter than before, since readers may have it mapped.
        let file = files::create_readable(path, 0o644, IfExists::Keep)?;
        // The daemon's umask has cut that mode.
        #[cfg(unix)]
        files::set_mode(path, 0o644)?;
        if file.metadata()?.len() < PAGE as u64 {
            file.set_len(PAGE as u64)?;
        }
        let page = MmapOptions::new().len(PAGE).map_raw(&file)?;
        Ok(Self(SharedWordsReader { page, file: file.identity()? }))
    }

    /// Returns the word with this index.
    pub fn get(&self, index: usize) -> &AtomicU32 {
        &self.0.words()[index]
    }
}

impl SharedWordsReader {
    /// Opens the file. It keeps no descriptor.
    ///
    /// # Errors
    ///
    /// Those of `open(2)` and `mmap(2)`; `InvalidData` if it's too short.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        if file.metadata()?.len() < PAGE as u64 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(Self { page: MmapOptions::new().len(PAGE).map_raw_read_only(&file)?, file: file.identity()? })
    }

    /// Returns the value of a word. A relaxed load is the only access that read-only memory allows.
    #[inline]
    pub fn load(&self, index: usize) -> u32 {
        self.words()[index].load(Ordering::Relaxed)
    }

    /// Identifies the file, whatever its path.
    pub const fn file(&self) -> Identity {
        self.file
    }

    #[inline]
    #[allow(unsafe_code)]
    fn words(&self) -> &[AtomicU32; PAGE / size_of::<AtomicU32>()] {
        // SAFETY: a page is aligned and lives as long as `self`, and all processes access the words
        // atomically.
        unsafe { &*self.page.as_ptr().cast() }
    }
}

/// Creates memory whose size can't change, to pass over a Unix socket.
///
/// # Errors
///
/// Those of `memfd_create(2)` and `ftruncate(2)`; `Unsupported` on other systems than Linux.
pub fn create(size: usize) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    {
        let file = memfd_create(c"strongroom", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
        ftruncate(&file, size as u64)?;
        // If a client could shrink it, the daemon would be killed by SIGBUS at its next access.
        fcntl_add_seals(&file, SealFlags::SHRINK | SealFlags::GROW)?;
        Ok(file.into())
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _ = size;
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Prevents writing through the descriptor of such memory, and further mappings for writing. An application
/// may have closed a descriptor with the same number and go on writing to it; it then gets an error.
pub fn seal(memory: &File) {
    // Linux before 5.1 doesn't support that.
    #[cfg(target_os = "linux")]
    let _ = fcntl_add_seals(memory, SealFlags::FUTURE_WRITE | SealFlags::SEAL);
    let _ = memory;
}

/// Sleeps until the thread is woken or `limit` passes. Returns at once if the word isn't `expected`, and may
/// return too early.
pub fn sleep_on(word: &AtomicU32, expected: u32, limit: Duration) {
    #[cfg(target_os = "linux")]
    let _ = futex::wait(word, futex::Flags::empty(), expected, Some(&limit.try_into().unwrap_or_default()));
    let _ = (word, expected, limit);
}

/// Wakes a thread of any process that sleeps on the word.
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
