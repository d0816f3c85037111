//! Reads a token's files while SoftHSM may be writing them.
//!
//! SoftHSM holds an exclusive `fcntl` lock on a file during a write, so each read takes a shared lock.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_model::{Attributes, Blob};
use strongroom_os::files::try_lock_records_shared;

use crate::error::{FormatError, TokenError};
use crate::object_file;

/// How long a reader waits for SoftHSM to finish a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay between two attempts to read a file.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Retries `read` while it fails with [`TokenError::InUse`], for at most a second.
pub fn retry_while_in_use<T>(read: impl FnMut() -> Result<T, TokenError>) -> Result<T, TokenError> {
    retry_while(read, |result| matches!(result, Err(TokenError::InUse(_))))
}

/// Reads and decodes an object file of at most `max_len` bytes. Returns `None` if the file doesn't exist.
///
/// SoftHSM truncates the file for each change, and the new content can arrive after SoftHSM has released its
/// lock. If the file is empty or incomplete but has just been modified, the read is therefore retried.
pub fn read_object(path: &Path, max_len: usize) -> Result<Option<Attributes>, TokenError> {
    let result = retry_while(|| read_object_once(path, max_len), |result| is_being_written(path, result));
    none_if_not_found(result)
}

/// Opens a file with a shared lock, and waits up to a second for a writer to release its lock. Returns `None`
/// if the file doesn't exist.
pub fn open_if_exists(path: &Path) -> Result<Option<File>, TokenError> {
    none_if_not_found(retry_while_in_use(|| open_locked(path)))
}

/// Reads a whole file of at most `max_len` bytes while holding a shared lock.
pub fn read(path: &Path, max_len: usize) -> Result<Blob, TokenError> {
    read_open_file(&open_locked(path)?, path, max_len)
}

/// Returns the paths of a directory's entries, sorted by name.
pub fn entries(directory: &Path) -> Result<Vec<PathBuf>, TokenError> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).map_err(TokenError::io(directory))? {
        paths.push(entry.map_err(TokenError::io(directory))?.path());
    }

    // Compare the paths as strings. `Path` compares by components, which would take longer than the listing.
    paths.sort_unstable_by(|a, b| a.as_os_str().cmp(b.as_os_str()));
    Ok(paths)
}

/// Opens a file with a shared lock, which keeps writers out until the file is closed.
///
/// # Errors
///
/// Returns [`TokenError::InUse`] if another program has locked the file for writing.
pub(crate) fn open_locked(path: &Path) -> Result<File, TokenError> {
    // Check the type first, because opening a named pipe would block until the pipe has a writer.
    if !fs::metadata(path).map_err(TokenError::io(path))?.is_file() {
        return Err(TokenError::corrupt(path, FormatError::NotAFile));
    }

    let file = File::open(path).map_err(TokenError::io(path))?;
    if !try_lock_records_shared(&file).map_err(TokenError::io(path))? {
        return Err(TokenError::InUse(path.to_owned()));
    }
    Ok(file)
}

/// Reads a whole file of at most `max_len` bytes. `path` is used only for errors.
pub(crate) fn read_open_file(file: &File, path: &Path, max_len: usize) -> Result<Blob, TokenError> {
    let size = file.metadata().map_err(TokenError::io(path))?.len();
    if size > max_len as u64 {
        return Err(TokenError::corrupt(path, FormatError::TooLarge { size, limit: max_len }));
    }

    // Allocate the whole buffer at once, because growing it would leave unwiped copies of keys in memory. The
    // extra byte lets `read_to_end` detect the end without growing the buffer.
    let mut content = Vec::with_capacity(size as usize + 1);
    file.take(size).read_to_end(&mut content).map_err(TokenError::io(path))?;
    Ok(Blob::from(content))
}

fn read_object_once(path: &Path, max_len: usize) -> Result<Attributes, TokenError> {
    let content = read(path, max_len)?;
    object_file::decode(&content).map_err(|problem| TokenError::corrupt(path, problem))
}

/// Returns whether the result of reading an object file suggests that a writer hasn't finished yet.
fn is_being_written(path: &Path, result: &Result<Attributes, TokenError>) -> bool {
    match result {
        Ok(attributes) => attributes.is_empty() && was_just_modified(path),
        Err(TokenError::Corrupt { .. }) => was_just_modified(path),
        Err(error) => matches!(error, TokenError::InUse(_)),
    }
}

fn was_just_modified(path: &Path) -> bool {
    let Ok(modified) = fs::metadata(path).and_then(|metadata| metadata.modified()) else { return false };

    // Use the distance in either direction. The modification time can be in the future if the clock of a
    // network file system is ahead of the local clock.
    let distance = modified.elapsed().unwrap_or_else(|ahead| ahead.duration());
    distance < WRITE_TIMEOUT
}

fn none_if_not_found<T>(result: Result<T, TokenError>) -> Result<Option<T>, TokenError> {
    match result {
        Err(TokenError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Calls `attempt` until its result isn't transient or [`WRITE_TIMEOUT`] expires. Returns the last result.
fn retry_while<T>(mut attempt: impl FnMut() -> T, is_transient: impl Fn(&T) -> bool) -> T {
    let start = Instant::now();
    loop {
        let result = attempt();
        if !is_transient(&result) || start.elapsed() > WRITE_TIMEOUT {
            return result;
        }
        thread::sleep(RETRY_DELAY);
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::AttributeType as A;

    use super::*;

    #[test]
    fn object_is_read_again_until_its_writer_has_finished() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.object");
        let attributes = Attributes::new().with(A::LABEL, &b"whole"[..]);
        let content = object_file::encode(&attributes);

        for written in [0, content.len() - 1] {
            fs::write(&path, &content[..written]).unwrap();
            thread::scope(|scope| {
                scope.spawn(|| {
                    thread::sleep(10 * RETRY_DELAY);
                    fs::write(&path, &content).unwrap();
                });
                assert_eq!(read_object(&path, 100).unwrap().as_ref(), Some(&attributes));
            });
        }
    }
}
