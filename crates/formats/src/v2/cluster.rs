//! A cluster's internal records, which aren't replicated to its nodes.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Profile, Record};
use crate::cbor::blob;

/// A cluster's *meta record*. It is encrypted under the data directory's root key, and holds the key for all
/// other records.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Cluster {
    /// The cluster's name.
    #[n(0)]
    pub name: String,
    /// The cluster's serial number, as 16 hexadecimal digits.
    #[n(1)]
    pub serial: String,
    /// The profile that the cluster was created with.
    #[n(2)]
    pub profile: Profile,
    /// The numbers of the nodes that the cluster was created with.
    #[n(3)]
    pub nodes: Vec<u16>,
    /// The value of [`Members::epoch`] at the cluster's creation.
    #[n(4)]
    pub epoch: u64,
    /// The masking key, from which the keys for all other records are derived.
    #[cbor(n(5), with = "blob")]
    pub masking: Blob,
    /// What the cluster retains from rotations of the masking key, or `None` if there hasn't been any.
    #[n(6)]
    pub previous: Option<PreviousKeys>,
    /// The serial number that the token reports, if it differs from `serial`. A cluster that is restored in
    /// place of the original keeps the original's number here. `None` before format 5.
    #[n(7)]
    pub token_serial: Option<String>,
}

/// The keys and logins that a cluster retains after rotating its masking key.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub struct PreviousKeys {
    /// The previous masking keys, which are kept until all records have been re-encrypted under the new key.
    #[n(0)]
    pub masking: Vec<PreviousKey>,
    /// The keys for *tickets* (clients' proofs of login) that were derived from previous masking keys. They
    /// don't reveal those masking keys.
    #[n(1)]
    pub tickets: Vec<PreviousKey>,
    /// The concatenated 16-byte IDs of the logins whose tickets under previous keys remain valid.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub logins: Vec<u8>,
}

/// A key that a rotation has replaced.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct PreviousKey {
    /// The key's secret bytes.
    #[cbor(n(0), with = "blob")]
    pub key: Blob,
    /// When the key was replaced, in seconds since 1970.
    #[n(1)]
    pub replaced: u64,
}

/// The list of a cluster's nodes.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Members {
    /// The node numbers, in ascending order.
    #[n(0)]
    pub nodes: Vec<u16>,
    /// The number that the next new node gets.
    #[n(1)]
    pub next: u16,
    /// The version of the list. It increases whenever clients must fetch the list again.
    #[n(2)]
    pub epoch: u64,
    /// [`Slot::Hidden`] for a hidden cluster, since format 6. It is stored here rather than in a record of
    /// its own, because daemons of version 0.5 reject unknown records in etcd.
    #[n(3)]
    pub slot: Option<Slot>,
}

/// The PKCS#11 slot in which applications find a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Slot {
    /// The cluster has no slot, so applications can't find it.
    #[n(0)]
    Hidden,
    /// The cluster is at this position in `client.toml`. The daemon doesn't write this variant, because
    /// [`Layout`](super::Layout) stores the slots. It stays because it is part of a released format.
    #[n(1)]
    At(#[n(0)] u32),
}

/// A record that holds one number, such as the number of starts or the next free handle.
#[derive(Clone, Copy, Debug, PartialEq, Encode, Decode)]
pub struct Count(#[n(0)] pub u64);

/// The fingerprint of all other records in a cluster's store.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct State {
    /// The number of records.
    #[n(0)]
    pub count: u64,
    /// The XOR of one MAC for each record. The MAC covers the record's key and version.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub sum: [u8; 32],
}

/// A *stale record*: the outdated version of a record that a node keeps after it has missed a change.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Missed {
    /// The node's outdated version, or `None` if the node doesn't have the record at all.
    #[n(0)]
    pub version: Option<Version>,
}

/// A version of a record.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Version {
    /// The revision that wrote this version.
    #[n(0)]
    pub revision: u64,
    /// The record's content.
    #[n(1)]
    pub record: Record,
}
