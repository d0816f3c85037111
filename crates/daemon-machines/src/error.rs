//! The error types for *installations* in etcd: groups of machines that share their clusters and root keys.

use std::io;
use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_daemon_backups::BackupError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_home::files::FileError;
use strongroom_store::StoreError;

use super::message::OtherVersionError;
use super::settings::ConnectError;

/// The reasons why this machine can't use the state that it shares with other machines.
#[derive(Debug, thiserror::Error)]
pub enum MachinesError {
    /// The data directory is already set up for a different etcd.
    #[error("the clusters of {} are at {etcd}: choose another --home, or omit --store", home.display())]
    OtherEtcd {
        /// The path of the data directory.
        home: PathBuf,
        /// The address of the etcd that the data directory uses.
        etcd: String,
    },
    /// Another installation already uses this key prefix in etcd.
    #[error(
        "{etcd} contains the clusters of another installation: add this machine to that installation with \
         `strongroom join`, or choose another key prefix, such as {etcd}/mine"
    )]
    OtherInstallation {
        /// The address of etcd.
        etcd: String,
    },
    /// This machine has no commit marker for the cluster, so it hasn't acknowledged any change that etcd
    /// could have lost.
    #[error("this machine has no cluster {cluster} that is stored in etcd, so there is no loss to accept")]
    NothingAcknowledged {
        /// The cluster's name.
        cluster: String,
    },
    /// etcd has lost acknowledged changes, so the affected stores can't be used. Each string is a message
    /// with the names of some stores, the reason, and advice.
    #[error("{}", .0.join(". Also "))]
    Stopped(Vec<String>),
    /// A cluster in etcd can't be opened.
    #[error("cluster {name} at {etcd}: {error}")]
    Cluster {
        /// The cluster's name.
        name: String,
        /// The address of etcd.
        etcd: String,
        /// The error from opening the cluster.
        error: Box<ClusterError>,
    },
    /// The records of an AWS API can't be moved from etcd into the data directory.
    #[error("the records of {name}: {error}")]
    Records {
        /// The API's name.
        name: &'static str,
        /// The error from the store in etcd or from the local store.
        error: StoreError,
    },
    /// The list of backups can't be shared.
    #[error(transparent)]
    Backups(Box<BackupError>),
    /// The thread that applies other machines' changes can't be started.
    #[error(transparent)]
    Follower(io::Error),
    /// An invitation can't be decrypted, or the response to a join request can't be encrypted.
    #[error(transparent)]
    Sealing(strongroom_model::Error),
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The daemon can't connect to etcd.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A message from another machine has an unknown format.
    #[error(transparent)]
    OtherVersion(#[from] OtherVersionError),
    /// A request to etcd failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file can't be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// The reasons why a data directory can't start or stop using etcd. The `strongroom` command reports the two
/// variants with different error codes.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// etcd can't be used.
    #[error(transparent)]
    Etcd(#[from] MachinesError),
}
