//! What a backup's image holds.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Profile, Record, Role};
use crate::cbor::blob;

/// What an image says of itself to everybody.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct BackupHeader {
    /// The backup's id.
    #[n(0)]
    pub id: String,
    /// When it was made, in seconds since 1970.
    #[n(1)]
    pub created: u64,
    /// The serial number of its cluster.
    #[n(2)]
    pub serial: String,
    /// Tells the roots apart that images are made under.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub roots: [u8; 16],
    /// An id of each root key, so that an error can name the wrong one. Format 3 added it.
    #[n(4)]
    pub key_ids: Option<[u32; 2]>,
}

/// A cluster's state at one revision.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Backup {
    /// The serial number of its token.
    #[n(0)]
    pub serial: String,
    /// The profile.
    #[n(1)]
    pub profile: Profile,
    /// The masking key.
    #[cbor(n(2), with = "blob")]
    pub masking: Blob,
    /// The first number that no token object may have yet.
    #[n(3)]
    pub next_handle: u64,
    /// The records.
    #[n(4)]
    pub records: Vec<BackupRecord>,
    /// Wrong passwords, where nodes count for themselves.
    #[n(5)]
    pub failures: Vec<CountedFailures>,
}

/// A record in a backup.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct BackupRecord {
    /// Its key in the store.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// Its content.
    #[n(1)]
    pub record: Record,
}

/// The most wrong passwords that one node counted for a user.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct CountedFailures {
    /// The user's role.
    #[n(0)]
    pub role: Role,
    /// The user's name.
    #[n(1)]
    pub user: String,
    /// How many.
    #[n(2)]
    pub count: u32,
}
