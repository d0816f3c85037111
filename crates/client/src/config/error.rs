//! Why there is no configuration, and what to do about it.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use strongroom_model::{Error, ReturnCode};
use strongroom_os::terminal::quoted_path;

use super::FILE;

/// The reason why there is no configuration.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// No configuration file exists.
    #[error(
        "no {FILE} found; looked for {}. {}, or set STRONGROOM_CONFIG to the path of the file",
        Listed(looked),
        remedy_for_search(looked)
    )]
    NotFound {
        /// The paths that the client tried.
        looked: Vec<PathBuf>,
    },
    /// The file of a program under one of AWS's names is missing, or has no address.
    #[error(
        "{} names no HSM: run `{tool} -a ADDRESS`, or start the program with `strongroom run --profile cloudhsm` \
         and without sudo, which drops the run's variables",
        path.display()
    )]
    NoAddress {
        /// The file.
        path: PathBuf,
        /// The command that changes it.
        tool: &'static str,
    },
    /// A file that can't be read.
    #[error("can't read {}: {source}; {}", path.display(), remedy_for_file(path, source))]
    Read {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// The configuration has a mistake.
    #[error("{}: {message}", Origin(path))]
    Invalid {
        /// The file; `None` if the text isn't from a file.
        path: Option<PathBuf>,
        /// The mistake.
        message: String,
    },
}

impl ConfigError {
    /// Returns the line of a mistake in the file, if it has one.
    pub fn line(&self) -> Option<usize> {
        let Self::Invalid { message, .. } = self else { return None };
        // The parsers of TOML and JSON both write "at line 6".
        message.split_once("at line ")?.1.split([',', ' ', ':']).next()?.parse().ok()
    }

    /// Returns the cause in a few words, for a slot's description, which has 64 bytes.
    pub fn summary(&self) -> String {
        let name = |path: &Path| path.file_name().unwrap_or(path.as_os_str()).display().to_string();
        match self {
            Self::NotFound { looked } => match looked.iter().find_map(|path| closed_folder(path)) {
                Some(folder) => format!("no {FILE}; can't access {}", folder.display()),
                None => format!("no {FILE} found"),
            },
            Self::NoAddress { path, .. } => format!("{} names no HSM", name(path)),
            Self::Read { path, source } => format!("can't read {}: {source}", name(path)),
            Self::Invalid { path, message } => {
                let name = path.as_deref().map_or_else(|| FILE.to_owned(), name);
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

struct Listed<'a>(&'a [PathBuf]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, path) in self.0.iter().enumerate() {
            write!(f, "{}{}", if at == 0 { "" } else { ", " }, path.display())?;
        }
        Ok(())
    }
}

struct Origin<'a>(&'a Option<PathBuf>);

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(path) => write!(f, "{}", path.display()),
            None => f.write_str("the configuration"),
        }
    }
}

/// Returns the folder above a path that this user can't enter, if there is one.
fn closed_folder(path: &Path) -> Option<&Path> {
    let is_denied = |path: &&Path| {
        fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    };
    path.ancestors().take_while(is_denied).last()?.parent()
}

fn open_folder(folder: &Path) -> String {
    format!(
        "this user can't access {}, so have its owner run `chmod o+x {}`",
        folder.display(),
        quoted_path(folder)
    )
}

fn remedy_for_search(looked: &[PathBuf]) -> String {
    match looked.iter().find_map(|path| closed_folder(path)) {
        Some(folder) => format!("Permission denied: {}", open_folder(folder)),
        None => format!("Run `strongroom up` to create a cluster and its {FILE}"),
    }
}

fn remedy_for_file(path: &Path, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => format!("run `strongroom up` to create a cluster and its {FILE}"),
        io::ErrorKind::PermissionDenied => closed_folder(path)
            .map_or_else(|| format!("have its owner run `chmod o+r {}`", quoted_path(path)), open_folder),
        _ => format!("set STRONGROOM_CONFIG to the path of a {FILE}"),
    }
}
