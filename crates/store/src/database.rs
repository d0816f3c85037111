//! Calls sled. Turns its panics into errors, and verifies everything that it returns.

use std::any::Any;
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use sled::{Batch, Db};
use strongroom_os::files::{is_flushed, is_full};

use crate::StoreError;
use crate::disk;
use crate::fingerprint::{Hash, State, Sum, hash_record};
use crate::layout::{STATE_KEY, part_count, split_entry_key};

/// The size of sled's page cache, in bytes. Only commits use it, because nodes have all records in memory.
const CACHE: u64 = 16 * 1024 * 1024;
/// The interval at which sled moves live pages out of old segments, in milliseconds. Otherwise the file would only
/// grow.
const CLEAN_EVERY: u64 = 500;
/// How long sled may keep its lock after this process has closed a database: one of its threads may still have the file
/// open.
const CLOSING: Duration = Duration::from_secs(2);
/// The pause between two attempts to get sled's lock.
const LOCK_RETRY_PAUSE: Duration = Duration::from_millis(20);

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
    /// [`StoreError::Damaged`], also if sled panics.
    pub(crate) fn open(dir: &Path) -> Result<Self, StoreError> {
        let configuration = if is_flushed(dir) { configuration(dir) } else { unflushed_configuration(dir) };
        let deadline = Instant::now() + CLOSING;
        loop {
            match guarded(dir, "open", || configuration.open()) {
                Err(StoreError::Locked { .. }) if Instant::now() < deadline => {
                    std::thread::sleep(LOCK_RETRY_PAUSE);
                }
                opened => return opened.map(|db| Self { db: Some(db), dir: dir.to_owned() }),
            }
        }
    }

    /// Waits until no thread of a closed database can write to its file any more.
    pub(crate) fn wait_until_closed(dir: &Path) -> Result<(), StoreError> {
        // Whoever reads the file next reports why it can't be opened.
        let Ok(data) = File::open(dir.join("db")) else { return Ok(()) };
        let deadline = Instant::now() + CLOSING;
        while matches!(data.try_lock(), Err(TryLockError::WouldBlock)) {
            if Instant::now() >= deadline {
                return Err(StoreError::Locked { dir: dir.to_owned() });
            }
            std::thread::sleep(LOCK_RETRY_PAUSE);
        }
        Ok(())
    }

    /// Opens a copy of the database in `dir`, without the cleaner. Errors name the original.
    pub(crate) fn open_copy(copy: &Path, dir: &Path) -> Result<Self, StoreError> {
        let db = guarded(dir, "open", || configuration(copy).flush_every_ms(None).open())?;
        Ok(Self { db: Some(db), dir: dir.to_owned() })
    }

    /// Returns the state without comparing it with the records; `None` if it's invalid.
    pub(crate) fn state(&self) -> Result<Option<State>, StoreError> {
        let bytes = guarded(&self.dir, "read", || self.db()?.get(STATE_KEY))?;
        Ok(bytes.map_or_else(|| Some(State::default()), |bytes| State::decode(&bytes)))
    }

    /// Calls `visit` with the key, the value and the hash of every record.
    ///
    /// Returns the state that the records were compared with.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the records don't have the state's number and sum. `visit` has then been called with
    /// some of them.
    pub(crate) fn scan(&self, mut visit: impl FnMut(Vec<u8>, Vec<u8>, Hash)) -> Result<State, StoreError> {
        // A damaged page can make sled panic only when it's read.
        guarded(&self.dir, "read", || Ok(self.scan_entries(&mut visit)))?
    }

    /// Waits until sled's cleaner has written its pages.
    ///
    /// # Errors
    ///
    /// Also those of the cleaner since the last call. After such an error, sled accepts no more calls.
    pub(crate) fn settle(&self) -> Result<(), StoreError> {
        guarded(&self.dir, "write", || self.db()?.flush().map(drop))
    }

    /// Applies a batch, and makes sled write it to its file. That doesn't make it durable yet.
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
        let damaged = |what: &str| StoreError::damaged(&self.dir.join("db"), what);
        let failed = |error| from_sled(error, "read", &self.dir);
        let mut state = State::default();
        let mut count = 0;
        let mut sum = Sum::default();
        let mut finish = |key: Vec<u8>, value: Vec<u8>, parts| {
            if parts != part_count(value.len()) {
                return Err(damaged("a record doesn't have the parts that its size demands"));
            }
            let hash = hash_record(&key, &value);
            sum.add(&hash);
            count += 1;
            visit(key, value, hash);
            Ok(())
        };
        let mut record: Option<(Vec<u8>, Vec<u8>, usize)> = None;
        for entry in self.db().map_err(failed)?.iter() {
            let (entry, bytes) = entry.map_err(failed)?;
            if entry == STATE_KEY {
                state = State::decode(&bytes).ok_or_else(|| damaged("the record of its state is invalid"))?;
                continue;
            }
            let (key, part) =
                split_entry_key(&entry).ok_or_else(|| damaged("it has an entry of an unknown kind"))?;
            match &mut record {
                Some((current, value, parts)) if current == key && *parts == part => {
                    value.extend_from_slice(&bytes);
                    *parts += 1;
                }
                _ if part == 0 => {
                    if let Some((key, value, parts)) = record.replace((key.to_owned(), bytes.to_vec(), 1)) {
                        finish(key, value, parts)?;
                    }
                }
                _ => return Err(damaged("part of a record is missing")),
            }
        }
        if let Some((key, value, parts)) = record {
            finish(key, value, parts)?;
        }
        if (count, sum) == (state.count, state.sum) {
            return Ok(state);
        }
        let State { revision, count: expected, .. } = state;
        Err(damaged(&format!(
            "its records aren't those of revision {revision} ({count} were read, {expected} written)"
        )))
    }
}

impl Drop for Database {
    /// Closes the database. sled flushes it then, and panics if that fails.
    fn drop(&mut self) {
        let db = self.db.take();
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(db))) {
            tracing::error!(dir = %self.dir.display(), what = describe(&*panic), "closing the store failed");
        }
    }
}

fn configuration(dir: &Path) -> sled::Config {
    sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE)
        .flush_every_ms(Some(CLEAN_EVERY))
        .use_compression(false)
}

/// Returns the configuration in which sled writes each commit to its file, but doesn't flush it. sled still
/// flushes when it opens a file with commits, and when it shortens one.
///
/// There is no cleaner, because it flushes at each interval. Commits also move pages out of old segments.
fn unflushed_configuration(dir: &Path) -> sled::Config {
    let configuration = configuration(dir).flush_every_ms(None).temporary(true);

    // sled deletes a temporary database with the last reference to its configuration, but this one must
    // outlast the daemon. The reference keeps about 300 bytes.
    std::mem::forget(configuration.clone());
    configuration
}

/// Calls sled, and turns a panic into an error.
fn guarded<T>(
    dir: &Path,
    operation: &'static str,
    call: impl FnOnce() -> sled::Result<T>,
) -> Result<T, StoreError> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(result) => result.map_err(|error| from_sled(error, operation, dir)),
        Err(panic) => Err(StoreError::damaged(&dir.join("db"), describe(&*panic))),
    }
}

/// Converts an error of sled for the store in `dir`.
fn from_sled(error: sled::Error, operation: &'static str, dir: &Path) -> StoreError {
    let data = dir.join("db");
    match error {
        sled::Error::Io(error) if is_full(&error) => disk::full(dir),
        // sled has no error of its own for a lock that is held; this text is 0.34.7's.
        sled::Error::Io(error) if error.to_string().starts_with("could not acquire lock") => {
            StoreError::Locked { dir: dir.to_owned() }
        }
        sled::Error::Io(error) if is_about_content(&error) => {
            StoreError::damaged(&data, format!("sled can't read all of it ({error})"))
        }
        sled::Error::Io(error) => StoreError::io(operation, &data, error),
        sled::Error::Corruption { .. } => {
            StoreError::damaged(&data, "a part of it fails its integrity check")
        }
        error => StoreError::damaged(&data, error.to_string()),
    }
}

/// Returns whether an error of sled means that the file has unexpected content.
fn is_about_content(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::NotFound | ErrorKind::InvalidData)
}

/// Returns the message of a panic.
fn describe(panic: &(dyn Any + Send)) -> String {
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
