//! Reads and writes whole files: those in the home directory as its owner, and others as the caller.

use std::path::Path;
use std::{fs, io};

use strongroom_model::Blob;
use strongroom_os::files::{read_at_most, set_mode};
pub(crate) use strongroom_os::terminal::quoted_path as quoted;
use strongroom_seed::KeyFile;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};
use crate::system::privileges::as_caller;

/// The maximum size of a file with tokens, keys or signatures, in MiB.
const MAX_SMALL_MIB: u64 = 1;
/// The maximum size of a file with settings, passwords or a report, in MiB.
const MAX_SETTINGS_MIB: u64 = 256;
/// The maximum size of data to sign or verify, in MiB. It's all in memory.
const MAX_DATA_MIB: u64 = 8192;
/// The maximum size of a program with its debug symbols, in MiB.
const MAX_PROGRAM_MIB: u64 = 2048;

/// Replaces a file atomically and durably. Readers see the old or the new content, even after a crash. The umask has no effect
/// on `mode`.
pub(crate) fn replace(path: &Path, mode: u32, content: &[u8]) -> Result<(), CliError> {
    as_caller(path, || write_beside(path, mode, content)).map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be written: {error}", path.display()))
    })
}

/// Creates a directory that a user has named, and those above it.
pub(crate) fn create_directories(path: &Path) -> Result<(), CliError> {
    as_caller(path, || fs::create_dir_all(path)).map_err(|error| {
        CliError::new(ErrorCode::File, format!("the directory {} can't be created: {error}", path.display()))
    })
}

/// Creates a folder and those above it so that all users can enter them, whatever the umask is. Existing ones
/// stay as they are.
pub(crate) fn create_public_directories(folder: &Path) -> io::Result<()> {
    let absent: Vec<&Path> = folder.ancestors().take_while(|folder| !folder.exists()).collect();
    fs::create_dir_all(folder)?;
    absent.into_iter().try_for_each(|folder| set_mode(folder, 0o755))
}

/// Waits for the exclusive lock of a directory, and holds it until the result is dropped.
pub(crate) fn lock_directory(path: &Path) -> io::Result<fs::File> {
    let directory = strongroom_os::files::open_folder(path)?;
    strongroom_os::files::lock(&directory)?;
    Ok(directory)
}

/// Returns the content of a file with settings, or `None` if it doesn't exist.
pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, CliError> {
    read_with_limit(path, MAX_SETTINGS_MIB)
}

/// Does the same as [`read`], with another limit.
pub(crate) fn read_with_limit(path: &Path, limit_mib: u64) -> Result<Option<Vec<u8>>, CliError> {
    match as_caller(path, || read_at_most(path, limit_mib)) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => {
            Err(CliError::new(ErrorCode::File, format!("{} can't be read: {error}", path.display())))
        }
    }
}

/// Returns what was read from a file. If that failed, renames the file, so that a restored one can take its place.
pub(crate) fn or_quarantine<T: Default>(path: &Path, read: Result<T, CliError>) -> Result<T, CliError> {
    read.or_else(|error| {
        fs::rename(path, path.with_extension("damaged")).map(|()| T::default()).map_err(|_| error)
    })
}

/// Reads a file that a user has named, of at most so many MiB.
pub(crate) fn read_required(path: &Path, limit_mib: u64) -> Result<Blob, CliError> {
    read_with_limit(path, limit_mib)?
        .map(Blob::from)
        .ok_or_else(|| CliError::new(ErrorCode::File, format!("there is no file {}", path.display())))
}

/// Reads a file with data that a user has named.
pub(crate) fn read_data(path: &Path) -> Result<Blob, CliError> {
    read_required(path, MAX_DATA_MIB)
}

/// Reads a program or a library, which has no secret to wipe.
pub(crate) fn read_program(path: &Path) -> Result<Vec<u8>, CliError> {
    read_at_most(path, MAX_PROGRAM_MIB)
        .map_err(|error| CliError::new(ErrorCode::File, format!("{} can't be read: {error}", path.display())))
}

/// Reads a file with tokens, keys or signatures that a user has named.
pub(crate) fn read_small(path: &Path) -> Result<Blob, CliError> {
    read_required(path, MAX_SMALL_MIB)
}

/// Reads a file with keys or certificates that a user has named.
pub(crate) fn read_key_file(path: &Path) -> Result<KeyFile, CliError> {
    Ok(KeyFile::parse(path, &read_small(path)?)?)
}

/// Reads a small file with the output of another command. An empty one tells that the command failed.
pub(crate) fn read_output(path: &Path) -> Result<Blob, CliError> {
    let content = read_small(path)?;
    if content.is_empty() {
        let message = format!("{} is empty: rerun the command that should have filled it", path.display());
        return Err(CliError::new(ErrorCode::FileContent, message));
    }
    Ok(content)
}

/// Reads a text file that a user has named, in any encoding that editors save.
pub(crate) fn read_text(path: &Path) -> Result<Zeroizing<String>, CliError> {
    strongroom_text::decode(&read_small(path)?)
        .map_err(|why| CliError::new(ErrorCode::FileContent, format!("{} {why}", path.display())))
}

fn write_beside(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_os_string();
    name.push(format!(".{}.new", std::process::id()));
    strongroom_os::files::replace(path, &path.with_file_name(name), content, mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_quoted_if_a_shell_would_split_it() {
        for (path, expected) in
            [("a/b-1.pem", "a/b-1.pem"), ("my key.pem", "'my key.pem'"), ("it's", r"'it'\''s'")]
        {
            assert_eq!(quoted(Path::new(path)), expected);
        }
    }

    #[test]
    fn an_empty_file_is_no_output() {
        let refused = read_output(Path::new("/dev/null")).unwrap_err().to_string();
        assert!(refused.starts_with("/dev/null is empty"), "{refused}");
    }
}
