//! The errors of a store.
//!
//! Some of them refer to the *commit marker*, a file next to the store that records the last acknowledged
//! revision. A store is *poisoned* if it rejects all calls because the content of the disk is unknown.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_model::{Error, ReturnCode};

use crate::{Revision, disk};

/// An error of a store. The message says what failed, why, and what to do.
///
/// The error is `Clone` because all calls that wait for the same flush receive that flush's error.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The disk has too little space. Nothing was written, and the store resumes once there is enough space.
    /// If the disk filled up during a write, the store is also poisoned, and the next commit returns
    /// [`Self::Poisoned`].
    #[error(
        "no space to write {}: {needed} bytes must be free, but only {free} are; free some space, and the \
         store will resume automatically",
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
    #[error("cannot {operation} {}: {error}; {}, then start again", file.display(), io_hint(error))]
    Io {
        /// The failed operation, as a verb.
        operation: &'static str,
        /// The file or directory.
        file: PathBuf,
        /// The system's error.
        #[source]
        error: Arc<io::Error>,
    },
    /// A file is corrupt: its content differs from what was written.
    #[error("{} is damaged: {what}; {hint}", file.display())]
    Damaged {
        /// The file or directory.
        file: PathBuf,
        /// A description of the corruption.
        what: String,
        /// Advice on how to recover.
        hint: String,
    },
    /// The data is older than the last acknowledged state, because commits were lost or an old copy was
    /// restored.
    #[error(
        "{} holds revision {have}, but revision {acknowledged} was acknowledged: the newest {} changes are missing; {hint}",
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
        /// Advice on how to recover.
        hint: String,
    },
    /// The commit isn't based on the store's current revision. Nothing has changed.
    #[error("the commit builds on revision {base}, but the store is at revision {revision}; load it again")]
    Conflict {
        /// The revision that the commit is based on.
        base: Revision,
        /// The store's revision.
        revision: Revision,
    },
    /// Another process has the store open.
    #[error(
        "{} is in use by another process; stop that process, or choose another data directory",
        dir.display()
    )]
    Locked {
        /// The store's directory.
        dir: PathBuf,
    },
    /// A key, a value or a commit exceeds its limit, or a key is empty. Nothing has changed.
    #[error(
        "a {what} of {size} bytes is outside the store's limits (at most {limit} bytes, and a key can't be \
         empty)"
    )]
    TooLarge {
        /// What exceeds its limit, such as `key`, `value` or `commit`.
        what: &'static str,
        /// The actual size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// etcd doesn't respond, or has rejected a request. If the request was a commit, its outcome is unknown.
    #[error("etcd: {0}")]
    Etcd(String),
    /// etcd's database is full. Nothing was written.
    #[error(
        "etcd's database is full: run `etcdctl compact`, `etcdctl defrag` and `etcdctl alarm disarm`; the cluster then resumes"
    )]
    EtcdFull,
    /// This daemon has stopped using the store in etcd, until an operator follows the advice in the message.
    #[error("{0}")]
    Stopped(String),
    /// The store's file is read-only. Nothing has changed.
    #[error("the token's files are read-only for this user; copy the token to a writable directory")]
    ReadOnly,
    /// Another program has deleted or overwritten the file of a [`FileStore`](crate::FileStore). Nothing has
    /// changed.
    #[error("the token's files were deleted or replaced; call C_Finalize and C_Initialize")]
    Replaced,
    /// Another program has removed or replaced a file of an open [`SledStore`](crate::SledStore). Nothing has
    /// changed.
    #[error("{} was removed or replaced, so a change would be lost; run `strongroom status`", file.display())]
    Detached {
        /// The data file or the commit marker.
        file: PathBuf,
    },
    /// An earlier error left the content of the disk unknown. The store accepts no more calls.
    #[error("the store stopped after an earlier error (see the daemon's log); restart the daemon")]
    Poisoned,
}

/// Classifies a [`StoreError`] by its effect on the data, so that callers can choose the advice for the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// No data is known to be lost. The store can be opened once the cause is fixed, such as a full disk, a
    /// lock or a missing permission.
    Temporary,
    /// Only the commit marker is wrong. [`SledStore::accept`](crate::SledStore::accept) writes a new one.
    Marker,
    /// Acknowledged data is corrupt or missing.
    DataLost,
    /// A single call was rejected, or the error's message already contains its own advice.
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

    /// Returns the message without its generic recovery hint, for callers that can suggest an exact command.
    pub fn cause(&self) -> String {
        let message = self.to_string();
        let (Self::Damaged { hint, .. } | Self::Behind { hint, .. }) = self else { return message };
        message.trim_end_matches(&format!("; {hint}")).to_owned()
    }

    /// Wraps the I/O error of an `operation` on `file`. A full disk becomes [`Self::Full`].
    pub fn io(operation: &'static str, file: &Path, error: io::Error) -> Self {
        if strongroom_os::files::is_full(&error) {
            return disk::full_error(file);
        }
        Self::Io { operation, file: file.to_owned(), error: Arc::new(error) }
    }

    pub(crate) fn damaged(file: &Path, what: impl Into<String>) -> Self {
        let hint = if is_marker(file) { MARKER_HINT } else { RESTORE_HINT };
        Self::Damaged { file: file.to_owned(), what: what.into(), hint: hint.to_owned() }
    }

    pub(crate) fn behind(dir: &Path, have: Revision, acknowledged: Revision) -> Self {
        Self::Behind { file: dir.to_owned(), have, acknowledged, hint: RESTORE_HINT.to_owned() }
    }
}

const RESTORE_HINT: &str = "restore the newest backup (docs/guides/backups.md)";
const MARKER_HINT: &str = "this file holds no data, and `strongroom store accept` writes a new one";

/// Returns whether `file` is a commit marker. Most markers have the extension `witness`. The extension is
/// `records` if the store is in etcd and holds the list of backups or an AWS API's records.
fn is_marker(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "witness" || extension == "records")
}

fn io_hint(error: &io::Error) -> &'static str {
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
