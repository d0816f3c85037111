//! The errors of backups, restores, repairs and rotations.

use std::io;

use strongroom_daemon_control::{Part, RequestError};

use super::plan::RestorePlanError;
use super::rotation::RotationError;
use crate::manager::apis::RestartError;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ManagerError, StartError};

/// Why a backup, a restore, a repair or a rotation has failed. Each message says what failed, why, and what
/// to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The restore was rejected while it was being planned. Nothing was changed.
    #[error(transparent)]
    Rejected(#[from] RestorePlanError),
    /// An earlier restore is unfinished.
    #[error(transparent)]
    Interrupted(#[from] RestoreMarker),
    /// A restore has failed after it had already changed some clusters, API records or files.
    #[error("the restore has stopped halfway: {0}. Then run the same command again to resume the restore")]
    Halfway(Box<Self>),
    /// The files of the named cluster can't be moved into the quarantine, the directory for replaced data.
    #[error("the files of the previous cluster {0} can't be quarantined: {1}")]
    NotQuarantined(String, io::Error),
    /// The records of the named cluster can't be removed from etcd.
    #[error("cluster {0} in etcd wasn't replaced: {1}")]
    NotDiscarded(String, Box<StartError>),
    /// `strongroom store accept` names a cluster or an API that is being served normally.
    #[error(
        "the daemon hasn't rejected the store of {0}, so there is nothing to accept: see `strongroom status`"
    )]
    NothingToAccept(Part),
    /// `strongroom store accept --files` finds no lost file.
    #[error("no CA or file is lost, so there is nothing to accept: see `strongroom status`")]
    NoLostFiles,
    /// The AWS APIs can't be stopped for a change of their records, or don't start again afterward.
    #[error("the AWS APIs can't be restarted: {0}; run `strongroom down`, then run this command again")]
    Apis(RestartError),
    /// The root keys can't be replaced.
    #[error(transparent)]
    Rotation(#[from] RotationError),
    /// A cluster, a backup or a file can't be used.
    #[error(transparent)]
    Manager(ManagerError),
}

impl<E: Into<ManagerError>> From<E> for RecoveryError {
    fn from(error: E) -> Self {
        Self::Manager(error.into())
    }
}

impl From<RecoveryError> for RequestError {
    fn from(error: RecoveryError) -> Self {
        match error {
            RecoveryError::Rejected(RestorePlanError::Exists) => Self::Exists,
            RecoveryError::Manager(error) => error.into(),
            error => Self::Failed(error.to_string()),
        }
    }
}
