//! Writes a stream.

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
use strongroom_model::{Error, Result, ReturnCode};
use strongroom_node::audit::{AuditSink, Event};
use strongroom_os::files::{
    IfExists, PRIVATE, PRIVATE_FOLDER, create, is_full, reserve, set_mode, status_of, truncate, write_at,
};

use self::damage::set_aside;
use self::end::End;
use super::chain::{ChainKey, Hash, Head, hash, hex};
use super::files::{self, HEAD};
use super::line::{Description, RecordPosition};
use super::head_syncer::Settler;
use super::verify::Anchor;
use super::{MAX_FILE, MAX_FILES, MAX_GROUP, MAX_PENDING};

/// The space that is reserved in the file for the records of requests that have begun, in bytes.
const MARGIN: u64 = 256 * 1024;

/// Writes the stream of a node. One `write` appends each record before its request is answered, so the record
/// survives the death of the daemon. It may not survive that of the machine, because the stream isn't flushed
/// to the disk.
pub(crate) struct FileSink {
    dir: PathBuf,
    hsm: String,
    key: ChainKey,
    reboot_counter: AtomicU64,
    /// Returns the microseconds since 1970.
    clock: fn() -> u64,
    /// Writes the head later. If this is `None`, each group of records writes it.
    settler: Option<Arc<Settler>>,
    /// Whether a fault plan makes the disk full.
    is_disk_full: Arc<AtomicBool>,
    /// True if all events are written and the file has reserved space, so that a request needn't lock the
    /// state to check.
    is_ready: AtomicBool,
    /// The home directory, by its path and as it was opened.
    home: Option<Arc<(PathBuf, File)>>,
    state: Mutex<State>,
}

struct State {
    file: File,
    /// The path and the inode of `file`, to notice that somebody has removed or replaced it.
    path: PathBuf,
    inode: u64,
    /// Why the last attempt to write or to reserve space failed, if it did.
    failure: Option<String>,
    number: u32,
    /// The end of the last complete record in the file.
    len: u64,
    /// The end of the reserved space in the file.
    reserved: u64,
    /// True if the file has something after `len`.
    torn: bool,
    /// The sequence number of the next record.
    next: u64,
    /// The hash of the last record.
    previous: Hash,
    head: File,
    /// The number of records since the head.
    behind: usize,
    /// The events that couldn't be written yet, with their times.
    pending: Vec<(u64, Description)>,
    /// The number of events that didn't fit into `pending`.
    lost: u64,
}

/// The content of a stream when it was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The stream didn't exist.
    Nothing,
    /// The stream has no records.
    Empty,
    /// The stream has records.
    Records,
}

impl FileSink {
    /// Opens or creates a stream. Leaves damaged files as they are, and continues in a new one, whose first
    /// record reports the damage.
    pub(crate) fn open(
        dir: &Path,
        hsm: &str,
        key: &ChainKey,
        reboot_counter: u64,
        clock: fn() -> u64,
    ) -> std::result::Result<(Self, Found), HomeError> {
        if dir.is_file() {
            set_aside(dir).map_err(|error| HomeError::io("rename", dir, error))?;
        }
        make_directory(dir, PRIVATE_FOLDER)?;
        let numbers = files::numbers(dir)?;
        // A head that can't be read counts as a damaged one.
        let head_line = files::read_head(dir).unwrap_or(Some(Vec::new()));
        let io = |action, path: &Path, error: io::Error| HomeError::io(action, path, error);
        let head_path = dir.join(HEAD);
        let open_head = || open(&head_path, false).map_err(|error| io("open", &head_path, error));

        let end = End::find(dir, hsm, key, &numbers, head_line.as_deref());
        let is_new = head_line.is_none() && !end.has_content && numbers.len() <= 1;
        let found = match (is_new, end.next) {
            (true, _) => Found::Nothing,
            (false, 0) => Found::Empty,
            _ => Found::Records,
        };
        let damage = end.damage.filter(|_| !is_new);
        let last = numbers.last().copied();
        let number = match (last, &damage) {
            (None, _) => 0,
            (Some(last), None) => last,
            (Some(last), Some(_)) => last.saturating_add(1),
        };
        let path = files::path(dir, number);
        let file = open(&path, true).map_err(|error| io("open", &path, error))?;
        let len = if damage.is_some() || last.is_none() { 0 } else { end.len };
        // What a killed daemon hadn't finished was never acknowledged.
        truncate(&file, len).map_err(|error| io("shorten", &path, error))?;
        if damage.is_some() && head_line.is_some() {
            set_aside(&head_path).map_err(|error| io("rename", &head_path, error))?;
        }
        let state = State {
            inode: status_of(&file).map_err(|error| io("stat", &path, error))?.identity.inode,
            path: path.clone(),
            failure: None,
            file,
            number,
            len,
            reserved: 0,
            torn: false,
            next: end.next,
            previous: end.previous,
            head: open_head()?,
            behind: 0,
            pending: Vec::new(),
            lost: 0,
        };
        let sink = Self {
            dir: dir.to_owned(),
            hsm: hsm.to_owned(),
            key: key.clone(),
            reboot_counter: AtomicU64::new(reboot_counter),
            clock,
            settler: None,
            home: None,
            is_disk_full: Arc::default(),
            is_ready: AtomicBool::new(false),
            state: Mutex::new(state),
        };
        if damage.is_none() {
            sink.write_head(&mut sink.state.lock()).map_err(|error| io("write", &head_path, error))?;
        }
        if let Some(what) = damage {
            let told = sink.write(&[sink.report_damage(what)]);
            told.map_err(|error| io("write", &path, io::Error::other(error.message)))?;
        }
        Ok((sink, found))
    }

    /// Records that the node has started again.
    pub(crate) fn restarted(&self, reboot_counter: u64) {
        self.reboot_counter.store(reboot_counter, Ordering::Relaxed);
    }

    /// Returns the name of the stream.
    pub(crate) fn hsm(&self) -> &str {
        &self.hsm
    }

    /// Returns the last record.
    pub(crate) fn last(&self) -> Option<Anchor> {
        let state = self.state.lock();
        let sequence = state.next.checked_sub(1)?;
        Some(Anchor { sequence, hash: hex(&state.previous) })
    }

    /// Exchanges the file for one that can't be written, and back.
    #[cfg(test)]
    pub(super) fn break_for_test(&self, broken: bool) {
        let mut state = self.state.lock();
        let path = files::path(&self.dir, state.number);
        state.file = if broken { File::open(&path) } else { open(&path, true) }.unwrap();
    }

    /// Writes the pending events, in groups.
    fn flush(&self, state: &mut State) -> io::Result<()> {
        while !state.pending.is_empty() {
            self.leave_damaged_file(state)?;
            if state.len >= MAX_FILE {
                self.turn(state)?;
            }
            let count = state.pending.len().min(MAX_GROUP);
            // A head that is further behind isn't the daemon's.
            if state.behind + count > MAX_GROUP {
                self.write_head(state)?;
            }
            let (mut lines, mut next, mut previous) = (Vec::new(), state.next, state.previous);
            for (time_usecs, description) in &state.pending[..count] {
                let place = RecordPosition {
                    hsm: &self.hsm,
                    time_usecs: *time_usecs,
                    sequence: next,
                    reboot_counter: self.reboot_counter.load(Ordering::Relaxed),
                    previous: &previous,
                };
                let line = self.key.seal(description, &place);
                previous = hash(&line);
                next += 1;
                if lines.is_empty() {
                    lines = line;
                } else {
                    lines.extend_from_slice(&line);
                }
                lines.push(b'\n');
            }
            state.append(&lines)?;
            (state.next, state.previous) = (next, previous);
            state.pending.drain(..count);
            state.behind += count;
            if self.settler.is_none() {
                self.write_head(state)?;
            }
        }
        match &self.settler {
            Some(settler) if state.behind > 0 => settler.wake(),
            _ => {}
        }
        Ok(())
    }

    /// Names the disk, which a fault plan can make full.
    pub(crate) fn with_disk_flag(self, is_disk_full: &Arc<AtomicBool>) -> Self {
        Self { is_disk_full: Arc::clone(is_disk_full), ..self }
    }

    /// Names the home directory. Once it's moved or deleted, its path may belong to another daemon.
    pub(crate) fn in_home(self, home: &Arc<(PathBuf, File)>) -> Self {
        Self { home: Some(Arc::clone(home)), ..self }
    }

    /// Lets a settler write the head.
    pub(crate) fn settled_by(self, settler: &Arc<Settler>) -> Self {
        Self { settler: Some(Arc::clone(settler)), ..self }
    }

    /// Writes the pending events, and the head if it's behind.
    pub(crate) fn settle(&self) {
        let mut state = self.state.lock();
        let settled = self.flush(&mut state).and_then(|()| {
            if self.reopen_head(&mut state) || state.behind > 0 {
                self.write_head(&mut state)
            } else {
                Ok(())
            }
        });
        if let Err(error) = settled {
            tracing::error!("the audit log {} can't be written: {error}", self.dir.display());
        }
    }

    fn write_head(&self, state: &mut State) -> io::Result<()> {
        let head = Head { hsm: self.hsm.clone(), sequence: state.next.checked_sub(1), hash: state.previous };
        write_at(&state.head, &self.key.seal_head(&head), 0)?;
        state.behind = 0;
        Ok(())
    }

    /// Continues in the next file.
    fn turn(&self, state: &mut State) -> io::Result<()> {
        let mut number = state.number + 1;
        // Somebody may have put a file there.
        while fs::metadata(files::path(&self.dir, number)).is_ok_and(|found| found.len() > 0) {
            number += 1;
        }
        if number >= MAX_FILES {
            let what =
                format!("it has {MAX_FILES} files, which is the maximum: move the cluster to a new home");
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }
        let path = files::path(&self.dir, number);
        let file = open(&path, true)?;
        // The old one gives back what it was promised and didn't need. One that was changed is evidence.
        if state.torn || state.file.metadata()?.len() == state.len {
            truncate(&state.file, state.len)?;
        }
        (state.inode, state.file, state.path, state.torn) =
            (status_of(&file)?.identity.inode, file, path, false);
        (state.number, state.len, state.reserved) = (number, 0, 0);
        Ok(())
    }

    fn refusal(&self, error: &io::Error) -> Error {
        let dir = self.dir.display();
        if is_full(error) {
            let message = format!(
                "there's no room for the audit log {dir}, so audited operations are refused: free some disk space; \
                 keys can still be used"
            );
            return Error::new(ReturnCode::DEVICE_MEMORY, message);
        }
        let message = format!(
            "the audit log {dir} can't be written ({error}), so audited operations are refused: check the disk"
        );
        Error::new(ReturnCode::DEVICE_ERROR, message)
    }
}

impl AuditSink for FileSink {
    fn reserve(&self) -> Result<()> {
        if self.is_disk_full.load(Ordering::Relaxed) {
            return Err(self.refusal(&io::ErrorKind::StorageFull.into()));
        }
        if self.is_ready.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut state = self.state.lock();
        let mut make_ready = || {
            self.leave_damaged_file(&mut state)?;
            self.flush(&mut state)?;
            if state.len >= MAX_FILE {
                self.turn(&mut state)?;
            }
            state.reserve()
        };
        let ready = make_ready();
        state.failure = ready.as_ref().err().map(io::Error::to_string);
        ready.map_err(|error| self.refusal(&error))?;
        self.is_ready.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn write(&self, events: &[Event]) -> Result<()> {
        let now = (self.clock)();
        let descriptions: Vec<_> = events.iter().map(Description::of).collect();
        let mut state = self.state.lock();
        let room = MAX_PENDING.saturating_sub(state.pending.len()).min(events.len());
        state.pending.extend(descriptions.into_iter().take(room).map(|description| (now, description)));
        state.lost += (events.len() - room) as u64;
        let written = self.flush(&mut state).and_then(|()| {
            let lost = std::mem::take(&mut state.lost);
            if lost > 0 {
                let note =
                    format!("{lost} events weren't kept, since the log couldn't be written for too long");
                state.pending.push((now, Description::of(&self.report_damage(note))));
            }
            self.flush(&mut state)
        });
        if let Err(error) = &written {
            state.failure = Some(error.to_string());
        }
        if written.is_err() || state.len >= MAX_FILE || !state.has_margin() {
            self.is_ready.store(false, Ordering::Relaxed);
        }
        written.map_err(|error| {
            let Error { code, message, .. } = self.refusal(&error);
            Error::new(code, format!("this was done, but isn't in the audit log yet: {message}"))
        })
    }
}

impl State {
    /// Appends complete lines with one `write`.
    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if self.torn {
            truncate(&self.file, self.len)?;
            self.torn = false;
        }
        let written = self.file.write(lines);
        if matches!(written, Ok(len) if len == lines.len()) {
            self.len += lines.len() as u64;
            return Ok(());
        }
        self.torn = truncate(&self.file, self.len).is_err();
        Err(written.err().unwrap_or_else(|| io::ErrorKind::StorageFull.into()))
    }

    const fn has_margin(&self) -> bool {
        self.len + MARGIN <= self.reserved
    }

    /// Reserves space in the file for the next records.
    fn reserve(&mut self) -> io::Result<()> {
        if self.has_margin() {
            return Ok(());
        }
        let is_promised = reserve(&self.file, &self.path, self.len, 2 * MARGIN)?;
        // File systems that can't promise: what's full is then found too late to refuse, but not to tell.
        self.reserved = if is_promised { self.len + 2 * MARGIN } else { u64::MAX };
        Ok(())
    }
}

fn open(path: &Path, append: bool) -> io::Result<File> {
    let file = create(path, PRIVATE, if append { IfExists::Append } else { IfExists::Keep })?;
    set_mode(path, PRIVATE)?;
    Ok(file)
}
