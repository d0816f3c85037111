//! The *trail*: a log of API calls in the format of AWS CloudTrail (AWS CloudTrail User Guide, "CloudTrail
//! record contents":
//! <https://docs.aws.amazon.com/awscloudtrail/latest/userguide/cloudtrail-event-reference-record-contents.html>).
//!
//! Each line of the file is one record, and contains neither secrets nor ciphertexts. A call succeeds even if
//! its record can't be written, because applications must be able to decrypt when the disk is full.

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
use strongroom_os::files::{self, IfExists, PRIVATE};

use crate::{Clock, Timestamp};

pub use call::CompletedCall;
pub use members::request_parameters;
pub use retention::Retention;

/// The minimum time between two searches for expired records.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);
/// How long [`Trail::recent_loss`] keeps reporting a loss of records.
const LOSS_REPORT_WINDOW: Duration = Duration::from_secs(3600);

/// The log of API calls: the current file, and the rotated files beside it.
pub struct Trail {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The open file, and its size after the last record was written.
    file: Option<(File, u64)>,
    retention: Retention,
    /// When [`Trail::expire`] last searched for expired records.
    last_expiry: Option<Instant>,
    /// The total number of lost records.
    lost_records: u64,
    /// The latest series of losses, which may no longer be recent.
    loss: Option<Loss>,
}

/// A recent loss of trail records.
#[derive(Clone, Debug)]
pub struct Loss {
    /// A message that names the file and the latest cause.
    pub cause: String,
    /// When the first record was lost.
    pub since: Instant,
    /// When the latest record was lost.
    last: Instant,
}

impl Trail {
    /// Returns the trail at `path`. All services of a process get the same instance, because two independent
    /// writers would rotate and truncate the file while the other one is using it.
    pub fn at(path: &Path) -> Arc<Self> {
        static TRAILS: Mutex<Vec<Weak<Trail>>> = Mutex::new(Vec::new());

        let mut trails = TRAILS.lock();
        trails.retain(|trail| trail.strong_count() > 0);
        if let Some(trail) = trails.iter().filter_map(Weak::upgrade).find(|trail| trail.path == path) {
            return trail;
        }

        let trail = Arc::new(Self { path: path.to_owned(), state: Mutex::default() });
        trails.push(Arc::downgrade(&trail));
        trail
    }

    /// Sets the limits on the age and the total size of the records.
    pub fn set_retention(&self, retention: Retention) {
        self.state.lock().retention = retention;
    }

    /// Appends a record as one complete line. If writing fails, the record is counted as lost.
    pub fn write(&self, record: &Value) {
        let line = format!("{record}\n");
        let mut state = self.state.lock();
        if let Err(error) = self.append(&mut state, line.as_bytes()) {
            self.record_loss(&mut state, 1, &format!("can't be written: {error}"));
        }
    }

    /// Deletes expired records. Does nothing if the last search for such records was less than an hour ago.
    pub fn expire(&self, clock: &dyn Clock) {
        let mut state = self.state.lock();
        if state.last_expiry.is_some_and(|last| last.elapsed() < EXPIRY_INTERVAL) {
            return;
        }
        state.last_expiry = Some(Instant::now());
        self.close_if_changed(&mut state);

        // A test can inject a fault that moves a service's clock ahead. Cap the time at the system clock, so
        // that such a fault doesn't delete the test's own records.
        let now = clock.confirmed().min(Timestamp::now());
        if let Err(error) = state.retention.expire(&self.path, now) {
            tracing::warn!("the old records of {} can't be deleted: {error}", self.path.display());
        }

        // Expiry may have rotated or deleted the open file. Close it now, because `close_if_changed` would
        // count the records in a deleted file as lost.
        state.file.take_if(|_| !self.path.exists());
    }

    /// Returns how many records couldn't be written, or were in a file that another process removed.
    pub fn lost(&self) -> u64 {
        let mut state = self.state.lock();
        self.close_if_changed(&mut state);
        state.lost_records
    }

    /// Returns why records were lost in the last hour, if any were.
    pub fn recent_loss(&self) -> Option<Loss> {
        let mut state = self.state.lock();
        self.close_if_changed(&mut state);
        state.loss.clone().filter(|loss| loss.last.elapsed() < LOSS_REPORT_WINDOW)
    }

    /// Appends a line, after rotating the file if the line would exceed the file's maximum size.
    fn append(&self, state: &mut State, line: &[u8]) -> io::Result<()> {
        self.close_if_changed(state);
        let (mut file, mut size) = match state.file.take() {
            Some(open) => open,
            None => self.open(state)?,
        };

        if size > 0 && size + line.len() as u64 > state.retention.max_file_size() {
            drop(file);
            state.retention.rotate(&self.path)?;
            (file, size) = self.open(state)?;
        }

        if let Err(error) = file.write_all(line) {
            // Remove the partial line. If truncating fails too, `open` removes the line later.
            let _ = files::truncate(&file, size);
            return Err(error);
        }
        state.file = Some((file, size + line.len() as u64));
        Ok(())
    }

    /// Closes the file if another process has moved, removed or modified it. The records in a removed file
    /// count as lost.
    fn close_if_changed(&self, state: &mut State) {
        let Some((file, size)) = state.file.take() else { return };
        let Ok(opened) = files::status_of(&file) else { return };

        let is_unchanged = files::status(&self.path)
            .is_ok_and(|at_path| at_path.identity == opened.identity && at_path.len == size);
        if is_unchanged {
            state.file = Some((file, size));
        } else if opened.is_deleted {
            // The deleted file can still be read through the open handle. If that fails, count one record.
            self.record_loss(state, count_lines(file).unwrap_or(1), "was removed");
        }
    }

    /// Opens the file and returns it with its size. Removes the incomplete last line that a crash can leave.
    fn open(&self, state: &mut State) -> io::Result<(File, u64)> {
        let file = files::create_readable(&self.path, PRIVATE, IfExists::Append)?;
        let size = file.metadata()?.len();

        let complete_size = end_of_last_line(&file, size)?;
        if complete_size < size {
            files::truncate(&file, complete_size)?;
            self.record_loss(state, 1, "ended with an incomplete record");
        }
        Ok((file, complete_size))
    }

    /// Counts lost records, and logs a warning unless the recent loss had the same cause. `problem` follows
    /// the file's name in the message, as "was removed" does.
    fn record_loss(&self, state: &mut State, count: u64, problem: &str) {
        let cause = format!("The file {} {problem}", self.path.display());
        let now = Instant::now();

        let recent = state.loss.take().filter(|loss| now - loss.last < LOSS_REPORT_WINDOW);
        if recent.as_ref().is_none_or(|recent| recent.cause != cause) {
            tracing::warn!("records of calls are lost: {} {problem}", self.path.display());
        }

        state.lost_records += count;
        state.loss = Some(Loss { cause, since: recent.map_or(now, |recent| recent.since), last: now });
    }
}

fn count_lines(mut file: File) -> io::Result<u64> {
    file.rewind()?;
    BufReader::new(file).split(b'\n').try_fold(0, |count, line| line.map(|_| count + 1))
}

/// Returns the offset just after the last line feed before `end`, or 0 if there is no line feed.
fn end_of_last_line(file: &File, mut end: u64) -> io::Result<u64> {
    let mut buffer = [0; 4096];
    while end > 0 {
        let start = end.saturating_sub(buffer.len() as u64);
        let chunk = &mut buffer[..(end - start) as usize];
        files::read_at(file, chunk, start)?;

        if let Some(line_feed) = chunk.iter().rposition(|byte| *byte == b'\n') {
            return Ok(start + line_feed as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}
