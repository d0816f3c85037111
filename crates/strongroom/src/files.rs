//! Reads and writes whole files.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use strongroom_model::Blob;
use strongroom_os::terminal;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};

/// The maximum size of a file with tokens, keys or signatures.
const MAX_FILE: u64 = 1024 * 1024;

/// Replaces a file atomically and durably. Readers see the old or the new content, even after a crash. The umask has no effect
/// on `mode`.
pub(crate) fn replace(path: &Path, mode: u32, content: &[u8]) -> Result<(), CliError> {
    write_beside(path, mode, content).map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be written: {error}", path.display()))
    })
}

/// Returns the content of a file, or `None` if it doesn't exist.
pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, CliError> {
    match fs::read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => {
            Err(CliError::new(ErrorCode::File, format!("{} can't be read: {error}", path.display())))
        }
    }
}

/// Returns what was read from a file. If that failed, renames the file, so that a restored one can take its place.
pub(crate) fn or_set_aside<T: Default>(path: &Path, read: Result<T, CliError>) -> Result<T, CliError> {
    read.or_else(|error| {
        fs::rename(path, path.with_extension("damaged")).map(|()| T::default()).map_err(|_| error)
    })
}

/// Reads a file of any size that a user has named.
pub(crate) fn read_data(path: &Path) -> Result<Blob, CliError> {
    read(path)?
        .map(Blob::from)
        .ok_or_else(|| CliError::new(ErrorCode::File, format!("there is no file {}", path.display())))
}

/// Reads a file that a user has named, up to the maximum size.
pub(crate) fn read_small(path: &Path) -> Result<Blob, CliError> {
    let failed = |error: io::Error| {
        let message = match error.kind() {
            io::ErrorKind::NotFound => format!("there is no file {}", path.display()),
            _ => format!("{} can't be read: {error}", path.display()),
        };
        CliError::new(ErrorCode::File, message)
    };
    let file = File::open(path).map_err(failed)?;
    let mut content = Vec::new();
    file.take(MAX_FILE + 1).read_to_end(&mut content).map_err(failed)?;
    if content.len() as u64 > MAX_FILE {
        return Err(CliError::new(
            ErrorCode::File,
            format!("{} has more than 1 MiB, too much for such a file", path.display()),
        ));
    }
    Ok(Blob::from(content))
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

/// Returns a path or another word as a shell needs it.
pub(crate) fn quoted(word: impl AsRef<Path>) -> String {
    terminal::quoted(&word.as_ref().display().to_string())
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
