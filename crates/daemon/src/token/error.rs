//! Errors of the daemon that serves a token in SoftHSM mode. Only the errors that mean real corruption advise
//! the user to delete anything.

use std::io;

use strongroom_cluster::ClusterError;
use strongroom_daemon_home::HomeError;
use strongroom_model::Error;
use strongroom_softhsm_files::TokenError;
use strongroom_store::StoreError;

use crate::manager::{ManagerError, StartError};

/// Why a token can't be served. The message is printed after the token's path.
#[derive(Debug, thiserror::Error)]
pub enum TokenServiceError {
    /// The token's store or key is corrupt or missing.
    #[error("{0}; restore the token from a copy, or delete it")]
    Damaged(String),
    /// SoftHSM wrote the token, and the files that Strongroom has added to it are corrupt or missing.
    #[error(
        "{0}; restore the strongroom.* files from a copy, or move them away to return the token to the \
         state in which SoftHSM left it"
    )]
    DamagedAddition(String),
    /// The token can't be used at the moment, but its files may be intact.
    #[error("{0}")]
    Unusable(String),
    /// A new token's files can't be written.
    #[error("its files can't be written: {0}")]
    Unwritable(#[from] io::Error),
    /// The token's key, or one of SoftHSM's files, can't be read.
    #[error(transparent)]
    Key(#[from] TokenError),
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The daemon can't start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The nodes can't start.
    #[error(transparent)]
    Nodes(#[from] ManagerError),
}

impl TokenServiceError {
    /// Attributes corruption to the files that Strongroom has added, rather than to SoftHSM's own files.
    pub(super) fn in_added_files(self) -> Self {
        match self {
            Self::Damaged(cause) => Self::DamagedAddition(cause),
            other => other,
        }
    }
}

impl From<Error> for TokenServiceError {
    fn from(error: Error) -> Self {
        Self::Unusable(error.to_string())
    }
}

// A store's error messages advise restoring a backup, but a token has no backups. So this conversion keeps
// only the cause of each error.
impl From<StoreError> for TokenServiceError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full { .. } => Self::Unwritable(io::ErrorKind::StorageFull.into()),
            StoreError::Io { operation, file, error } => {
                let cause = format!("can't {operation} {}: {error}", file.display());
                if error.kind() == io::ErrorKind::NotFound {
                    Self::Damaged(cause)
                } else {
                    Self::Unusable(cause)
                }
            }
            StoreError::Damaged { .. } => Self::Damaged(error.cause()),
            error => Self::Unusable(error.cause()),
        }
    }
}

impl From<ClusterError> for TokenServiceError {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Store(error) => error.into(),
            ClusterError::OtherRoot => {
                Self::Damaged("strongroom.key is damaged, or belongs to another token".to_owned())
            }
            ClusterError::Empty => Self::Damaged("strongroom.store is truncated".to_owned()),
            ClusterError::Damaged { what, .. } => {
                Self::Damaged(format!("strongroom.store is damaged: {what}"))
            }
            error => Self::Unusable(error.to_string()),
        }
    }
}
