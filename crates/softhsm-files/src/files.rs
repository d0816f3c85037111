//! Reads files that SoftHSM may be changing. It locks a file with `fcntl` while it writes to it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_model::{Attributes, Blob};
use strongroom_os::files::try_lock_records_shared;

use crate::{TokenError, object_file};

/// How long a read waits for SoftHSM to finish a write, and the pause between two attempts.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(1);

/// Repeats a read while it fails with [`TokenError::InUse`], for at most a second.
pub fn retry_while_in_use<T>(read: impl FnMut() -> Result<T, TokenError>) -> Result<T, TokenError> {
    retry_while(read, |result| matches!(result, Err(TokenError::InUse(_))))
}

/// Reads an object file of at most `limit` bytes. Returns `None` if the file doesn't exist.
///
/// A writer truncates the file for each change, and the new content can arrive after its lock has ended. So
/// an empty or incomplete file is read again if it has just been modified.
pub fn read_object(path: &Path, limit: usize) -> Result<Option<Attributes>, TokenError> {
    let decode = || object_file::decode(&read(path, limit)?).map_err(TokenError::damaged(path));
    let result = retry_while(decode, |result| match result {
        Ok(attributes) => attributes.is_empty() && was_just_modified(path),
        Err(TokenError::Damaged { .. }) => was_just_modified(path),
        Err(error) => matches!(error, TokenError::InUse(_)),
    });

    if_there(result)
}

/// Opens a file and keeps others from locking it for writing until it's closed.
///
/// # Errors
///
/// [`TokenError::InUse`] if a program has locked it for writing.
pub(crate) fn open(path: &Path) -> Result<File, TokenError> {
    // Opening a pipe would wait for its writer.
    if !fs::metadata(path).map_err(TokenError::io(path))?.is_file() {
        return Err(TokenError::damaged(path)("it isn't a file".to_owned()));
    }
    let file = File::open(path).map_err(TokenError::io(path))?;
    let is_free = try_lock_records_shared(&file).map_err(TokenError::io(path))?;
    if is_free { Ok(file) } else { Err(TokenError::InUse(path.to_owned())) }
}

/// Opens a file with a shared lock, if it exists.
pub fn open_if_there(path: &Path) -> Result<Option<File>, TokenError> {
    if_there(retry_while_in_use(|| open(path)))
}

/// Reads a whole file of at most `limit` bytes, with a shared lock.
pub fn read(path: &Path, limit: usize) -> Result<Blob, TokenError> {
    read_opened(&open(path)?, path, limit)
}

pub(crate) fn read_opened(file: &File, path: &Path, limit: usize) -> Result<Blob, TokenError> {
    let size = file.metadata().map_err(TokenError::io(path))?.len();
    let size = usize::try_from(size).ok().filter(|size| *size <= limit).ok_or_else(|| {
        TokenError::damaged(path)(format!("it has {size} bytes, and such a file has at most {limit}"))
    })?;
    // The buffer never grows, so that no copy stays in memory.
    let mut content = Vec::with_capacity(size + 1);
    file.take(size as u64).read_to_end(&mut content).map_err(TokenError::io(path))?;
    Ok(Blob::from(content))
}

/// Returns the paths of the files and directories in a directory, in the order of their names.
pub fn entries(folder: &Path) -> Result<Vec<PathBuf>, TokenError> {
    let entries = fs::read_dir(folder).and_then(|entries| {
        entries.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()
    });
    let mut entries = entries.map_err(TokenError::io(folder))?;
    // Comparing paths by their components takes longer than listing them.
    entries.sort_unstable_by(|a, b| a.as_os_str().cmp(b.as_os_str()));
    Ok(entries)
}

fn if_there<T>(result: Result<T, TokenError>) -> Result<Option<T>, TokenError> {
    match result {
        Err(TokenError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn retry_while<T>(mut attempt: impl FnMut() -> T, is_transient: impl Fn(&T) -> bool) -> T {
    let begun = Instant::now();
    loop {
        let result = attempt();
        if !is_transient(&result) || begun.elapsed() > WRITE_TIMEOUT {
            return result;
        }
        thread::sleep(RETRY_PAUSE);
    }
}

fn was_just_modified(path: &Path) -> bool {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    modified.is_ok_and(|time| {
        // The clock of a network file system can be ahead of this machine's.
        time.elapsed().unwrap_or_else(|ahead| ahead.duration()) < WRITE_TIMEOUT
    })
}

#[cfg(test)]
mod tests {
    use strongroom_model::AttributeType as A;

    use super::*;

    #[test]
    fn object_is_read_again_until_its_writer_has_finished() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.object");
        let attributes = Attributes::new().with(A::LABEL, &b"whole"[..]);
        let content = object_file::encode(&attributes);

        for written in [0, content.len() - 1] {
            fs::write(&path, &content[..written]).unwrap();
            thread::scope(|scope| {
                scope.spawn(|| {
                    thread::sleep(10 * RETRY_PAUSE);
                    fs::write(&path, &content).unwrap();
                });
                assert_eq!(read_object(&path, 100).unwrap().as_ref(), Some(&attributes));
            });
        }
    }
}
