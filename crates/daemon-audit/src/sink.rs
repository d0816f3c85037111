//! Appends a node's events to the files of its audit log, which is called a *stream*.
//!
//! Events are queued as *pending*, and are written in *groups* of up to [`MAX_GROUP`] records. The *head* is
//! a separate file that identifies the last record. Disk space is reserved in advance, so that a node can
//! reject a request before it takes effect if its record wouldn't fit.

mod damage;
mod end;
mod expiry;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use strongroom_daemon_home::{HomeError, make_directory};
use strongroom_model::{Error, Result, ReturnCode, hex};
use strongroom_node::audit::{AuditSink, Event};
use strongroom_os::files::{
    IfExists, PRIVATE, PRIVATE_DIRECTORY, create, is_full, reserve, set_mode, status_of, truncate, write_at,
};

use self::damage::quarantine;
use self::end::StreamEnd;
use super::chain::{ChainKey, Hash, Head, hash};
use super::files::{self, HEAD_FILE};
use super::head_syncer::HeadSyncer;
use super::line::{Description, RecordPosition};
use super::verify::Anchor;
use super::{MAX_FILE_SIZE, MAX_FILES, MAX_GROUP, MAX_PENDING};

/// The minimum number of bytes that stay reserved in the open file for the records of requests in progress.
const MIN_RESERVED_SIZE: u64 = 256 * 1024;

/// The writer of a node's stream.
///
/// Each record is appended with a single `write` before the node responds to the request, so the record
/// survives a crash of the daemon. It may not survive a power failure, because the file isn't flushed to
/// disk.
pub(crate) struct FileSink {
    dir: PathBuf,
    /// The name of the stream, which each record has in its member `hsm`.
    hsm: String,
    key: ChainKey,
    reboot_counter: AtomicU64,
    /// Returns the time in microseconds since 1970.
    clock: fn() -> u64,
    /// Updates the head in the background. Without a syncer, the head is updated after each group of records.
    syncer: Option<Arc<HeadSyncer>>,
    /// Whether a fault plan simulates a full disk.
    is_disk_full: Arc<AtomicBool>,
    /// True if no events are pending and the file has enough reserved space. While this flag is set,
    /// `reserve` succeeds without locking `state`.
    is_ready: AtomicBool,
    /// The data directory's path and open handle. Comparing them shows whether the directory was moved or
    /// deleted.
    home: Option<Arc<(PathBuf, File)>>,
    state: Mutex<State>,
}

/// The mutable part of a [`FileSink`].
struct State {
    /// The file to which records are appended.
    file: File,
    /// The path and the inode of `file`. They show whether another program has removed or replaced the file.
    path: PathBuf,
    inode: u64,
    file_number: u32,
    /// The offset in `file` after the last complete record.
    len: u64,
    /// The offset in `file` up to which disk space is reserved.
    reserved_end: u64,
    /// True if a failed write may have left a partial record after `len`.
    is_torn: bool,
    /// The error message of the last attempt to write or to reserve space, if that attempt failed.
    last_error: Option<String>,
    next_sequence: u64,
    last_hash: Hash,
    head_file: File,
    /// The number of records that were appended after the head was last written.
    records_since_head: usize,
    /// The events that haven't been written yet, each with its time in microseconds.
    pending: Vec<(u64, Description)>,
    /// The number of events that were dropped because `pending` was full.
    dropped_events: u64,
}

/// What [`FileSink::open`] found on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The stream didn't exist.
    Nothing,
    /// The stream existed, but had no records.
    Empty,
    /// The stream had records.
    Records,
}

impl FileSink {
    /// Opens or creates the stream in `dir`. Corrupt files are left unchanged as evidence, and the stream
    /// continues in a new file whose first record reports the damage.
    pub(crate) fn open(
        dir: &Path,
        hsm: &str,
        key: &ChainKey,
        reboot_counter: u64,
        clock: fn() -> u64,
    ) -> std::result::Result<(Self, Found), HomeError> {
        if dir.is_file() {
            quarantine(dir).map_err(|error| HomeError::io("rename", dir, error))?;
        }
        make_directory(dir, PRIVATE_DIRECTORY)?;

        let end = StreamEnd::find(dir, hsm, key)?;
        let sink = Self {
            dir: dir.to_owned(),
            hsm: hsm.to_owned(),
            key: key.clone(),
            reboot_counter: AtomicU64::new(reboot_counter),
            clock,
            syncer: None,
            home: None,
            is_disk_full: Arc::default(),
            is_ready: AtomicBool::new(false),
            state: Mutex::new(State::open(dir, &end)?),
        };

        match end.damage {
            None => sink
                .write_head(&mut sink.state.lock())
                .map_err(|error| HomeError::io("write", &dir.join(HEAD_FILE), error))?,
            Some(damage) => sink
                .write(&[sink.report_damage(damage)])
                .map_err(|error| write_error(&files::file_path(dir, end.file_number), error))?,
        }
        Ok((sink, end.found))
    }

    /// Sets the flag with which a fault plan simulates a full disk.
    pub(crate) fn with_disk_full_flag(self, is_disk_full: &Arc<AtomicBool>) -> Self {
        Self { is_disk_full: Arc::clone(is_disk_full), ..self }
    }

    /// Sets the data directory. Once that directory is moved or deleted, the sink stops repairing and
    /// expiring files, because the old path may belong to another daemon.
    pub(crate) fn with_home(self, home: &Arc<(PathBuf, File)>) -> Self {
        Self { home: Some(Arc::clone(home)), ..self }
    }

    /// Leaves most updates of the head to a background thread.
    pub(crate) fn with_syncer(self, syncer: &Arc<HeadSyncer>) -> Self {
        Self { syncer: Some(Arc::clone(syncer)), ..self }
    }

    /// Sets the reboot counter of future records, after the node has restarted.
    pub(crate) fn set_reboot_counter(&self, reboot_counter: u64) {
        self.reboot_counter.store(reboot_counter, Ordering::Relaxed);
    }

    /// Returns the name of the stream.
    pub(crate) fn hsm(&self) -> &str {
        &self.hsm
    }

    /// Returns the sequence number and the hash of the last record, or `None` if the stream is empty.
    pub(crate) fn last(&self) -> Option<Anchor> {
        let state = self.state.lock();
        let sequence = state.next_sequence.checked_sub(1)?;
        Some(Anchor { sequence, hash: hex(&state.last_hash) })
    }

    /// Writes the pending events, and brings the head up to date. Errors are only logged.
    pub(crate) fn sync(&self) {
        let mut state = self.state.lock();
        if let Err(error) = self.try_sync(&mut state) {
            tracing::error!("the audit log {} can't be written: {error}", self.dir.display());
        }
    }

    fn try_sync(&self, state: &mut State) -> io::Result<()> {
        self.write_pending(state)?;

        let has_new_head_file = self.reopen_head(state);
        if has_new_head_file || state.records_since_head > 0 {
            self.write_head(state)?;
        }
        Ok(())
    }

    /// Makes writes fail if `broken` is true, by reopening the current file as read-only. Otherwise makes the
    /// file writable again.
    #[cfg(test)]
    pub(super) fn break_for_test(&self, broken: bool) {
        let mut state = self.state.lock();
        let path = files::file_path(&self.dir, state.file_number);
        state.file = if broken { File::open(&path) } else { open_private(&path, IfExists::Append) }.unwrap();
    }

    /// Writes the pending events, and reserves space for further records.
    fn make_ready(&self, state: &mut State) -> io::Result<()> {
        self.rotate_if_damaged(state)?;
        self.write_pending(state)?;
        self.rotate_if_full(state)?;
        state.reserve_space()
    }

    /// Writes the pending events, followed by a record that counts the dropped events, if there are any.
    fn write_pending_and_report_drops(&self, state: &mut State, now: u64) -> io::Result<()> {
        self.write_pending(state)?;

        let dropped = std::mem::take(&mut state.dropped_events);
        if dropped > 0 {
            let note =
                format!("{dropped} events weren't kept, since the log couldn't be written for too long");
            state.pending.push((now, Description::new(&self.report_damage(note))));
        }
        self.write_pending(state)
    }

    /// Writes all pending events, in groups.
    fn write_pending(&self, state: &mut State) -> io::Result<()> {
        while !state.pending.is_empty() {
            self.rotate_if_damaged(state)?;
            self.rotate_if_full(state)?;

            // Update the head first if this group would leave it more than `MAX_GROUP` records behind, which
            // verification would report as tampering.
            let count = state.pending.len().min(MAX_GROUP);
            if state.records_since_head + count > MAX_GROUP {
                self.write_head(state)?;
            }

            self.write_group(state, count)?;
            if self.syncer.is_none() {
                self.write_head(state)?;
            }
        }

        if let Some(syncer) = &self.syncer
            && state.records_since_head > 0
        {
            syncer.schedule();
        }
        Ok(())
    }

    /// Chains the first `count` pending events to the stream, and appends them with a single `write`. After
    /// an error, the events are still pending.
    fn write_group(&self, state: &mut State, count: usize) -> io::Result<()> {
        let mut lines = Vec::new();
        let mut next_sequence = state.next_sequence;
        let mut last_hash = state.last_hash;

        for (time_usecs, description) in &state.pending[..count] {
            let position = RecordPosition {
                hsm: &self.hsm,
                time_usecs: *time_usecs,
                sequence: next_sequence,
                reboot_counter: self.reboot_counter.load(Ordering::Relaxed),
                previous: &last_hash,
            };
            let line = self.key.seal(description, &position);
            last_hash = hash(&line);
            next_sequence += 1;

            // Reusing the first line's buffer saves an allocation.
            if lines.is_empty() {
                lines = line;
            } else {
                lines.extend_from_slice(&line);
            }
            lines.push(b'\n');
        }

        state.append(&lines)?;
        state.next_sequence = next_sequence;
        state.last_hash = last_hash;
        state.pending.drain(..count);
        state.records_since_head += count;
        Ok(())
    }

    fn write_head(&self, state: &mut State) -> io::Result<()> {
        let sequence = state.next_sequence.checked_sub(1);
        let head = Head { hsm: self.hsm.clone(), sequence, hash: state.last_hash };
        write_at(&state.head_file, &self.key.seal_head(&head), 0)?;

        state.records_since_head = 0;
        Ok(())
    }

    fn rotate_if_full(&self, state: &mut State) -> io::Result<()> {
        if state.len >= MAX_FILE_SIZE { self.rotate(state) } else { Ok(()) }
    }

    /// Closes the open file, and continues the stream in the next file.
    fn rotate(&self, state: &mut State) -> io::Result<()> {
        let number = self.next_file_number(state.file_number)?;
        let path = files::file_path(&self.dir, number);
        let file = open_private(&path, IfExists::Append)?;

        // Truncate the old file to release its unused reserved space. Skip that if another program has
        // changed the file's length, because the file is then evidence of tampering.
        if state.is_torn || state.file.metadata()?.len() == state.len {
            truncate(&state.file, state.len)?;
        }

        state.inode = status_of(&file)?.identity.inode;
        state.file = file;
        state.path = path;
        state.file_number = number;
        state.len = 0;
        state.reserved_end = 0;
        state.is_torn = false;
        Ok(())
    }

    fn next_file_number(&self, current: u32) -> io::Result<u32> {
        // Skip files with content, which another program may have put into the directory.
        let mut number = current + 1;
        while fs::metadata(files::file_path(&self.dir, number)).is_ok_and(|metadata| metadata.len() > 0) {
            number += 1;
        }

        if number >= MAX_FILES {
            let message = format!(
                "it has {MAX_FILES} files, which is the maximum: move the cluster to a new data \
                     directory"
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        Ok(number)
    }

    /// Converts an I/O error to the error with which the node rejects a request that needs a record.
    fn rejection_error(&self, error: &io::Error) -> Error {
        let dir = self.dir.display();
        if is_full(error) {
            let message = format!(
                "there's no room for the audit log {dir}, so audited operations are rejected: free some \
                 disk space; keys can still be used"
            );
            return Error::new(ReturnCode::DEVICE_MEMORY, message);
        }

        let message = format!(
            "the audit log {dir} can't be written ({error}), so audited operations are rejected: check the \
             disk"
        );
        Error::new(ReturnCode::DEVICE_ERROR, message)
    }
}

impl AuditSink for FileSink {
    fn reserve(&self) -> Result<()> {
        if self.is_disk_full.load(Ordering::Relaxed) {
            return Err(self.rejection_error(&io::ErrorKind::StorageFull.into()));
        }
        if self.is_ready.load(Ordering::Relaxed) {
            return Ok(());
        }

        let mut state = self.state.lock();
        if let Err(error) = self.make_ready(&mut state) {
            state.last_error = Some(error.to_string());
            return Err(self.rejection_error(&error));
        }

        state.last_error = None;
        self.is_ready.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn write(&self, events: &[Event]) -> Result<()> {
        let now = (self.clock)();
        let descriptions: Vec<_> = events.iter().map(Description::new).collect();

        let mut state = self.state.lock();
        state.enqueue(now, descriptions);
        if let Err(error) = self.write_pending_and_report_drops(&mut state, now) {
            state.last_error = Some(error.to_string());
            self.is_ready.store(false, Ordering::Relaxed);

            let Error { code, message, .. } = self.rejection_error(&error);
            let message = format!("the operation succeeded, but isn't in the audit log yet: {message}");
            return Err(Error::new(code, message));
        }

        // Make the next `reserve` start a new file or reserve more space.
        if state.len >= MAX_FILE_SIZE || !state.has_reserved_space() {
            self.is_ready.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl State {
    /// Opens the files with which the stream in `dir` continues after `end`.
    fn open(dir: &Path, end: &StreamEnd) -> std::result::Result<Self, HomeError> {
        let path = files::file_path(dir, end.file_number);
        let file =
            open_private(&path, IfExists::Append).map_err(|error| HomeError::io("open", &path, error))?;
        // Cut off any partial record that a killed daemon left behind. Its request was never acknowledged.
        truncate(&file, end.offset).map_err(|error| HomeError::io("shorten", &path, error))?;

        let head_path = dir.join(HEAD_FILE);
        // After damage, keep the old head as evidence instead of overwriting it.
        if end.damage.is_some() && end.has_head_file {
            quarantine(&head_path).map_err(|error| HomeError::io("rename", &head_path, error))?;
        }

        let inode = status_of(&file).map_err(|error| HomeError::io("stat", &path, error))?.identity.inode;
        let head_file = open_private(&head_path, IfExists::Keep)
            .map_err(|error| HomeError::io("open", &head_path, error))?;

        Ok(Self {
            file,
            path,
            inode,
            file_number: end.file_number,
            len: end.offset,
            reserved_end: 0,
            is_torn: false,
            last_error: None,
            next_sequence: end.next_sequence,
            last_hash: end.last_hash,
            head_file,
            records_since_head: 0,
            pending: Vec::new(),
            dropped_events: 0,
        })
    }

    /// Adds events to `pending`. Events beyond [`MAX_PENDING`] are dropped and counted.
    fn enqueue(&mut self, time_usecs: u64, descriptions: Vec<Description>) {
        let capacity = MAX_PENDING.saturating_sub(self.pending.len());
        self.dropped_events += descriptions.len().saturating_sub(capacity) as u64;

        let accepted = descriptions.into_iter().take(capacity);
        self.pending.extend(accepted.map(|description| (time_usecs, description)));
    }

    /// Appends complete lines with a single `write`. A partial write is rolled back, and is an error.
    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if self.is_torn {
            truncate(&self.file, self.len)?;
            self.is_torn = false;
        }

        let error = match self.file.write(lines) {
            Ok(written) if written == lines.len() => {
                self.len += written as u64;
                return Ok(());
            }
            // A short write is treated as a full disk.
            Ok(_) => io::ErrorKind::StorageFull.into(),
            Err(error) => error,
        };

        self.is_torn = truncate(&self.file, self.len).is_err();
        Err(error)
    }

    const fn has_reserved_space(&self) -> bool {
        self.len + MIN_RESERVED_SIZE <= self.reserved_end
    }

    /// Reserves disk space for the next records, unless enough space is reserved already.
    fn reserve_space(&mut self) -> io::Result<()> {
        if self.has_reserved_space() {
            return Ok(());
        }

        // If the file system can't reserve space, treat the reservation as unlimited. A full disk is then
        // detected only by the write, after the request has taken effect, so the node can only report it.
        let is_supported = reserve(&self.file, &self.path, self.len, 2 * MIN_RESERVED_SIZE)?;
        self.reserved_end = if is_supported { self.len + 2 * MIN_RESERVED_SIZE } else { u64::MAX };
        Ok(())
    }
}

/// Converts a sink's failure to write records to an error that names `path`.
pub(crate) fn write_error(path: &Path, error: Error) -> HomeError {
    HomeError::io("write", path, io::Error::other(error.message))
}

/// Opens or creates a file for writing, and makes it accessible only to its owner.
fn open_private(path: &Path, if_exists: IfExists) -> io::Result<File> {
    let file = create(path, PRIVATE, if_exists)?;
    set_mode(path, PRIVATE)?;
    Ok(file)
}
