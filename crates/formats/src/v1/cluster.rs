//! The records that a cluster keeps for itself, and backups.

use serde::Deserialize;

use super::{Profile, Record, Role, Secret};
use crate::v2;

#[derive(Deserialize)]
pub(crate) struct Cluster {
    name: String,
    serial: String,
    profile: Profile,
    nodes: Vec<u16>,
    epoch: u64,
    masking: Secret,
}

#[derive(Deserialize)]
pub(crate) struct Members {
    nodes: Vec<u16>,
    next: u16,
    epoch: u64,
}

#[derive(Deserialize)]
pub(crate) struct Count(u64);

#[derive(Deserialize)]
pub(crate) struct State {
    count: u64,
    sum: [u8; 32],
}

/// What a node has in the place of a record.
#[derive(Deserialize)]
pub(crate) struct Missed(Option<(u64, Record)>);

#[derive(Deserialize)]
pub(crate) struct BackupHeader {
    id: String,
    created: u64,
    serial: String,
    roots: [u8; 16],
}

#[derive(Deserialize)]
pub(crate) struct Backup {
    serial: String,
    profile: Profile,
    masking: Secret,
    next_handle: u64,
    records: Vec<(Key, Record)>,
    failures: Vec<((Role, String), u32)>,
}

/// What a record is found by. Stores have it as bytes, and so have backups since format 2.
#[derive(Deserialize)]
enum Key {
    Policy,
    User(Role, String),
    Object(u64),
    Revocation([u8; 16]),
    Token([u8; 32]),
    Failures(u16, Role, String),
    Identity,
    ClientTrust,
}

impl Key {
    fn to_bytes(&self) -> Vec<u8> {
        let letter = |role: &Role| match role {
            Role::Admin => b'a',
            Role::CryptoUser => b'c',
            Role::UnactivatedAdmin => b'p',
            Role::Appliance => b's',
        };
        match self {
            Self::Policy => b"p".to_vec(),
            Self::User(role, name) => [&[b'u', letter(role)], name.as_bytes()].concat(),
            Self::Object(handle) => [b"o".as_slice(), &handle.to_be_bytes()].concat(),
            Self::Revocation(instance) => [b"x".as_slice(), instance].concat(),
            Self::Token(id) => [b"q".as_slice(), id].concat(),
            Self::Failures(node, role, name) => {
                [b"f".as_slice(), &node.to_be_bytes(), &[letter(role)], name.as_bytes()].concat()
            }
            Self::Identity => b"i".to_vec(),
            Self::ClientTrust => b"t".to_vec(),
        }
    }
}

impl From<Cluster> for v2::Cluster {
    fn from(Cluster { name, serial, profile, nodes, epoch, masking }: Cluster) -> Self {
        Self {
            name,
            serial,
            profile: profile.into(),
            nodes,
            epoch,
            masking: masking.0,
            former: None,
            token_serial: None,
        }
    }
}

impl From<Members> for v2::Members {
    fn from(Members { nodes, next, epoch }: Members) -> Self {
        Self { nodes, next, epoch, slot: None }
    }
}

impl From<Count> for v2::Count {
    fn from(Count(count): Count) -> Self {
        Self(count)
    }
}

impl From<State> for v2::State {
    fn from(State { count, sum }: State) -> Self {
        Self { count, sum }
    }
}

impl From<Missed> for v2::Missed {
    fn from(Missed(has): Missed) -> Self {
        Self { has: has.map(|(revision, record)| v2::Version { revision, record: record.into() }) }
    }
}

impl From<BackupHeader> for v2::BackupHeader {
    fn from(BackupHeader { id, created, serial, roots }: BackupHeader) -> Self {
        Self { id, created, serial, roots, key_ids: None }
    }
}

impl From<Backup> for v2::Backup {
    fn from(backup: Backup) -> Self {
        let record =
            |(key, record): (Key, Record)| v2::BackupRecord { key: key.to_bytes(), record: record.into() };
        let failures = |((role, user), count): ((Role, String), u32)| v2::CountedFailures {
            role: role.into(),
            user,
            count,
        };
        Self {
            serial: backup.serial,
            profile: backup.profile.into(),
            masking: backup.masking.0,
            next_handle: backup.next_handle,
            records: backup.records.into_iter().map(record).collect(),
            failures: backup.failures.into_iter().map(failures).collect(),
        }
    }
}
