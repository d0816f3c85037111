//! The errors of a daemon whose clusters are in etcd.

use std::io;
use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_daemon_backups::BackupError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_home::files::FileError;
use strongroom_store::StoreError;

use super::invitation::OtherVersion;
use super::settings::ConnectError;

/// Why this machine can't use what it shares with others.
#[derive(Debug, thiserror::Error)]
pub enum MachinesError {
    /// The home directory uses another etcd.
    #[error("the clusters of {} are at {etcd}: choose another --home, or omit --store", home.display())]
    OtherEtcd {
        /// The home directory.
        home: PathBuf,
        /// The address of etcd.
        etcd: String,
    },
    /// The keys in etcd belong to another installation.
    #[error(
        "{etcd} has the clusters of another installation: add this machine to it with `strongroom join`, or choose another \
         key prefix, such as {etcd}/mine"
    )]
    OtherInstallation {
        /// The address of etcd.
        etcd: String,
    },
    /// This machine has no commit marker for the cluster.
    #[error("this machine has no cluster {cluster} in etcd whose state it could miss")]
    NothingAcknowledged {
        /// The cluster's name.
        cluster: String,
    },
    /// Stores lack acknowledged changes. Each text names some, and says what to do.
    #[error("{}", .0.join(". Also "))]
    Stopped(Vec<String>),
    /// A cluster in etcd can't be opened.
    #[error("cluster {name} at {etcd}: {error}")]
    Cluster {
        /// Its name.
        name: String,
        /// The address of etcd.
        etcd: String,
        /// The cause.
        error: Box<ClusterError>,
    },
    /// The records of an AWS API can't move into the home directory.
    #[error("the records of {name}: {error}")]
    Records {
        /// Its name.
        name: &'static str,
        /// The cause.
        error: StoreError,
    },
    /// The list of backups can't be shared.
    #[error(transparent)]
    Backups(Box<BackupError>),
    /// The thread that follows other machines can't start.
    #[error(transparent)]
    Follower(io::Error),
    /// An invitation can't be decrypted, or its answer can't be encrypted.
    #[error(transparent)]
    Sealing(strongroom_model::Error),
    /// The home directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// There is no connection to etcd.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A message of another machine has an unknown format.
    #[error(transparent)]
    OtherVersion(#[from] OtherVersion),
    /// A request to etcd failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file can't be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Why a home directory can't begin or end its use of etcd. The command reports the two causes with different
/// codes.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The home directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// etcd can't be used.
    #[error(transparent)]
    Etcd(#[from] MachinesError),
}
