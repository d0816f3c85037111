//! Deletes the files of a stream at the end of their retention.

use std::fs;
use std::io;
use std::sync::atomic::Ordering;

use strongroom_os::files::{flush, flush_folder};

use super::FileSink;
use crate::line::Description;
use crate::{Record, files, retention};

impl FileSink {
    /// Deletes the oldest files, as far as all their records are older than the retention.
    pub(crate) fn expire(&self, retention_days: u32, now: u64) -> io::Result<()> {
        if retention_days == 0 || !self.has_home() {
            return Ok(());
        }
        let is_old = |record: &Record| retention::has_expired(record, retention_days, now);
        let open = self.close_old_file(is_old)?;
        let numbers = files::numbers(&self.dir).map_err(io::Error::other)?;
        let mut last_expired = None;
        for number in numbers.iter().take_while(|number| **number < open) {
            let content = files::contents(&files::path(&self.dir, *number))?;
            let mut records = self.records(&content).rev();
            // A file without an intact record has no age, so it stays until a later one expires.
            let Some(last) = records.next() else { continue };
            if !is_old(&last) || !records.all(|record| is_old(&record)) {
                break;
            }
            last_expired = Some((*number, last.sequence));
        }
        let Some((last_file, last_record)) = last_expired else { return Ok(()) };

        // The declaration is durable first. Otherwise a crash would leave a gap that looks like tampering.
        let declaration = Description::of(&retention::event(last_record + 1, retention_days));
        let written = {
            let mut state = self.state.lock();
            self.is_ready.store(false, Ordering::Relaxed);
            self.flush(&mut state)?;
            state.pending.push(((self.clock)(), declaration));
            self.flush(&mut state)?;
            self.write_head(&mut state)?;
            [state.file.try_clone()?, state.head.try_clone()?]
        };
        written.iter().try_for_each(|file| flush(file, &self.dir))?;
        flush_folder(&self.dir)?;
        let mut expired = numbers.iter().take_while(|number| **number <= last_file);
        expired.try_for_each(|number| fs::remove_file(files::path(&self.dir, *number)))
    }

    /// Begins a new file if the open one begins with an old record, since a quiet node would never fill it.
    /// Returns the number of the open file.
    fn close_old_file(&self, is_old: impl Fn(&Record) -> bool) -> io::Result<u32> {
        let number = self.state.lock().number;
        let content = files::contents(&files::path(&self.dir, number)).unwrap_or_default();
        let begins_old = self.records(&content).next().is_some_and(|first| is_old(&first));
        let mut state = self.state.lock();
        self.leave_damaged_file(&mut state)?;
        self.flush(&mut state)?;
        if begins_old && state.number == number {
            self.turn(&mut state)?;
            self.is_ready.store(false, Ordering::Relaxed);
        }
        Ok(state.number)
    }

    /// Returns the authentic records of this stream in a file. No others may decide what is deleted.
    fn records(&self, content: &[u8]) -> impl DoubleEndedIterator<Item = Record> {
        let records = content.split(|byte| *byte == b'\n').filter_map(|line| self.key.open(line));
        records.filter(|record| record.hsm == self.hsm)
    }
}
