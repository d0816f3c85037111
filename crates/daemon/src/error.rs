//! Errors of the daemon's start.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::aws::AwsError;
use crate::aws::xks::XksError;
use crate::backups::BucketError;
use crate::cluster::ServiceError;
use crate::config::ConfigError;
use crate::home::root_keys::KeyFileError;
use crate::machines::MachinesError;
use crate::manager::authorities::AuthorityError;

/// Why the daemon doesn't start, or had to stop. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The configuration file can't be used.
    #[error("the configuration {}: {problem}", file.display())]
    Config {
        /// The file.
        file: PathBuf,
        /// The error, and its place in the file.
        problem: ConfigError,
    },
    /// Other users can read or write a private file.
    #[error("other users can read or write {}, which protects keys (its mode is {mode:o}): run `chmod {wanted:o} {}`", path.display(), path.display())]
    Exposed {
        /// The file or directory.
        path: PathBuf,
        /// The mode it has.
        mode: u32,
        /// The mode it should have.
        wanted: u32,
    },
    /// The home directory is used for something else.
    #[error("{} isn't a home directory of strongroom, and other users can read it: choose a new directory with --home", path.display())]
    NoHome {
        /// The file or directory.
        path: PathBuf,
    },
    /// The home directory belongs to another user.
    #[error("{} belongs to the user with id {owner}: run strongroom as that user, or choose another directory with --home", path.display())]
    NotOurs {
        /// The file or directory.
        path: PathBuf,
        /// The id of its owner.
        owner: u32,
    },
    /// Another daemon serves this home directory.
    #[error("another daemon serves {} ({}): stop it with `strongroom down --home {}`, or choose another directory with --home",
        home.display(), pid.map_or_else(|| "process id unknown".to_owned(), |pid| format!("process {pid}")), home.display())]
    Busy {
        /// The home directory.
        home: PathBuf,
        /// The process id of that daemon, if known.
        pid: Option<u32>,
    },
    /// The path of a socket is too long for a socket address.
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
    /// A certificate authority in the home directory can't be used.
    #[error("{}: {problem}", path.display())]
    Authority {
        /// The file of its certificate or its key.
        path: PathBuf,
        /// The error, and what to do.
        problem: AuthorityError,
    },
    /// A cluster can't be served.
    #[error("cluster {name} in {}: {problem}", path.display())]
    Cluster {
        /// Its name.
        name: String,
        /// Its directory.
        path: PathBuf,
        /// The error, and what to do.
        problem: Box<ServiceError>,
    },
    /// The clusters are in etcd, which can't be used.
    #[error(transparent)]
    Etcd(#[from] MachinesError),
    /// The configuration of backups can't be used.
    #[error(transparent)]
    Backups(#[from] BucketError),
    /// The AWS API can't be served.
    #[error("the AWS API with records in {}: {problem}", path.display())]
    Aws {
        /// The directory of its records.
        path: PathBuf,
        /// The error, and what to do.
        problem: Box<AwsError>,
    },
    /// The XKS proxy can't be served.
    #[error("the XKS proxy at {address}: {problem}")]
    Xks {
        /// The address from the configuration.
        address: SocketAddr,
        /// The error, and what to do.
        problem: XksError,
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

/// Returns what to do about an error that concerns the whole home directory.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
            "; choose a home directory that you can write to, with --home"
        }
        _ => "",
    }
}

impl ServeError {
    pub(crate) fn aws(path: &Path, problem: impl Into<AwsError>) -> Self {
        Self::Aws { path: path.to_owned(), problem: Box::new(problem.into()) }
    }

    pub(crate) fn io(action: &'static str, path: &Path, error: impl Into<io::Error>) -> Self {
        Self::Io { action, path: path.to_owned(), error: error.into() }
    }
}
