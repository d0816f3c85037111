//! The errors of the cluster manager: [`ManagerError`] for requests, and [`StartError`] for its startup.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use strongroom_cluster::ClusterError;
use strongroom_daemon_backups::{BackupError, BucketError, OpenError, OutdatedKeysError};
use strongroom_daemon_control::RequestError;
use strongroom_daemon_home::{HomeError, OtherKeysError};
use strongroom_daemon_machines::{MachinesError, SetupError};
use strongroom_store::StoreError;

use crate::cluster::addresses::AddressError;
use crate::cluster::{NotServedError, ServiceError};
use crate::manager::certificates::authorities::AuthorityError;
use crate::manager::faults::plans::PlanError;
use crate::manager::machines::MoveError;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::unavailable::UnavailableError;

/// Why a request to the manager has failed. Each message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ManagerError {
    /// A cluster with the requested name already exists, and wasn't changed.
    #[error("a cluster with this name already exists")]
    Exists,
    /// A restore is unfinished.
    #[error("no cluster can be created now, because {0}")]
    Restoring(RestoreMarker),
    /// The name differs only in case from the name of this existing cluster, and the system's file names
    /// ignore case.
    #[error("cluster {0} exists, and this system's file names ignore case: choose another name")]
    SimilarName(String),
    /// The system reserves the name for a device, so no directory can have it.
    #[error("{0} is the name of a device on this system: choose another name for the cluster")]
    DeviceName(String),
    /// No cluster has the requested name.
    #[error(
        "there is no cluster {name}; the clusters are: {}",
        if served.is_empty() { "none".to_owned() } else { served.join(", ") }
    )]
    NoCluster {
        /// The requested name.
        name: String,
        /// The names of the clusters that are served.
        served: Vec<String>,
    },
    /// The cluster exists, but can't be served.
    #[error(transparent)]
    Unavailable(Arc<UnavailableError>),
    /// The daemon is stopping, and accepts no new clusters.
    #[error("the daemon is stopping: start it again with `strongroom up`")]
    Stopping,
    /// A new cluster was requested with users, although it must first be certified by the customer's CA.
    #[error(
        "a cluster that still needs its customer's certificate can't have users yet: omit their passwords"
    )]
    UsersBeforeCertificate,
    /// The named cluster has no certificates.
    #[error("cluster {0} was created by an earlier version and has no key for TLS: create a new cluster")]
    NoCertificates(String),
    /// A removed cluster has left files at the path of a new cluster, and they can't be deleted.
    #[error(
        "the files of a removed cluster {name} can't be deleted from {}: {error}; repair the disk, and try again",
        path.display()
    )]
    LeftOver {
        /// The name of both the removed and the new cluster.
        name: String,
        /// The directory with the remaining files.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// The named cluster wasn't removed, because its last backup failed.
    #[error("cluster {0} wasn't removed: can't make its last backup: {1}")]
    NoLastBackup(String, Box<ServiceError>),
    /// The named cluster wasn't removed, because the file that marks it as removed can't be written.
    #[error("cluster {0} wasn't removed: can't mark its directory as removed: {1}")]
    NotMarked(String, io::Error),
    /// The named cluster couldn't be moved, and remains in its current store.
    #[error("cluster {0} wasn't moved: {1}")]
    NotMoved(String, Box<MoveError>),
    /// The request needs etcd, which the daemon doesn't use.
    #[error(
        "the clusters here aren't in etcd, so no other machine can serve them: start with `strongroom up --store etcd://HOST:PORT`"
    )]
    NoEtcd,
    /// Other machines need the records of the AWS APIs, which are still in the data directory at this path.
    #[error(
        "the records of the AWS APIs are still in {}: run `strongroom down` and `strongroom up` to move \
         them to etcd, then run this command again",
        .0.display()
    )]
    RecordsNotShared(PathBuf),
    /// Another machine has rotated the root keys.
    #[error(transparent)]
    OutdatedKeys(#[from] OutdatedKeysError),
    /// No TCP address can be assigned to a node.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// A backup can't be read or changed.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A cluster can't be created or changed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The state that the machines share in etcd can't be used.
    #[error(transparent)]
    Machines(#[from] MachinesError),
    /// Root keys that a user has supplied in place of the daemon's own can't be used.
    #[error(transparent)]
    OtherKeys(#[from] OtherKeysError),
    /// A fault plan can't be loaded.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// A file or a socket in the data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// A certificate authority in the data directory can't be used.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// A running cluster, or one of its nodes, can't be changed.
    #[error(transparent)]
    Service(#[from] ServiceError),
    /// The store of a new cluster can't be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<ManagerError> for RequestError {
    fn from(error: ManagerError) -> Self {
        match error {
            ManagerError::Exists => Self::Exists,
            error => Self::Failed(error.to_string()),
        }
    }
}

/// Why the clusters of a data directory can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// A cluster can't be opened although it may be intact, because another process has locked its store.
    #[error(transparent)]
    Cluster(#[from] NotServedError),
    /// The clusters are in etcd, which can't be used.
    #[error(transparent)]
    Etcd(#[from] MachinesError),
    /// The clusters of the AWS APIs can't move to etcd.
    #[error(transparent)]
    NotShared(Box<ManagerError>),
    /// The configuration of the S3 bucket for backups can't be used.
    #[error(transparent)]
    Bucket(BucketError),
}

impl From<SetupError> for StartError {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::Home(error) => Self::Home(error),
            SetupError::Etcd(error) => Self::Etcd(error),
        }
    }
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Home(error) => Self::Home(error),
            OpenError::Bucket(error) => Self::Bucket(error),
        }
    }
}
