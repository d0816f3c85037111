//! Rotates the trail's file, and deletes old ones. They end with `.1`, `.2` and so on, the newest first.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use strongroom_os::files::rename;

use crate::{DAY, Timestamp};

const MIB: u64 = 1024 * 1024;
/// The greatest size of a file, in bytes.
const MAX_FILE: u64 = 64 * MIB;

/// How many records the trail keeps. Whole files are deleted, by the limit that is reached first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Retention {
    /// The age from which records are deleted; 0 for none.
    #[serde(rename = "trail_retention_days")]
    pub days: u32,
    /// The greatest size of all files together, in MiB.
    #[serde(rename = "trail_max_mib")]
    pub mib: NonZeroU32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { days: 365, mib: NonZeroU32::new(4096).expect("it isn't 0") }
    }
}

impl Retention {
    fn size(self) -> u64 {
        u64::from(self.mib.get()) * MIB
    }

    /// Returns the greatest size of one file. Deleting it leaves most of the records.
    pub(super) fn file_size(self) -> u64 {
        MAX_FILE.min(self.size() / 8)
    }

    /// Makes the file the first of the older ones, and deletes those that leave no room for a new one.
    /// A crash leaves only a gap in the numbers.
    pub(super) fn rotate(self, path: &Path) -> io::Result<()> {
        for number in numbers(path)?.into_iter().rev() {
            rename(&numbered(path, number), &numbered(path, number + 1))?;
        }
        rename(path, &numbered(path, 1))?;
        let mut size = self.file_size();
        for older in numbers(path)?.into_iter().map(|number| numbered(path, number)) {
            size += fs::metadata(&older)?.len();
            if size > self.size() {
                fs::remove_file(older)?;
            }
        }
        Ok(())
    }

    /// Deletes the files in which every record has expired. The time of a file's last change could be that of
    /// a wrong clock, so the records decide.
    pub(super) fn expire(self, path: &Path, now: Timestamp) -> io::Result<()> {
        if self.days == 0 {
            return Ok(());
        }
        let limit = now.plus_seconds(-i64::from(self.days) * DAY);
        // With few calls, the file would never fill up.
        if path.exists() && times(path)?.next().transpose()?.is_some_and(|first| first < limit) {
            self.rotate(path)?;
        }
        for older in numbers(path)?.into_iter().map(|number| numbered(path, number)) {
            if times(&older)?.all(|time| time.is_ok_and(|time| time < limit)) {
                fs::remove_file(older)?;
            }
        }
        Ok(())
    }
}

/// Returns the times of the records in a file.
fn times(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Timestamp>>> {
    // Calls wait meanwhile, so this doesn't parse whole records. The member precedes those of clients.
    let time = |line: Vec<u8>| {
        let line = String::from_utf8_lossy(&line);
        Timestamp::read(line.split_once(r#""eventTime":""#)?.1.split_once('"')?.0)
    };
    Ok(BufReader::new(File::open(path)?).split(b'\n').filter_map(move |line| line.map(time).transpose()))
}

/// Returns the numbers of the older files, in ascending order.
fn numbers(path: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(path.parent().unwrap_or(path))? {
        let other = entry?.path();
        let number = other.extension().and_then(|ending| ending.to_str()?.parse::<u32>().ok());
        numbers.extend(number.map(u64::from).filter(|number| numbered(path, *number) == other));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn numbered(path: &Path, number: u64) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}
