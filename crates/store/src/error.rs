//! The errors of a store.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_model::{Error, ReturnCode};

use crate::{Revision, disk};

/// An error of a store. The message says what failed, why, and what to do.
///
/// It can be cloned, because all calls that wait for the same flush get its error.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// There is too little space. Nothing was written, and the store continues when there is enough. If the disk became
    /// full during a write, the store is also poisoned, and the next commit returns that error.
    #[error(
        "no space to write {}: {needed} bytes must be free, {free} are; free some space, the store then resumes",
        dir.display()
    )]
    Full {
        /// The store's directory, or the file that can't be written.
        dir: PathBuf,
        /// The space that must be free, in bytes, including the reserve.
        needed: u64,
        /// The free space, in bytes.
        free: u64,
    },
    /// The operating system can't read, write or flush a file.
    #[error("cannot {operation} {}: {error}; {}, then start again", file.display(), io_remedy(error))]
    Io {
        /// The failed operation, as a verb.
        operation: &'static str,
        /// The file or directory.
        file: PathBuf,
        /// The system's error.
        #[source]
        error: Arc<io::Error>,
    },
    /// A file doesn't have the content that was written.
    #[error("{} is damaged: {what}; {remedy}", file.display())]
    Damaged {
        /// The file or directory.
        file: PathBuf,
        /// The damage.
        what: String,
        /// The advice for the user.
        remedy: String,
    },
    /// The data are older than the last acknowledged state: some are lost, or an old copy was restored.
    #[error(
        "{} holds revision {have}, but revision {acknowledged} was acknowledged: the newest {} changes are missing; {remedy}",
        file.display(),
        acknowledged.saturating_sub(*have)
    )]
    Behind {
        /// The store's directory.
        file: PathBuf,
        /// The revision of the data.
        have: Revision,
        /// The last acknowledged revision, from the commit marker.
        acknowledged: Revision,
        /// The advice for the user.
        remedy: String,
    },
    /// The commit is based on another revision than the store's. Nothing has changed.
    #[error("the commit builds on revision {base}, but the store is at revision {revision}; load it again")]
    Conflict {
        /// The revision that the commit is based on.
        base: Revision,
        /// The store's revision.
        revision: Revision,
    },
    /// Another process has the store open.
    #[error("{} is in use by another process; stop that one, or choose another home", dir.display())]
    Locked {
        /// The store's directory.
        dir: PathBuf,
    },
    /// A key, a value or a commit exceeds its limit, or a key is empty. Nothing has changed.
    #[error(
        "a {what} of {size} bytes is outside the store's limits (at most {limit}, and keys aren't empty)"
    )]
    TooLarge {
        /// `key`, `value` or `commit`.
        what: &'static str,
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// etcd doesn't answer, or refuses a request. After a commit, nobody knows whether it was made.
    #[error("etcd: {0}")]
    Etcd(String),
    /// etcd's database is full. Nothing was written.
    #[error(
        "etcd's database is full: run `etcdctl compact`, `etcdctl defrag` and `etcdctl alarm disarm`; the cluster then resumes"
    )]
    EtcdFull,
    /// This daemon can't use the store in etcd any more, until somebody does what the message says.
    #[error("{0}")]
    Stopped(String),
    /// The store can only be read. Nothing has changed.
    #[error("the token's files are read-only for this user; copy the token to a writable directory")]
    ReadOnly,
    /// Somebody has deleted or overwritten the file of a [`FileStore`](crate::FileStore). Nothing has
    /// changed.
    #[error("the token's files were deleted or replaced; call C_Finalize and C_Initialize")]
    Replaced,
    /// Somebody has removed or replaced a file of an open [`SledStore`](crate::SledStore). Nothing has
    /// changed.
    #[error("{} was removed or replaced, so a change would be lost; run `strongroom status`", file.display())]
    Detached {
        /// The data file or the commit marker.
        file: PathBuf,
    },
    /// An earlier error left the content of the disk unknown. The store accepts no more calls.
    #[error("the store stopped after an earlier error, which is in the log; restart the daemon")]
    Poisoned,
}

/// What an error means for the data, and so which advice is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// No data is known to be lost. The store opens when the cause is gone, such as a full disk, a lock or a
    /// missing permission.
    Temporary,
    /// Only the commit marker is wrong. [`SledStore::accept`](crate::SledStore::accept) writes a new one.
    Marker,
    /// Acknowledged data is damaged or missing.
    DataLost,
    /// A call was refused, or the message has its own advice.
    Other,
}

impl StoreError {
    /// Returns what the error means for the data.
    pub fn kind(&self) -> StoreErrorKind {
        match self {
            Self::Full { .. }
            | Self::Io { .. }
            | Self::Locked { .. }
            | Self::Etcd(_)
            | Self::EtcdFull
            | Self::Poisoned => StoreErrorKind::Temporary,
            Self::Damaged { file, .. } if is_marker(file) => StoreErrorKind::Marker,
            Self::Damaged { .. } | Self::Behind { .. } => StoreErrorKind::DataLost,
            Self::Conflict { .. }
            | Self::TooLarge { .. }
            | Self::Stopped(_)
            | Self::ReadOnly
            | Self::Replaced
            | Self::Detached { .. } => StoreErrorKind::Other,
        }
    }

    /// Returns the message without the advice about damage, for callers that know the exact command.
    pub fn cause(&self) -> String {
        let message = self.to_string();
        let (Self::Damaged { remedy, .. } | Self::Behind { remedy, .. }) = self else { return message };
        message.trim_end_matches(&format!("; {remedy}")).to_owned()
    }

    /// Returns the error for an operation on a file.
    pub fn io(operation: &'static str, file: &Path, error: io::Error) -> Self {
        if strongroom_os::files::is_full(&error) {
            return disk::full(file);
        }
        Self::Io { operation, file: file.to_owned(), error: Arc::new(error) }
    }

    pub(crate) fn damaged(file: &Path, what: impl Into<String>) -> Self {
        let remedy = if is_marker(file) { MARKER_REMEDY } else { REMEDY };
        Self::Damaged { file: file.to_owned(), what: what.into(), remedy: remedy.to_owned() }
    }

    pub(crate) fn behind(dir: &Path, have: Revision, acknowledged: Revision) -> Self {
        Self::Behind { file: dir.to_owned(), have, acknowledged, remedy: REMEDY.to_owned() }
    }
}

const REMEDY: &str = "restore the newest backup (docs/guides/backups.md)";
const MARKER_REMEDY: &str = "this file holds no data, and `strongroom store accept` writes a new one";

/// Returns whether a file is a commit marker. Those of records in etcd have an extension of their own.
fn is_marker(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "witness" || extension == "records")
}

fn io_remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => "give the daemon's user read and write access",
        _ => "check the disk",
    }
}

/// Chooses the return code for PKCS#11 callers.
impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        let code = match error {
            StoreError::Full { .. } | StoreError::EtcdFull => ReturnCode::DEVICE_MEMORY,
            StoreError::TooLarge { .. } => ReturnCode::DATA_LEN_RANGE,
            StoreError::ReadOnly => ReturnCode::TOKEN_WRITE_PROTECTED,
            _ => ReturnCode::DEVICE_ERROR,
        };
        Self::new(code, error.to_string())
    }
}
