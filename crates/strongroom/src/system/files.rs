//! Reads and writes whole files, with size limits and with error messages for the user.
//!
//! When root runs a command, files inside the data directory are accessed as the directory's owner, and other
//! files as root. See [`super::privileges`].

use std::path::Path;
use std::{fs, io};

use strongroom_model::Blob;
use strongroom_os::files::{read_at_most, set_mode};
pub(crate) use strongroom_os::terminal::quoted_path as quoted;
use strongroom_seed::KeyFile;
use zeroize::Zeroizing;

use super::privileges::as_caller;
use crate::error::{CliError, ErrorCode};

/// The maximum size of a file with quorum tokens, keys or signatures, in MiB.
const MAX_SMALL_MIB: u64 = 1;
/// The maximum size of a file with settings, passwords or a report, in MiB.
const MAX_SETTINGS_MIB: u64 = 256;
/// The maximum size of data to sign or verify, in MiB. The whole file is held in memory.
const MAX_DATA_MIB: u64 = 8192;
/// The maximum size of a program with its debug symbols, in MiB.
const MAX_PROGRAM_MIB: u64 = 2048;

/// Replaces a file atomically and durably: readers see the old or the new content, even after a crash. The
/// umask has no effect on `mode`.
pub(crate) fn replace(path: &Path, mode: u32, content: &[u8]) -> Result<(), CliError> {
    as_caller(path, || replace_via_temporary_file(path, mode, content))
        .map_err(|error| write_error(path, &error))
}

/// Creates a directory that the user has named, including missing parents.
pub(crate) fn create_directories(path: &Path) -> Result<(), CliError> {
    as_caller(path, || fs::create_dir_all(path)).map_err(|error| {
        CliError::new(ErrorCode::File, format!("the directory {} can't be created: {error}", path.display()))
    })
}

/// Creates a directory and its missing parents with mode 0755, whatever the umask is. Existing directories
/// keep their modes.
pub(crate) fn create_public_directories(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|directory| !directory.exists()).collect();
    fs::create_dir_all(path)?;

    for directory in missing {
        set_mode(directory, 0o755)?;
    }
    Ok(())
}

/// Waits for an exclusive lock on a directory. The lock is held until the returned file is dropped.
pub(crate) fn lock_directory(path: &Path) -> io::Result<fs::File> {
    let directory = strongroom_os::files::open_directory(path)?;
    strongroom_os::files::lock(&directory)?;
    Ok(directory)
}

/// Returns the content of a settings file, or `None` if it doesn't exist.
pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, CliError> {
    read_with_limit(path, MAX_SETTINGS_MIB)
}

/// Returns the content of a file, or `None` if it doesn't exist. Fails if the file is larger than
/// `limit_mib`.
pub(crate) fn read_with_limit(path: &Path, limit_mib: u64) -> Result<Option<Vec<u8>>, CliError> {
    match as_caller(path, || read_at_most(path, limit_mib)) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(read_error(path, &error)),
    }
}

/// Returns `read_result`, the result of reading `path`, if it's `Ok`.
///
/// Otherwise, the file is renamed to the extension `.damaged` so that a restored file can take its place, and
/// the default value is returned. If renaming fails, the read error is returned.
pub(crate) fn or_quarantine<T: Default>(
    path: &Path,
    read_result: Result<T, CliError>,
) -> Result<T, CliError> {
    if read_result.is_err() && fs::rename(path, path.with_extension("damaged")).is_ok() {
        return Ok(T::default());
    }
    read_result
}

/// Reads a file that the user has named. Fails if the file doesn't exist, or is larger than `limit_mib`.
pub(crate) fn read_required(path: &Path, limit_mib: u64) -> Result<Blob, CliError> {
    read_with_limit(path, limit_mib)?
        .map(Blob::from)
        .ok_or_else(|| CliError::new(ErrorCode::File, format!("there is no file {}", path.display())))
}

/// Reads a potentially large file that the user has named, such as data to sign.
pub(crate) fn read_data(path: &Path) -> Result<Blob, CliError> {
    read_required(path, MAX_DATA_MIB)
}

/// Reads an executable or a library. The content isn't secret, so the buffer isn't wiped.
pub(crate) fn read_program(path: &Path) -> Result<Vec<u8>, CliError> {
    read_at_most(path, MAX_PROGRAM_MIB).map_err(|error| read_error(path, &error))
}

/// Reads a small file that the user has named, such as a quorum token, a key or a signature.
pub(crate) fn read_small(path: &Path) -> Result<Blob, CliError> {
    read_required(path, MAX_SMALL_MIB)
}

/// Reads and parses a file with keys or certificates that the user has named.
pub(crate) fn read_key_file(path: &Path) -> Result<KeyFile, CliError> {
    Ok(KeyFile::parse(path, &read_small(path)?)?)
}

/// Reads a small file that holds the output of another command. An empty file is an error, because it means
/// that the other command failed.
pub(crate) fn read_output(path: &Path) -> Result<Blob, CliError> {
    let content = read_small(path)?;
    if content.is_empty() {
        let message = format!("{} is empty: rerun the command that should have filled it", path.display());
        return Err(CliError::new(ErrorCode::FileContent, message));
    }
    Ok(content)
}

/// Reads a text file that the user has named. The file can be in UTF-8 or UTF-16.
pub(crate) fn read_text(path: &Path) -> Result<Zeroizing<String>, CliError> {
    strongroom_text::decode(&read_small(path)?)
        .map_err(|error| CliError::new(ErrorCode::FileContent, format!("{} {error}", path.display())))
}

/// Returns the error for a file that couldn't be written.
pub(crate) fn write_error(path: &Path, error: &io::Error) -> CliError {
    CliError::new(ErrorCode::File, format!("{} can't be written: {error}", path.display()))
}

/// Returns a path as text, or an error with `code` if the path isn't UTF-8.
pub(crate) fn require_utf8(path: &Path, code: ErrorCode) -> Result<&str, CliError> {
    path.to_str()
        .ok_or_else(|| CliError::new(code, format!("the path {path:?} isn't UTF-8: choose another path")))
}

fn read_error(path: &Path, error: &io::Error) -> CliError {
    CliError::new(ErrorCode::File, format!("{} can't be read: {error}", path.display()))
}

fn replace_via_temporary_file(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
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
