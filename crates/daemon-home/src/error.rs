//! The error type for operations on a data directory.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{User, command_to_restrict, command_to_take_ownership, describe_mode};
use strongroom_os::terminal::quoted_path;
use strongroom_text::CommandTarget;

use super::key_source::KeyCommandError;
use super::root_keys::KeyFileError;

/// The reasons why a data directory, or a file or socket in it, can't be used. Each message states what
/// failed, why it failed, and what the user should do.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// A settings file that the daemon wrote is corrupt.
    #[error("the configuration {}: {problem}", file.display())]
    DamagedSettings {
        /// The path of the corrupt file.
        file: PathBuf,
        /// The parse error, including advice. It's boxed because other crates define most of these files.
        problem: Box<dyn Error + Send + Sync>,
    },
    /// Other users can read or write a private file.
    #[error("other users can read or write {}, which protects keys ({}): run `{}`",
        path.display(), describe_mode(*mode), command_to_restrict(&[path], *wanted))]
    Exposed {
        /// The path of the file or directory.
        path: PathBuf,
        /// The actual permission bits.
        mode: u32,
        /// The permission bits that the message recommends.
        wanted: u32,
    },
    /// Other users can read or write a file with secrets. The file belongs to the user root, so only root can
    /// fix its permissions.
    #[error("other users can read or write {}, which protects keys ({}): run `{}` as root. For a Kubernetes Secret, \
        set `defaultMode: 0440` in its volume, and `fsGroup` in the pod",
        path.display(), describe_mode(*mode), command_to_take_ownership(&[path]))]
    ExposedByRoot {
        /// The path of the file.
        path: PathBuf,
        /// The actual permission bits.
        mode: u32,
    },
    /// The path seems to be used for something other than Strongroom, and other users can access it.
    #[error("{} isn't a Strongroom data directory, and other users can read it: choose a new directory with \
         --home", path.display())]
    NoHome {
        /// The path that was given as the data directory.
        path: PathBuf,
    },
    /// The data directory, or a directory in it, belongs to another user.
    #[error("{} belongs to {owner}: run strongroom as that user, or choose another directory with --home", path.display())]
    NotOurs {
        /// The path of the file or directory.
        path: PathBuf,
        /// The user who owns the path.
        owner: User,
    },
    /// The directory belongs to another user, like a Kubernetes volume. The current user could create a data
    /// directory inside it instead.
    #[error("{0} belongs to {owner}, and other users can read or write it: use a directory inside it, with `--home {1}`", path.display(), quoted_path(path.join("strongroom")))]
    SharedVolume {
        /// The path that was given as the data directory.
        path: PathBuf,
        /// The user who owns the directory.
        owner: User,
    },
    /// Another daemon serves this data directory.
    #[error("another daemon serves {} ({}): stop it with `{}`, or choose another directory with --home",
        home.display(), pid.map_or_else(|| "process id unknown".to_owned(), |pid| format!("process {pid}")), CommandTarget::of_home(home).command("down"))]
    Busy {
        /// The path of the data directory.
        home: PathBuf,
        /// The process ID of the other daemon, if it's known.
        pid: Option<u32>,
    },
    /// The path of a socket is too long.
    #[error("the path {} has {len} bytes, but a socket's path can have at most {max}: choose a shorter \
         directory with --home", path.display())]
    PathTooLong {
        /// The path of the socket.
        path: PathBuf,
        /// The path's length in bytes.
        len: usize,
        /// The maximum length on this system, in bytes.
        max: usize,
    },
    /// A later version of Strongroom wrote the data directory, in a format that this version can't read.
    #[error("{} has format {format}, which Strongroom {} can't read: use Strongroom {readable_since} or later. Nothing was changed",
        home.display(), env!("CARGO_PKG_VERSION"))]
    LaterFormat {
        /// The path of the data directory.
        home: PathBuf,
        /// The number of the data directory's format.
        format: u32,
        /// The oldest version of Strongroom that can read the format.
        readable_since: String,
    },
    /// A key file in the data directory can't be used.
    #[error("{}: {problem}", path.display())]
    RootKey {
        /// The path of the key file.
        path: PathBuf,
        /// The cause, including advice.
        problem: KeyFileError,
    },
    /// The command that prints the root keys has failed.
    #[error(
        "the command for the root keys, {program}, {problem}: check `root_keys.command` in the configuration. Nothing was changed"
    )]
    KeyCommand {
        /// The name of the program. Its arguments are omitted, because they can contain secrets.
        program: String,
        /// How the command failed.
        problem: KeyCommandError,
    },
    /// The operating system returned an error.
    #[error("cannot {action} {}: {error}{}", path.display(), hint(error))]
    Io {
        /// The failed action, as a verb.
        action: &'static str,
        /// The file, directory or address on which the action failed.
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

    /// Returns the error for a corrupt settings file. The message of `problem` is printed after the file's
    /// name.
    pub fn damaged(file: &Path, problem: impl Error + Send + Sync + 'static) -> Self {
        Self::DamagedSettings { file: file.to_owned(), problem: Box::new(problem) }
    }
}

/// Returns the advice to append to an I/O error that probably affects the whole data directory. Returns an
/// empty string for other errors.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
            "; choose a data directory that you can write to, with --home"
        }
        _ => "",
    }
}
