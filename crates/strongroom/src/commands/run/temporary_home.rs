//! Creates and deletes the temporary data directory of `strongroom run`.

use std::env;
use std::path::{Path, PathBuf};

use strongroom_os::files::{create_directory, remove_tree};
use strongroom_os::places::TEMPORARY_VARIABLE;

use crate::error::{CliError, ErrorCode};

/// The maximum length of the path of a temporary data directory's parent, in bytes. A Unix socket's path is
/// limited to 107 bytes, and the data directory and its sockets need as many as 61 of them.
const MAX_PARENT_LEN: usize = 46;
/// The data directory's mode. Other users can traverse it, so that their programs can reach the sockets.
const TRAVERSABLE: u32 = 0o711;

/// A data directory with a random name, which is deleted when this value is dropped.
pub(super) struct TemporaryHome(PathBuf);

impl TemporaryHome {
    /// Creates an empty directory among the system's temporary files.
    pub(super) fn create() -> Result<Self, CliError> {
        let parent = parent_directory();
        let result = tempfile::Builder::new()
            .prefix("strongroom-")
            .disable_cleanup(true)
            .make_in(&parent, |path| create_directory(path, TRAVERSABLE));

        let directory = result.map_err(|error| {
            let message = format!(
                "a directory can't be created in {}: {error}; set {TEMPORARY_VARIABLE} to a directory that \
                 you can write to",
                parent.display()
            );
            CliError::new(ErrorCode::File, message)
        })?;
        Ok(Self(directory.path().to_owned()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryHome {
    fn drop(&mut self) {
        // An error is ignored. A temporary daemon deletes its data directory when it exits, so there is
        // usually nothing left to delete, unless the daemon was killed or never started.
        let _ = remove_tree(&self.0);
    }
}

/// Returns the system's directory for temporary files, or `/tmp` if socket paths below that directory would
/// be too long.
fn parent_directory() -> PathBuf {
    let default = env::temp_dir();
    let limits_socket_paths = strongroom_os::socket::max_path_len().is_some();
    if limits_socket_paths && default.as_os_str().len() > MAX_PARENT_LEN {
        PathBuf::from("/tmp")
    } else {
        default
    }
}
