//! Reads files that SoftHSM may be changing. It locks a file with `fcntl` while it writes to it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use strongroom_model::Blob;
use strongroom_os::files::try_lock_records_shared;

use crate::TokenError;

/// Opens a file and keeps others from locking it for writing until it's closed.
///
/// # Errors
///
/// [`TokenError::InUse`] if a program has locked it for writing.
fn open(path: &Path) -> Result<File, TokenError> {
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
    match open(path) {
        Err(TokenError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

/// Reads a whole file of at most `limit` bytes, with a shared lock.
pub fn read(path: &Path, limit: usize) -> Result<Blob, TokenError> {
    let file = open(path)?;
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
