//! Deletes the oldest files of an open audit log when their retention period is over.

use std::fs;
use std::io;
use std::sync::atomic::Ordering;

use strongroom_node::audit::Event;
use strongroom_os::files::{flush, flush_directory};

use super::FileSink;
use crate::line::Description;
use crate::retention::{self, ExpiryNote};
use crate::{Record, files};

impl FileSink {
    /// Deletes the oldest files, and stops at the first file that has a record younger than `retention_days`.
    /// A retention of 0 days keeps all records. `now` is in seconds since 1970.
    pub(crate) fn expire(&self, retention_days: u32, now: u64) -> io::Result<()> {
        if retention_days == 0 || !self.is_home_in_place() {
            return Ok(());
        }

        let is_expired = |record: &Record| retention::has_expired(record, retention_days, now);
        let open_file_number = self.rotate_if_expired(is_expired)?;
        let mut closed_files = files::file_numbers(&self.dir).map_err(io::Error::other)?;
        closed_files.retain(|number| *number < open_file_number);

        let Some((last_file_number, last_sequence)) = self.find_last_expired(&closed_files, is_expired)?
        else {
            return Ok(());
        };

        // The expiry record must be durable before any file is deleted. Otherwise a crash could leave a gap
        // that looks like tampering.
        let note = ExpiryNote { first_kept: last_sequence + 1, retention_days };
        self.write_durably(&note.to_event())?;

        for number in closed_files.into_iter().take_while(|number| *number <= last_file_number) {
            fs::remove_file(files::file_path(&self.dir, number))?;
        }
        Ok(())
    }

    /// Starts a new file if the first record of the open file has expired. A node with little activity would
    /// otherwise never fill the file, so its records would never be deleted. Returns the number of the file
    /// that is open afterward.
    fn rotate_if_expired(&self, is_expired: impl Fn(&Record) -> bool) -> io::Result<u32> {
        let number = self.state.lock().file_number;
        let content = files::read_file(&files::file_path(&self.dir, number)).unwrap_or_default();
        let first_has_expired =
            self.authentic_records(&content).next().is_some_and(|first| is_expired(&first));

        let mut state = self.state.lock();
        self.rotate_if_damaged(&mut state)?;
        self.write_pending(&mut state)?;

        // Don't rotate if the log has already moved on to a new file since the first record was read.
        if first_has_expired && state.file_number == number {
            self.rotate(&mut state)?;
            self.is_ready.store(false, Ordering::Relaxed);
        }
        Ok(state.file_number)
    }

    /// Returns the number of the newest file that can be deleted, and the sequence number of its last record.
    fn find_last_expired(
        &self,
        closed_files: &[u32],
        is_expired: impl Fn(&Record) -> bool,
    ) -> io::Result<Option<(u32, u64)>> {
        let mut last_expired = None;
        for number in closed_files {
            let content = files::read_file(&files::file_path(&self.dir, *number))?;
            let mut newest_first = self.authentic_records(&content).rev();

            // Skip a file without an authentic record, because its age is unknown. It's deleted together with
            // the next file that expires.
            let Some(last) = newest_first.next() else { continue };
            if !is_expired(&last) || !newest_first.all(|record| is_expired(&record)) {
                break;
            }
            last_expired = Some((*number, last.sequence));
        }
        Ok(last_expired)
    }

    /// Appends an event, and updates the head file, which identifies the last record. Then flushes both files
    /// and their directory to disk.
    fn write_durably(&self, event: &Event) -> io::Result<()> {
        let description = Description::new(event);

        let mut state = self.state.lock();
        self.is_ready.store(false, Ordering::Relaxed);
        self.write_pending(&mut state)?;
        state.pending.push(((self.clock)(), description));
        self.write_pending(&mut state)?;
        self.write_head(&mut state)?;

        // Flush without the lock, so that requests don't wait for the disk.
        let written_files = [state.file.try_clone()?, state.head_file.try_clone()?];
        drop(state);
        for file in &written_files {
            flush(file, &self.dir)?;
        }
        flush_directory(&self.dir)
    }

    /// Returns the records in `content` that have a valid MAC and belong to this stream. Forged or foreign
    /// records must not influence which files are deleted.
    fn authentic_records(&self, content: &[u8]) -> impl DoubleEndedIterator<Item = Record> {
        let records = content.split(|byte| *byte == b'\n').filter_map(|line| self.key.open(line));
        records.filter(|record| record.hsm == self.hsm)
    }
}
