//! The error type of cluster operations.

use strongroom_model::Error;
use strongroom_store::StoreError;

const RESTORE_HINT: &str = "restore the newest backup (docs/guides/backups.md)";

/// An error of a cluster. The message says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The store is empty, or the creation of its cluster was interrupted.
    #[error("the store holds no cluster: create one with `strongroom up`")]
    Empty,
    /// The store already contains a cluster.
    #[error("a cluster already exists here")]
    Exists,
    /// The options of a new cluster are invalid.
    #[error("{0}")]
    Options(String),
    /// The cluster's current state doesn't allow the change. Nothing has changed.
    #[error("{0}")]
    Rejected(String),
    /// A backup can't be created or read. Nothing has changed.
    #[error("the backup can't be used: {0}")]
    Backup(String),
    /// A backup was encrypted under different root keys than the caller supplied. Nothing has changed.
    #[error(
        "the backup can't be used: it was made with other root keys, or was changed. Copy root.key and \
         maker.key from the data directory where the backup was made into a new directory, and add --keys \
         DIR"
    )]
    OtherBackupKeys,
    /// The store failed or is corrupt.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster was encrypted under a root key that the caller didn't supply.
    #[error("the cluster was created under another root key: restore the root.key that belongs to it")]
    OtherRoot,
    /// A later version of Strongroom wrote the cluster.
    #[error(
        "the cluster's data has format {found}, but this program only reads formats up to {known}: use the \
         version that wrote it, or a later one"
    )]
    Format {
        /// The format of the data.
        found: u8,
        /// The newest format that this version reads.
        known: u8,
    },
    /// The records in the store differ from those that were written.
    #[error("cluster {cluster}: {what}; {RESTORE_HINT}")]
    Damaged {
        /// The cluster's name, or `?` if the name can't be read.
        cluster: String,
        /// A description of the corruption, which never includes the content of a record.
        what: String,
    },
    /// The cluster and its nodes have been started too many times. Each start needs a new number, because the
    /// handles of session objects contain that number.
    #[error(
        "cluster {cluster} and its nodes have started {starts} times, and handles of session keys must not be reused: create a new cluster"
    )]
    StartsExhausted {
        /// The cluster's name.
        cluster: String,
        /// The number of starts.
        starts: u64,
    },
    /// The rotation of the masking key, which encrypts the cluster's records, was interrupted. The cluster
    /// uses the new key, but still needs the previous one.
    #[error(
        "some records of cluster {cluster} are still encrypted with the previous masking key: {error}. \
         Nothing is lost: run `strongroom cluster rotate-masking-key --cluster {cluster}` again"
    )]
    MaskingIncomplete {
        /// The cluster's name.
        cluster: String,
        /// The error that interrupted the rotation.
        error: Box<Self>,
    },
    /// An operation failed with a PKCS#11 error.
    #[error(transparent)]
    Other(#[from] Error),
}
