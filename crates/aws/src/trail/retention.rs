//! Rotates the file of the [`Trail`](super::Trail), and deletes old files. The names of rotated files end
//! with `.1`, `.2` and so on, where `.1` is the newest.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use strongroom_os::files::rename;

use crate::{DAY, Timestamp};

const MIB: u64 = 1024 * 1024;
/// The maximum size of one file, in bytes.
const MAX_FILE_SIZE: u64 = 64 * MIB;

/// The limits on the trail's age and size. When either limit is exceeded, whole files are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Retention {
    /// The age in days at which records are deleted, or 0 for no limit.
    #[serde(rename = "trail_retention_days")]
    pub days: u32,
    /// The maximum total size of all files, in MiB.
    #[serde(rename = "trail_max_mib")]
    pub mib: NonZeroU32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { days: 365, mib: NonZeroU32::new(4096).expect("4096 isn't 0") }
    }
}

impl Retention {
    fn max_total_size(self) -> u64 {
        u64::from(self.mib.get()) * MIB
    }

    /// Returns the size at which a file is rotated. A file holds at most an eighth of the trail, so that
    /// deleting the oldest file leaves most of the records.
    pub(super) fn max_file_size(self) -> u64 {
        MAX_FILE_SIZE.min(self.max_total_size() / 8)
    }

    /// Renames the current file to `.1`, and deletes the oldest files until a new file fits within the total
    /// size. A crash during rotation leaves at worst a gap in the numbers.
    pub(super) fn rotate(self, path: &Path) -> io::Result<()> {
        for number in rotated_numbers(path)?.into_iter().rev() {
            rename(&rotated_path(path, number), &rotated_path(path, number + 1))?;
        }
        rename(path, &rotated_path(path, 1))?;

        // Start with the space that the new current file can grow to, and add files from newest to oldest.
        let mut total_size = self.max_file_size();
        for number in rotated_numbers(path)? {
            let rotated = rotated_path(path, number);
            total_size += fs::metadata(&rotated)?.len();
            if total_size > self.max_total_size() {
                fs::remove_file(rotated)?;
            }
        }
        Ok(())
    }

    /// Deletes the files in which every record has expired. The records' own times decide, because a file's
    /// modification time could come from a wrong clock.
    pub(super) fn expire(self, path: &Path, now: Timestamp) -> io::Result<()> {
        if self.days == 0 {
            return Ok(());
        }
        let cutoff = now.plus_seconds(-i64::from(self.days) * DAY);

        // With few calls, the current file would never fill up, and its records would never be deleted. The
        // file is therefore also rotated when its first record has expired.
        if path.exists() && event_times(path)?.next().transpose()?.is_some_and(|first| first < cutoff) {
            self.rotate(path)?;
        }

        for number in rotated_numbers(path)? {
            let rotated = rotated_path(path, number);
            if event_times(&rotated)?.all(|time| time.is_ok_and(|time| time < cutoff)) {
                fs::remove_file(rotated)?;
            }
        }
        Ok(())
    }
}

/// Returns the times of the records in a file. Lines without a valid time are skipped.
fn event_times(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Timestamp>>> {
    let lines = BufReader::new(File::open(path)?).split(b'\n');
    Ok(lines.filter_map(|line| line.map(|line| event_time(&line)).transpose()))
}

/// Extracts the `eventTime` of a record.
///
/// API calls are blocked while the trail is scanned, so this function searches the line instead of parsing
/// it. The first match is the right one, because `eventTime` precedes all members that a client controls.
fn event_time(line: &[u8]) -> Option<Timestamp> {
    let line = String::from_utf8_lossy(line);
    let (_, rest) = line.split_once(r#""eventTime":""#)?;
    let (time, _) = rest.split_once('"')?;
    Timestamp::read(time)
}

/// Returns the numbers of the rotated files, in ascending order.
fn rotated_numbers(path: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(path.parent().unwrap_or(path))? {
        let candidate = entry?.path();
        if let Some(number) =
            candidate.extension().and_then(|extension| extension.to_str()?.parse::<u32>().ok())
            && rotated_path(path, number.into()) == candidate
        {
            numbers.push(number.into());
        }
    }

    numbers.sort_unstable();
    Ok(numbers)
}

fn rotated_path(path: &Path, number: u64) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}
