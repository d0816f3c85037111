//! The errors of a daemon whose clusters are in etcd.

use std::io;
use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_store::StoreError;

use super::invitation::OtherVersion;
use super::settings::ConnectError;
use crate::backups::BackupError;
use crate::home::files::FileError;
use crate::{DaemonError, ServeError};

/// Why this machine can't use what it shares with others.
#[derive(Debug, thiserror::Error)]
pub enum MachinesError {
    #[error("the clusters of {} are at {etcd}: choose another --home, or leave --store away", home.display())]
    OtherEtcd { home: PathBuf, etcd: String },
    #[error(
        "{etcd} has the clusters of another installation: add this machine to it with `strongroom join`, or choose another \
         beginning of the keys, such as {etcd}/mine"
    )]
    OtherInstallation { etcd: String },
    #[error("this machine has no cluster {cluster} in etcd whose state it could miss")]
    NothingAcknowledged { cluster: String },
    #[error("cluster {name} at {etcd}: {error}")]
    Cluster { name: String, etcd: String, error: Box<ClusterError> },
    /// The records of an AWS API can't move into the home directory.
    #[error("the records of {name}: {error}")]
    Records { name: &'static str, error: StoreError },
    /// The clusters of the AWS APIs can't move to etcd.
    #[error(transparent)]
    Managed(Box<DaemonError>),
    /// The list of backups can't be shared.
    #[error(transparent)]
    Backups(Box<BackupError>),
    /// The thread that follows other machines can't start.
    #[error(transparent)]
    Follower(io::Error),
    /// An invitation can't be decrypted, or its answer can't be encrypted.
    #[error(transparent)]
    Sealing(strongroom_model::Error),
    #[error(transparent)]
    Home(Box<ServeError>),
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    OtherVersion(#[from] OtherVersion),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    File(#[from] FileError),
}

impl From<ServeError> for MachinesError {
    fn from(error: ServeError) -> Self {
        Self::Home(Box::new(error))
    }
}
