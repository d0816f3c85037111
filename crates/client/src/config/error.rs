//! The errors for a missing or invalid configuration, with hints on how to fix them.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use strongroom_model::{Error, ReturnCode};
use strongroom_os::terminal::quoted_path;

use super::FILE_NAME;

/// The reason why a configuration can't be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// No configuration file exists.
    #[error(
        "no {FILE_NAME} found; looked for {}. {}, or set STRONGROOM_CONFIG to the path of the file",
        join_paths(looked),
        not_found_hint(looked)
    )]
    NotFound {
        /// The paths that the client tried.
        looked: Vec<PathBuf>,
    },
    /// The program is installed under the name of one of AWS's programs, and the configuration file of AWS's
    /// program is missing or has no HSM address.
    #[error(
        "{} lists no HSM: run `{tool} -a ADDRESS`, or start the program with `strongroom run --profile \
         cloudhsm` and without sudo, which drops the run's variables",
        path.display()
    )]
    NoAddress {
        /// The path of the AWS configuration file.
        path: PathBuf,
        /// The command that edits the file.
        tool: &'static str,
    },
    /// The configuration file can't be read.
    #[error("can't read {}: {source}; {}", path.display(), read_error_hint(path, source))]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The configuration has a syntax error or an invalid setting.
    #[error("{}: {message}", describe_origin(path.as_deref()))]
    Invalid {
        /// The path of the file, or `None` if the text didn't come from a file.
        path: Option<PathBuf>,
        /// What is wrong, and how to correct it.
        message: String,
    },
}

/// The reason why a string isn't the address of a local node.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ParseEndpointError {
    /// The string doesn't start with `unix:`.
    #[error(
        "{0:?} isn't the address of a node; write \"unix:\" and the path of its socket, or list hosts in `servers`"
    )]
    NoScheme(String),
    /// The socket's path is relative, or contains a NUL byte.
    #[error("{text:?}: the path of a node's socket must begin with {}", root.display())]
    NotAbsolute {
        /// The rejected address.
        text: String,
        /// The root directory of this system, such as `/` or `C:\`.
        root: PathBuf,
    },
}

impl ConfigError {
    /// Creates [`Self::Invalid`] from the error of a file format's parser.
    pub(super) fn invalid(path: Option<&Path>, error: impl fmt::Display) -> Self {
        Self::Invalid { path: path.map(Path::to_owned), message: error.to_string() }
    }

    /// Returns the line number of the mistake in the file, if the message has one.
    pub fn line(&self) -> Option<usize> {
        let Self::Invalid { message, .. } = self else { return None };

        // The TOML and JSON parsers both report a position in the form "at line 6", so take the number there.
        let (_, position) = message.split_once("at line ")?;
        position.split([',', ' ', ':']).next()?.parse().ok()
    }

    /// Summarizes the error in a few words, for the 64 bytes of a PKCS#11 slot description.
    pub fn summary(&self) -> String {
        match self {
            Self::NotFound { looked } => match looked.iter().find_map(|path| inaccessible_ancestor(path)) {
                Some(directory) => format!("no {FILE_NAME}; can't access {}", directory.display()),
                None => format!("no {FILE_NAME} found"),
            },
            Self::NoAddress { path, .. } => format!("{} names no HSM", file_name(path)),
            Self::Read { path, source } => format!("can't read {}: {source}", file_name(path)),
            Self::Invalid { path, message } => {
                let name = path.as_deref().map_or_else(|| FILE_NAME.to_owned(), file_name);
                match self.line() {
                    Some(line) => format!("error in {name}, line {line}"),
                    None => format!("{name}: {}", message.lines().next().unwrap_or_default()),
                }
            }
        }
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        Self::new(ReturnCode::GENERAL_ERROR, error.to_string())
    }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or(path.as_os_str()).display().to_string()
}

fn join_paths(paths: &[PathBuf]) -> String {
    let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
    paths.join(", ")
}

fn describe_origin(path: Option<&Path>) -> String {
    match path {
        Some(path) => path.display().to_string(),
        None => "the configuration".to_owned(),
    }
}

/// Returns the directory above `path` that the current OS user isn't allowed to enter, if there is one.
fn inaccessible_ancestor(path: &Path) -> Option<&Path> {
    // Looking up a path fails below a directory that can't be entered, but succeeds for that directory
    // itself. The directory is therefore the parent of the topmost path that fails.
    let topmost_denied = path.ancestors().take_while(|path| is_permission_denied(path)).last()?;
    topmost_denied.parent()
}

fn is_permission_denied(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

fn directory_access_hint(directory: &Path) -> String {
    format!(
        "this user can't access {}, so have its owner run `chmod o+x {}`",
        directory.display(),
        quoted_path(directory)
    )
}

fn not_found_hint(looked: &[PathBuf]) -> String {
    match looked.iter().find_map(|path| inaccessible_ancestor(path)) {
        Some(directory) => format!("Permission denied: {}", directory_access_hint(directory)),
        None => format!("Run `strongroom up` to create a cluster and its {FILE_NAME}"),
    }
}

fn read_error_hint(path: &Path, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => format!("run `strongroom up` to create a cluster and its {FILE_NAME}"),
        io::ErrorKind::PermissionDenied => match inaccessible_ancestor(path) {
            Some(directory) => directory_access_hint(directory),
            None => format!("have its owner run `chmod o+r {}`", quoted_path(path)),
        },
        _ => format!("set STRONGROOM_CONFIG to the path of a {FILE_NAME}"),
    }
}
