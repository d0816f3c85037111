//! Resolves the file paths that a configuration contains.

use std::path::{Path, PathBuf};

/// The error for a path that is empty, or that is relative in a configuration that didn't come from a file.
#[derive(Debug, thiserror::Error)]
#[error("the path {0:?} must begin with /")]
pub(super) struct RelativePathError(PathBuf);

/// Makes a path from a configuration absolute. A relative path starts at `directory`, which contains the
/// configuration file. The working directory isn't used, because it differs between applications.
pub(super) fn resolve_path(directory: Option<&Path>, path: &Path) -> Result<PathBuf, RelativePathError> {
    if path.is_absolute() {
        return Ok(path.to_owned());
    }

    match directory {
        Some(directory) if !path.as_os_str().is_empty() => Ok(directory.join(path)),
        _ => Err(RelativePathError(path.to_owned())),
    }
}
