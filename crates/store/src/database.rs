//! A wrapper around the embedded database sled. It converts panics into errors, and verifies the records that
//! it reads.
//!
//! Each record is split into *parts*, and each part is one sled entry (see [`crate::layout`]). One more entry
//! holds the [`State`], with the number of records and the sum of their hashes.

use std::any::Any;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use sled::{Batch, Db};
use strongroom_os::files::{is_flushed, is_full};

use crate::StoreError;
use crate::disk::{self, data_file};
use crate::fingerprint::{Hash, State, Sum, hash_record};
use crate::layout::{STATE_KEY, part_count, split_entry_key};

/// The size of sled's page cache, in bytes. It can be small, because callers keep all records in memory, and
/// so only commits use the cache.
const CACHE_SIZE: u64 = 16 * 1024 * 1024;
/// The interval of sled's background cleaner, in milliseconds. The cleaner moves live pages out of old
/// segments. Without it, the data file would never shrink.
const CLEANER_INTERVAL_MS: u64 = 500;
/// How long to wait for sled's file lock after this process has closed a database. One of sled's threads may
/// still have the file open.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay between two attempts to acquire sled's file lock.
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(20);

/// An open sled database.
pub(crate) struct Database {
    /// `None` only while the database is being closed.
    db: Option<Db>,
    dir: PathBuf,
}

impl Database {
    /// Opens the database in `dir`, or creates it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if sled finds the files corrupt, or panics.
    pub(crate) fn open(dir: &Path) -> Result<Self, StoreError> {
        let configuration = if is_flushed(dir) { configuration(dir) } else { unflushed_configuration(dir) };
        let deadline = Instant::now() + CLOSE_TIMEOUT;

        loop {
            match guarded(dir, "open", || configuration.open()) {
                Err(StoreError::Locked { .. }) if Instant::now() < deadline => {
                    std::thread::sleep(LOCK_RETRY_DELAY);
                }
                opened => return opened.map(|db| Self { db: Some(db), dir: dir.to_owned() }),
            }
        }
    }

    /// Waits until sled's threads have released the data file of a closed database, and can no longer write
    /// to it.
    pub(crate) fn wait_until_closed(dir: &Path) -> Result<(), StoreError> {
        // If the file can't be opened, the next step that reads it reports the reason.
        let Ok(data) = File::open(data_file(dir)) else { return Ok(()) };

        let deadline = Instant::now() + CLOSE_TIMEOUT;
        while matches!(data.try_lock(), Err(TryLockError::WouldBlock)) {
            if Instant::now() >= deadline {
                return Err(StoreError::Locked { dir: dir.to_owned() });
            }
            std::thread::sleep(LOCK_RETRY_DELAY);
        }
        Ok(())
    }

    /// Opens a temporary `copy` of the database in `dir`, with the cleaner disabled. Error messages name
    /// `dir`, because the user doesn't know the copy.
    pub(crate) fn open_copy(copy: &Path, dir: &Path) -> Result<Self, StoreError> {
        let db = guarded(dir, "open", || configuration(copy).flush_every_ms(None).open())?;
        Ok(Self { db: Some(db), dir: dir.to_owned() })
    }

    /// Reads the stored state without verifying it against the records. Returns `None` if it can't be
    /// decoded, and the default state if the store has never had a commit.
    pub(crate) fn state(&self) -> Result<Option<State>, StoreError> {
        let bytes = guarded(&self.dir, "read", || self.db()?.get(STATE_KEY))?;
        match bytes {
            Some(bytes) => Ok(State::decode(&bytes)),
            None => Ok(Some(State::default())),
        }
    }

    /// Calls `visit` with the key, the value and the hash of every record, and returns the stored state after
    /// verifying the records against it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the number or the hash sum of the records differs from the stored state.
    /// `visit` may already have been called with some of the records.
    pub(crate) fn scan(&self, mut visit: impl FnMut(Vec<u8>, Vec<u8>, Hash)) -> Result<State, StoreError> {
        // Guard the scan too. sled loads pages lazily, so a corrupt page can cause a panic even after opening
        // has succeeded.
        guarded(&self.dir, "read", || Ok(self.scan_entries(&mut visit)))?
    }

    /// Waits until sled has written all pages that its cleaner has moved. This reveals the cleaner's errors.
    ///
    /// # Errors
    ///
    /// Any error that the cleaner has had since the last call. After such an error, sled accepts no more
    /// calls.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        guarded(&self.dir, "write", || self.db()?.flush().map(drop))
    }

    /// Applies a batch, and makes sled write it to the data file. The caller must still `fsync` the file.
    pub(crate) fn write(&self, batch: Batch) -> Result<(), StoreError> {
        guarded(&self.dir, "write", || {
            let db = self.db()?;
            db.apply_batch(batch)?;
            db.flush().map(drop)
        })
    }

    pub(crate) fn db(&self) -> sled::Result<&Db> {
        self.db.as_ref().ok_or_else(|| sled::Error::ReportableBug("used after it was closed".into()))
    }

    fn scan_entries(&self, visit: &mut dyn FnMut(Vec<u8>, Vec<u8>, Hash)) -> Result<State, StoreError> {
        let read_error = |error| from_sled(error, "read", &self.dir);
        let mut scanner = Scanner::new(&self.dir, visit);

        for entry in self.db().map_err(read_error)?.iter() {
            let (entry_key, bytes) = entry.map_err(read_error)?;
            scanner.add_entry(&entry_key, &bytes)?;
        }
        scanner.finish()
    }
}

impl Drop for Database {
    /// Closes the database. sled flushes on drop and panics if the flush fails, so the panic is caught and
    /// logged.
    fn drop(&mut self) {
        let db = self.db.take();
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(db))) {
            tracing::error!(dir = %self.dir.display(), what = describe_panic(&*panic), "closing the store failed");
        }
    }
}

/// Reassembles records from sled's entries, and verifies them against the stored state.
struct Scanner<'a> {
    dir: &'a Path,
    /// Receives the key, the value and the hash of each complete record.
    visit: &'a mut dyn FnMut(Vec<u8>, Vec<u8>, Hash),
    /// The state that the last commit wrote.
    state: State,
    /// The number of complete records so far.
    count: u64,
    /// The sum of the hashes of the complete records so far.
    sum: Sum,
    current: Option<PartialRecord>,
}

/// A record that is being reassembled.
struct PartialRecord {
    key: Vec<u8>,
    value: Vec<u8>,
    /// The number of parts that `value` contains so far.
    parts_read: usize,
}

impl<'a> Scanner<'a> {
    fn new(dir: &'a Path, visit: &'a mut dyn FnMut(Vec<u8>, Vec<u8>, Hash)) -> Self {
        Self { dir, visit, state: State::default(), count: 0, sum: Sum::default(), current: None }
    }

    /// Processes the next entry. Entries must arrive in the order of their keys.
    fn add_entry(&mut self, entry_key: &[u8], bytes: &[u8]) -> Result<(), StoreError> {
        if entry_key == STATE_KEY {
            self.state = State::decode(bytes)
                .ok_or_else(|| self.corruption_error("the record of its state is invalid"))?;
            return Ok(());
        }

        let (key, part) = split_entry_key(entry_key)
            .ok_or_else(|| self.corruption_error("it has an entry of an unknown kind"))?;
        if let Some(record) = &mut self.current
            && record.key == key
            && record.parts_read == part
        {
            record.value.extend_from_slice(bytes);
            record.parts_read += 1;
            return Ok(());
        }

        // The entry doesn't continue the current record, so it must be the first part of the next one.
        if part != 0 {
            return Err(self.corruption_error("part of a record is missing"));
        }
        self.finish_record()?;
        self.current = Some(PartialRecord { key: key.to_owned(), value: bytes.to_vec(), parts_read: 1 });
        Ok(())
    }

    /// Checks that the current record is complete, and passes it to the visitor.
    fn finish_record(&mut self) -> Result<(), StoreError> {
        let Some(PartialRecord { key, value, parts_read }) = self.current.take() else { return Ok(()) };
        if parts_read != part_count(value.len()) {
            return Err(self.corruption_error("a record's parts don't match its size"));
        }

        let hash = hash_record(&key, &value);
        self.sum.add(&hash);
        self.count += 1;
        (self.visit)(key, value, hash);
        Ok(())
    }

    /// Returns the stored state if it matches the records that were read.
    fn finish(mut self) -> Result<State, StoreError> {
        self.finish_record()?;

        if self.count != self.state.count || self.sum != self.state.sum {
            return Err(self.corruption_error(&format!(
                "its records aren't those of revision {} ({} were read, {} written)",
                self.state.revision, self.count, self.state.count
            )));
        }
        Ok(self.state)
    }

    fn corruption_error(&self, what: &str) -> StoreError {
        StoreError::damaged(&data_file(self.dir), what)
    }
}

fn configuration(dir: &Path) -> sled::Config {
    sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE_SIZE)
        .flush_every_ms(Some(CLEANER_INTERVAL_MS))
        .use_compression(false)
}

/// Returns the configuration for a temporary data directory, which need not survive a power failure. sled
/// then writes each commit to its file, but doesn't flush it. sled still flushes when it opens a file that
/// contains commits, and when it truncates the file.
///
/// The cleaner is disabled, because it would flush at each interval. Old segments are still freed, because
/// commits move pages out of them too.
fn unflushed_configuration(dir: &Path) -> sled::Config {
    let configuration = configuration(dir).flush_every_ms(None).temporary(true);

    // `temporary` is set only because it disables flushing. It also makes sled delete the database when the
    // last reference to the configuration is dropped, but this database must outlive the daemon. Leaking a
    // reference prevents the deletion, and costs about 300 bytes.
    std::mem::forget(configuration.clone());
    configuration
}

/// Runs `call`, and converts sled's errors and panics into a [`StoreError`].
fn guarded<T>(
    dir: &Path,
    operation: &'static str,
    call: impl FnOnce() -> sled::Result<T>,
) -> Result<T, StoreError> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(result) => result.map_err(|error| from_sled(error, operation, dir)),
        Err(panic) => Err(StoreError::damaged(&data_file(dir), describe_panic(&*panic))),
    }
}

/// Converts an error that sled returned during `operation` on the store in `dir`.
fn from_sled(error: sled::Error, operation: &'static str, dir: &Path) -> StoreError {
    let data = data_file(dir);
    match error {
        sled::Error::Io(error) if is_full(&error) => disk::full_error(dir),
        // sled has no error variant for a held lock, so this matches the message of sled 0.34.7.
        sled::Error::Io(error) if error.to_string().starts_with("could not acquire lock") => {
            StoreError::Locked { dir: dir.to_owned() }
        }
        sled::Error::Io(error) if indicates_corruption(&error) => {
            StoreError::damaged(&data, format!("sled can't read all of it ({error})"))
        }
        sled::Error::Io(error) => StoreError::io(operation, &data, error),
        sled::Error::Corruption { .. } => {
            StoreError::damaged(&data, "a part of it fails its integrity check")
        }
        error => StoreError::damaged(&data, error.to_string()),
    }
}

/// Returns whether an I/O error from sled indicates missing or invalid content rather than a failing disk.
fn indicates_corruption(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::NotFound | ErrorKind::InvalidData)
}

/// Formats the payload of a panic in sled as an error message.
fn describe_panic(panic: &(dyn Any + Send)) -> String {
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no reason given");
    format!("sled can't open it ({text})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_disk_keep_their_meaning() {
        let dir = Path::new("store");
        // These are the system's codes for a full disk, an exceeded quota, and a file that is too large.
        let codes = match std::env::consts::OS {
            "windows" => [112, 1295, 223],
            "macos" => [28, 69, 27],
            _ => [28, 122, 27],
        };
        for code in codes {
            let error = from_sled(sled::Error::Io(io::Error::from_raw_os_error(code)), "write", dir);
            assert!(matches!(error, StoreError::Full { .. }), "{error}");
        }
        let error = from_sled(sled::Error::Io(io::Error::from_raw_os_error(5)), "write", dir);
        assert!(matches!(error, StoreError::Io { operation: "write", .. }), "{error}");
    }

    #[test]
    fn a_panic_of_sleds_is_an_error() {
        let error = guarded::<()>(Path::new("store"), "read", || panic!("no page {}", 7)).unwrap_err();
        assert!(matches!(error, StoreError::Damaged { .. }));
        assert!(error.to_string().contains("no page 7"), "{error}");
    }

    #[test]
    fn a_lock_that_sled_finds_held_is_told_as_such() {
        let home = tempfile::tempdir().unwrap();
        let _other = configuration(home.path()).open().unwrap();
        let refused = Database::open(home.path()).map(drop);
        assert!(matches!(refused, Err(StoreError::Locked { .. })), "{refused:?}");
    }
}
