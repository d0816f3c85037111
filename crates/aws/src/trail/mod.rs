//! Records of calls in the form of AWS CloudTrail (AWS CloudTrail User Guide, "CloudTrail record contents":
//! <https://docs.aws.amazon.com/awscloudtrail/latest/userguide/cloudtrail-event-reference-record-contents.html>).
//!
//! Each line of the file is a record. Secrets and ciphertexts aren't in it. A call is answered even if its
//! record can't be written, because applications must be able to decrypt on a full disk.

mod call;
mod members;
mod retention;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::Value;
use strongroom_os::files::{self, IfExists, PRIVATE, Status};

use crate::{Clock, Timestamp};

pub use call::CompletedCall;
pub use members::parameters;
pub(crate) use members::small_initial;
pub use retention::Retention;

/// How often old records are looked for.
const EXPIRE_EVERY: Duration = Duration::from_secs(3600);
/// How long a loss is reported.
const REPORTED_FOR: Duration = Duration::from_secs(3600);

/// The file with the records, and its older parts.
pub struct Trail {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The file, and its size after the last record.
    open: Option<(File, u64)>,
    retention: Retention,
    expired: Option<Instant>,
    lost: u64,
    loss: Option<Loss>,
}

/// Records that the trail lacks.
#[derive(Clone, Debug)]
pub struct Loss {
    /// The latest cause, which names the file.
    pub cause: String,
    /// When the first was lost.
    pub since: Instant,
    last: Instant,
}

impl Trail {
    /// Returns the trail at a path. All services of a process share it: two writers would rename and repair
    /// the file under each other.
    pub fn at(path: &Path) -> Arc<Self> {
        static ALL: Mutex<Vec<Weak<Trail>>> = Mutex::new(Vec::new());
        let mut all = ALL.lock();
        all.retain(|trail| trail.strong_count() > 0);
        let known = all.iter().filter_map(Weak::upgrade).find(|trail| trail.path == path);
        known.unwrap_or_else(|| {
            let trail = Arc::new(Self { path: path.to_owned(), state: Mutex::default() });
            all.push(Arc::downgrade(&trail));
            trail
        })
    }

    /// Sets how many records are kept.
    pub fn set_retention(&self, retention: Retention) {
        self.state.lock().retention = retention;
    }

    /// Writes a record as a whole line, or counts it as lost.
    pub fn write(&self, record: &Value) {
        let line = format!("{record}\n");
        let mut state = self.state.lock();
        if let Err(error) = self.append(&mut state, line.as_bytes()) {
            self.lose(&mut state, 1, &format!("can't be written: {error}"));
        }
    }

    /// Deletes the records that have expired. Does nothing if it was called in the last hour.
    pub fn expire(&self, clock: &dyn Clock) {
        let mut state = self.state.lock();
        if state.expired.is_some_and(|last| last.elapsed() < EXPIRE_EVERY) {
            return;
        }
        state.expired = Some(Instant::now());
        self.follow_file(&mut state);
        // A fault plan moves a service's clock, and must not delete the records of its test.
        if let Err(error) = state.retention.expire(&self.path, clock.confirmed().min(Timestamp::now())) {
            tracing::warn!("the old records of {} can't be deleted: {error}", self.path.display());
        }
        // The open file may have expired, which is no loss.
        state.open.take_if(|_| !self.path.exists());
    }

    /// Returns how many records couldn't be written, or were in a file that somebody removed.
    pub fn lost(&self) -> u64 {
        let mut state = self.state.lock();
        self.follow_file(&mut state);
        state.lost
    }

    /// Returns why records were lost in the last hour, if any were.
    pub fn recent_loss(&self) -> Option<Loss> {
        let mut state = self.state.lock();
        self.follow_file(&mut state);
        state.loss.clone().filter(|loss| loss.last.elapsed() < REPORTED_FOR)
    }

    fn append(&self, state: &mut State, line: &[u8]) -> io::Result<()> {
        self.follow_file(state);
        let (mut file, mut size) = state.open.take().map_or_else(|| self.open(state), Ok)?;
        if size > 0 && size + line.len() as u64 > state.retention.file_size() {
            drop(file);
            state.retention.rotate(&self.path)?;
            (file, size) = self.open(state)?;
        }
        // If a part of the line stays nevertheless, the next opening removes it.
        file.write_all(line).inspect_err(|_| drop(files::truncate(&file, size)))?;
        state.open = Some((file, size + line.len() as u64));
        Ok(())
    }

    /// Closes the file if somebody has moved, removed or changed it.
    fn follow_file(&self, state: &mut State) {
        let Some((file, size)) = state.open.take() else { return };
        let Ok(own) = files::status_of(&file) else { return };
        let is_same = |named: Status| (named.identity, named.len) == (own.identity, size);
        if files::status(&self.path).is_ok_and(is_same) {
            state.open = Some((file, size));
        } else if own.is_deleted {
            self.lose(state, count_lines(file).unwrap_or(1), "was removed");
        }
    }

    /// Opens the file, and removes the incomplete line that a crash may have left at its end.
    fn open(&self, state: &mut State) -> io::Result<(File, u64)> {
        let file = files::create_readable(&self.path, PRIVATE, IfExists::Append)?;
        let size = file.metadata()?.len();
        let whole = end_of_last_line(&file, size)?;
        if whole < size {
            files::truncate(&file, whole)?;
            self.lose(state, 1, "ended with an incomplete record");
        }
        Ok((file, whole))
    }

    fn lose(&self, state: &mut State, count: u64, what: &str) {
        let cause = format!("The file {} {what}", self.path.display());
        let now = Instant::now();
        let earlier = state.loss.take().filter(|loss| now - loss.last < REPORTED_FOR);
        if earlier.as_ref().is_none_or(|earlier| earlier.cause != cause) {
            tracing::warn!("records of calls are lost: {} {what}", self.path.display());
        }
        state.lost += count;
        state.loss = Some(Loss { cause, since: earlier.map_or(now, |earlier| earlier.since), last: now });
    }
}

fn count_lines(mut file: File) -> io::Result<u64> {
    file.rewind()?;
    BufReader::new(file).split(b'\n').try_fold(0, |count, line| line.map(|_| count + 1))
}

/// Returns the position after the last line feed before `end`, or 0.
fn end_of_last_line(file: &File, mut end: u64) -> io::Result<u64> {
    let mut buffer = [0; 4096];
    while end > 0 {
        let start = end.saturating_sub(buffer.len() as u64);
        let part = &mut buffer[..(end - start) as usize];
        files::read_at(file, part, start)?;
        if let Some(at) = part.iter().rposition(|byte| *byte == b'\n') {
            return Ok(start + at as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}
