//! The records that a cluster keeps for itself.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Profile, Record};
use crate::cbor::blob;

/// A cluster's first record, sealed under the home's root key.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Cluster {
    /// Its name.
    #[n(0)]
    pub name: String,
    /// Its serial number: 16 hex digits.
    #[n(1)]
    pub serial: String,
    /// The profile that it was made with.
    #[n(2)]
    pub profile: Profile,
    /// The numbers of the nodes that it was made with.
    #[n(3)]
    pub nodes: Vec<u16>,
    /// The number of the last change of its nodes when it was made.
    #[n(4)]
    pub epoch: u64,
    /// The masking key.
    #[cbor(n(5), with = "blob")]
    pub masking: Blob,
    /// What is left of earlier masking keys; `None` if there were none.
    #[n(6)]
    pub former: Option<FormerKeys>,
    /// The token's serial number, if a restore in place has kept that of the backup. Format 5 added it.
    #[n(7)]
    pub token_serial: Option<String>,
}

/// What is left of a cluster's earlier masking keys.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub struct FormerKeys {
    /// The masking keys that still seal some records, until their replacement is complete.
    #[n(0)]
    pub masking: Vec<FormerKey>,
    /// The keys of earlier tickets. They don't reveal their masking keys.
    #[n(1)]
    pub tickets: Vec<FormerKey>,
    /// The ids of the logins whose earlier tickets stay valid, 16 bytes each.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub logins: Vec<u8>,
}

/// A key that was replaced.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct FormerKey {
    /// The key.
    #[cbor(n(0), with = "blob")]
    pub key: Blob,
    /// When it was replaced, in seconds since 1970.
    #[n(1)]
    pub replaced: u64,
}

/// The nodes of a cluster.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Members {
    /// Their numbers, ascending.
    #[n(0)]
    pub nodes: Vec<u16>,
    /// The number of the next node.
    #[n(1)]
    pub next: u16,
    /// The number of their last change.
    #[n(2)]
    pub epoch: u64,
    /// The cluster's slot. Format 6 added it here, because daemons of 0.5 reject unknown records in etcd.
    #[n(3)]
    pub slot: Option<Slot>,
}

/// Where applications find a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Slot {
    /// Nowhere.
    #[n(0)]
    Hidden,
    /// At this position of `client.toml`. Nothing uses it, because [`Layout`](super::Layout) has the slots.
    #[n(1)]
    At(#[n(0)] u32),
}

/// A number: of starts, or of the next handle.
#[derive(Clone, Copy, Debug, PartialEq, Encode, Decode)]
pub struct Count(#[n(0)] pub u64);

/// The fingerprint of all other records.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct State {
    /// The number of records.
    #[n(0)]
    pub count: u64,
    /// Their marks, combined by exclusive or.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub sum: [u8; 32],
}

/// What a node has in the place of a record that it missed a change of.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Missed {
    /// The older version; `None` if it has no such record.
    #[n(0)]
    pub has: Option<Version>,
}

/// A version of a record.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Version {
    /// The revision that wrote it.
    #[n(0)]
    pub revision: u64,
    /// The record.
    #[n(1)]
    pub record: Record,
}
