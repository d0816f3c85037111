//! The errors of a home directory.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{User, command_to_restrict, command_to_take, describe_mode};
use strongroom_os::terminal::quoted_path;
use strongroom_text::CommandTarget;

use super::key_source::KeyCommandError;
use super::root_keys::KeyFileError;

/// Why a home directory, or a file or socket in it, can't be used. Each message says what failed, why, and
/// what to do.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// A file with settings that the daemon has written is damaged.
    #[error("the configuration {}: {problem}", file.display())]
    DamagedSettings {
        /// The file.
        file: PathBuf,
        /// The error, and what to do.
        problem: Box<dyn Error + Send + Sync>,
    },
    /// Other users can read or write a private file.
    #[error("other users can read or write {}, which protects keys ({}): run `{}`",
        path.display(), describe_mode(*mode), command_to_restrict(&[path], *wanted))]
    Exposed {
        /// The file or directory.
        path: PathBuf,
        /// The mode it has.
        mode: u32,
        /// The mode it should have.
        wanted: u32,
    },
    /// Other users can read or write a file of root that has secrets.
    #[error("other users can read or write {}, which protects keys ({}): run `{}` as root. For a Kubernetes Secret, \
        set `defaultMode: 0440` in its volume, and `fsGroup` in the pod",
        path.display(), describe_mode(*mode), command_to_take(&[path]))]
    ExposedByRoot {
        /// The file.
        path: PathBuf,
        /// The mode it has.
        mode: u32,
    },
    /// The home directory is used for something else.
    #[error("{} isn't a home directory of strongroom, and other users can read it: choose a new directory with --home", path.display())]
    NoHome {
        /// The file or directory.
        path: PathBuf,
    },
    /// The home directory belongs to another user.
    #[error("{} belongs to {owner}: run strongroom as that user, or choose another directory with --home", path.display())]
    NotOurs {
        /// The file or directory.
        path: PathBuf,
        /// Its owner.
        owner: User,
    },
    /// The directory is another user's, but this one can create a folder in it.
    #[error("{0} belongs to {owner}, and other users can read or write it: use a directory inside it, with `--home {1}`", path.display(), quoted_path(path.join("strongroom")))]
    SharedVolume {
        /// The directory.
        path: PathBuf,
        /// Its owner.
        owner: User,
    },
    /// Another daemon serves this home directory.
    #[error("another daemon serves {} ({}): stop it with `{}`, or choose another directory with --home",
        home.display(), pid.map_or_else(|| "process id unknown".to_owned(), |pid| format!("process {pid}")), CommandTarget::of_home(home).command("down"))]
    Busy {
        /// The home directory.
        home: PathBuf,
        /// The process id of that daemon, if known.
        pid: Option<u32>,
    },
    /// The path of a socket is too long.
    #[error("the path {} has {len} bytes, and a socket's path can have {max}: choose a shorter directory with --home", path.display())]
    PathTooLong {
        /// The path.
        path: PathBuf,
        /// Its length in bytes.
        len: usize,
        /// The greatest length.
        max: usize,
    },
    /// A later version wrote the home directory, in a format that this one doesn't know.
    #[error("{} has format {format}, which Strongroom {} can't read: use Strongroom {readable_since} or later. Nothing was changed",
        home.display(), env!("CARGO_PKG_VERSION"))]
    LaterFormat {
        /// The home directory.
        home: PathBuf,
        /// Its format.
        format: u32,
        /// The oldest version that can read it.
        readable_since: String,
    },
    /// A key file in the home directory can't be used.
    #[error("{}: {problem}", path.display())]
    RootKey {
        /// The key's file.
        path: PathBuf,
        /// The error, and what to do.
        problem: KeyFileError,
    },
    /// The command that prints the root keys has failed.
    #[error(
        "the command for the root keys, {program}, {problem}: check `root_keys.command` in the configuration. Nothing was changed"
    )]
    KeyCommand {
        /// The program. Its arguments aren't shown, because they can be secret.
        program: String,
        /// The cause.
        problem: KeyCommandError,
    },
    /// The operating system returned an error.
    #[error("cannot {action} {}: {error}{}", path.display(), remedy(error))]
    Io {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file, directory or address.
        path: PathBuf,
        /// The system's error.
        #[source]
        error: io::Error,
    },
}

impl HomeError {
    /// Returns the error for a failed system call. `action` is a verb, such as `read`.
    pub fn io(action: &'static str, path: &Path, error: impl Into<io::Error>) -> Self {
        Self::Io { action, path: path.to_owned(), error: error.into() }
    }

    /// Returns the error for a damaged file of settings. The message of `problem` follows the file's name.
    pub fn damaged(file: &Path, problem: impl Error + Send + Sync + 'static) -> Self {
        Self::DamagedSettings { file: file.to_owned(), problem: Box::new(problem) }
    }
}

/// Returns what to do about an error that concerns the whole home directory.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
            "; choose a home directory that you can write to, with --home"
        }
        _ => "",
    }
}
