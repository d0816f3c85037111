//! Takes a consistent snapshot of a cluster's state, which can then be written into an archive.

use std::collections::{BTreeMap, HashSet};

use strongroom_crypto::mac;
use strongroom_formats::v2;
use strongroom_model::Hash;
use strongroom_node::state::{Record, RecordKey};

use crate::Cluster;
use crate::records::keys;

/// A cluster's state at one revision. It shares its records with the running cluster, so it needs little
/// memory.
pub struct Backup {
    /// The cluster's name and nodes.
    pub layout: v2::ClusterLayout,
    /// The cluster's serial number, profile, masking key and counters. Its list of records is empty.
    pub(super) metadata: v2::Backup,
    records: Vec<(RecordKey, Record)>,
}

/// How many users and how many objects a backup contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of officers and crypto users.
    pub users: u64,
    /// The number of token objects: keys, certificates and data objects.
    pub objects: u64,
}

/// The identity of a cluster, independent of its name. It shows whether a backup belongs to a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The token's serial number. A cluster that is restored in place of the original keeps it.
    pub serial: String,
    /// An ID that is derived from the masking key, which encrypts the cluster's key material. A cluster that
    /// is restored under another name (a *clone*) has the same masking key, and therefore the same ID.
    pub family: Vec<u8>,
}

impl Cluster {
    /// Returns the cluster's state at one revision: its users, keys, certificates and policy, including
    /// owners, sharing, quorum values and second factors. Logins, quorum tokens and session objects aren't
    /// included.
    pub fn snapshot(&self) -> Backup {
        let layout = self.layout();

        let mut records = Vec::new();
        let mut max_failures = BTreeMap::new();
        let profile = self.coordinator.read(|state| {
            records.reserve(state.object_count());
            for (key, _, record) in state.records() {
                match (&key, &record) {
                    // Logouts and quorum tokens are meaningful only in the running cluster.
                    (RecordKey::Revocation(_) | RecordKey::Token(_), _) => {}
                    // If each node counts failed logins separately, the backup keeps the highest count.
                    (RecordKey::Failures(_, role, name), Record::Failures(count)) => {
                        let max = max_failures.entry((*role, name.clone())).or_insert(0);
                        *max = (*max).max(*count);
                    }
                    _ => records.push((key, record)),
                }
            }
            state.profile()
        });

        let failures = max_failures
            .into_iter()
            .map(|((role, name), count)| v2::CountedFailures {
                role: role.into(),
                user: name.to_string(),
                count,
            })
            .collect();
        let metadata = v2::Backup {
            serial: self.nodes.token_serial().to_owned(),
            profile: profile.into(),
            // Reading the next handle after the records ensures that it is above the handles of all their
            // objects.
            next_handle: self.coordinator.next_handle(),
            // `export` re-encrypts the key material in all records under a single key, and returns that key.
            masking: self.nodes.masking.export(records.iter_mut().map(|(_, record)| record)),
            records: Vec::new(),
            failures,
        };
        Backup { layout, metadata, records }
    }

    /// Returns the cluster's identity, independent of its name.
    pub fn lineage(&self) -> Lineage {
        // Without records to re-encrypt, `export` only returns the current masking key.
        let masking_key = self.nodes.masking.export(std::iter::empty());
        Lineage::new(self.nodes.token_serial(), &masking_key)
    }

    /// Returns the cluster's name, nodes and revision. The nodes' addresses are left for the daemon to fill
    /// in.
    fn layout(&self) -> v2::ClusterLayout {
        let revision = self.info().revision;
        let members = self.coordinator.registers.read().members.clone();

        v2::ClusterLayout {
            name: self.name().to_owned(),
            nodes: members.nodes.iter().map(|node| (node.0, None)).collect(),
            next_node: members.next,
            revision,
            is_hidden: if members.is_hidden { Some(true) } else { None },
        }
    }
}

impl Backup {
    /// Returns the serial number of the cluster's token.
    pub fn serial(&self) -> &str {
        &self.metadata.serial
    }

    /// Adds the objects that are in an `earlier` snapshot of the same cluster, but have since been destroyed.
    pub fn keep_objects_of(&mut self, earlier: Self) {
        // Add nothing if the masking key has been rotated in between, because the archive stores only the new
        // key, which can't decrypt the earlier objects.
        if self.metadata.masking != earlier.metadata.masking {
            return;
        }

        let mut handles = HashSet::new();
        for (key, _) in &self.records {
            if let RecordKey::Object(handle) = key {
                handles.insert(*handle);
            }
        }

        for (key, record) in earlier.records {
            if matches!(key, RecordKey::Object(handle) if !handles.contains(&handle)) {
                self.records.push((key, record));
            }
        }
    }

    /// Returns the number of users and objects.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for (_, record) in &self.records {
            summary.count(record);
        }
        summary
    }

    /// Returns the records in their stored form. The conversion is lazy, so only one record is copied at a
    /// time.
    pub(super) fn stored_records(&self) -> impl Iterator<Item = v2::BackupRecord> {
        self.records
            .iter()
            .map(|(key, record)| v2::BackupRecord { key: keys::encode(key), record: record.into() })
    }
}

impl Summary {
    /// Counts `record` if it is a user or an object.
    pub(super) const fn count(&mut self, record: &Record) {
        match record {
            Record::User(_) => self.users += 1,
            Record::Object(_) => self.objects += 1,
            _ => {}
        }
    }
}

impl Lineage {
    pub(super) fn new(serial: &str, masking_key: &[u8]) -> Self {
        let family = mac::hmac(Hash::Sha256, masking_key, &[b"strongroom family"]);
        Self { serial: serial.to_owned(), family }
    }

    /// Returns whether two lineages belong to the same cluster, or to clones of one cluster. The serial
    /// numbers alone aren't enough, because before backup format 5, even a restore in place changed them.
    pub fn is_related(&self, other: &Self) -> bool {
        self.serial == other.serial || self.family == other.family
    }
}
