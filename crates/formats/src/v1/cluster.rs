//! A cluster's internal records and its backups in format 1, with their conversions to format 2. The structs
//! of the same names in [`v2`] document the fields.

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

/// The outdated version of a record that a node still has, and the revision that wrote that version.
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

/// The key of a record in a backup of format 1. Stores, and backups since format 2, encode keys as bytes
/// instead.
#[derive(Deserialize)]
enum Key {
    Policy,
    User(Role, String),
    /// The object's handle.
    Object(u64),
    Revocation([u8; 16]),
    Token([u8; 32]),
    /// The ID of the node that counts the failed logins, and the user's role and name.
    Failures(u16, Role, String),
    Identity,
    ClientTrust,
}

impl Key {
    /// Encodes the key as bytes. The result must match `encode` in `crates/cluster/src/records/keys.rs`.
    fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Policy => b"p".to_vec(),
            Self::User(role, name) => [&[b'u', role_letter(role)], name.as_bytes()].concat(),
            Self::Object(handle) => [b"o".as_slice(), &handle.to_be_bytes()].concat(),
            Self::Revocation(instance) => [b"x".as_slice(), instance].concat(),
            Self::Token(id) => [b"q".as_slice(), id].concat(),
            Self::Failures(node, role, name) => {
                [b"f".as_slice(), &node.to_be_bytes(), &[role_letter(role)], name.as_bytes()].concat()
            }
            Self::Identity => b"i".to_vec(),
            Self::ClientTrust => b"t".to_vec(),
        }
    }
}

fn role_letter(role: &Role) -> u8 {
    match role {
        Role::Admin => b'a',
        Role::CryptoUser => b'c',
        Role::UnactivatedAdmin => b'p',
        Role::Appliance => b's',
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
            previous: None,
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
    fn from(Missed(version): Missed) -> Self {
        Self { version: version.map(|(revision, record)| v2::Version { revision, record: record.into() }) }
    }
}

impl From<BackupHeader> for v2::BackupHeader {
    fn from(BackupHeader { id, created, serial, roots }: BackupHeader) -> Self {
        Self { id, created, serial, roots, key_ids: None }
    }
}

impl From<Backup> for v2::Backup {
    fn from(backup: Backup) -> Self {
        let records = backup
            .records
            .into_iter()
            .map(|(key, record)| v2::BackupRecord { key: key.to_bytes(), record: record.into() })
            .collect();
        let failures = backup
            .failures
            .into_iter()
            .map(|((role, user), count)| v2::CountedFailures { role: role.into(), user, count })
            .collect();

        Self {
            serial: backup.serial,
            profile: backup.profile.into(),
            masking: backup.masking.0,
            next_handle: backup.next_handle,
            records,
            failures,
        }
    }
}
