//! Errors of clusters.

use strongroom_model::Error;
use strongroom_store::StoreError;

/// An error of a cluster. The message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The store is empty, or the creation of its cluster was interrupted.
    #[error("the store holds no cluster: create one with `strongroom up`")]
    Empty,
    /// The store has a cluster.
    #[error("a cluster already exists here")]
    Exists,
    /// The options of a new cluster are invalid.
    #[error("{0}")]
    Options(String),
    /// The cluster's present state doesn't allow the change. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// A backup can't be created or read. Nothing has changed.
    #[error("the backup is refused: {0}")]
    Backup(String),
    /// A backup needs other root keys. Nothing has changed.
    #[error(
        "the backup is refused: it was made with other root keys, or was changed. Copy root.key and maker.key of the home directory \
         where it was made into a directory, and add --keys FOLDER"
    )]
    OtherBackupKeys,
    /// The store failed or is damaged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another root key encrypted the cluster.
    #[error("the cluster was created under another root key: restore the root.key that belongs to it")]
    OtherRoot,
    /// A later version of Strongroom wrote the cluster.
    #[error(
        "the cluster's data has format {found}, this program knows {known}: use the version that wrote it, or a later one"
    )]
    Format {
        /// The format of the data.
        found: u8,
        /// The newest format that this version reads.
        known: u8,
    },
    /// The data in the store aren't those that were written.
    #[error("cluster {cluster}: {what}; {REMEDY}")]
    Damaged {
        /// The cluster's name; `?` if it can't be read.
        cluster: String,
        /// The damage, without any content of the data.
        what: String,
    },
    /// The cluster and its nodes have no numbers left for further starts.
    #[error(
        "cluster {cluster} and its nodes have started {starts} times, and handles of session keys must not be reused: create a new cluster"
    )]
    WornOut {
        /// The cluster's name.
        cluster: String,
        /// The number of starts.
        starts: u64,
    },
    /// The cluster works with a new masking key, but still needs the former one.
    #[error(
        "the former masking key of cluster {cluster} still seals some records: {error}. Nothing is lost: run \
         `strongroom cluster rotate-masking-key --cluster {cluster}` again"
    )]
    MaskingIncomplete {
        /// The cluster's name.
        cluster: String,
        /// The cause.
        error: Box<Self>,
    },
    /// Another operation failed.
    #[error(transparent)]
    Other(#[from] Error),
}

const REMEDY: &str = "restore the newest backup (docs/guides/backups.md)";
