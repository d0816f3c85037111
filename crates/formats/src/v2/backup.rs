//! The header of a backup archive, and the state of one cluster in it.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Profile, Record, Role};
use crate::cbor::blob;

/// The unencrypted header of a backup archive.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct BackupHeader {
    /// The backup's ID.
    #[n(0)]
    pub id: String,
    /// When the backup was created, in seconds since 1970.
    #[n(1)]
    pub created: u64,
    /// The serial number of the backup's primary cluster, or an empty string if the backup has none.
    #[n(2)]
    pub serial: String,
    /// An ID of the pair of root keys that encrypts the archive.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub roots: [u8; 16],
    /// The IDs of `maker.key` and `root.key`, so that an error message can name the key that is wrong. `None`
    /// before format 3.
    #[n(4)]
    pub key_ids: Option<[u32; 2]>,
}

/// A cluster's state at one revision.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Backup {
    /// The serial number of the cluster's token.
    #[n(0)]
    pub serial: String,
    /// The set of rules that the cluster enforces.
    #[n(1)]
    pub profile: Profile,
    /// The masking key, which encrypts the key material in the records.
    #[cbor(n(2), with = "blob")]
    pub masking: Blob,
    /// The first handle that hasn't been assigned to a token object.
    #[n(3)]
    pub next_handle: u64,
    /// The cluster's records. The list is empty since format 5, which stores each record as a separate item.
    #[n(4)]
    pub records: Vec<BackupRecord>,
    /// The counts of failed logins, if each node counts them separately.
    #[n(5)]
    pub failures: Vec<CountedFailures>,
}

/// A record in a backup.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct BackupRecord {
    /// The record's key in the store.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// The record's content.
    #[n(1)]
    pub record: Record,
}

/// The highest number of failed logins that any node has counted for a user.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct CountedFailures {
    /// The user's role.
    #[n(0)]
    pub role: Role,
    /// The user's name.
    #[n(1)]
    pub user: String,
    /// The number of failed logins.
    #[n(2)]
    pub count: u32,
}
