//! A cluster's state at one revision, on its way into an image.

use std::collections::{BTreeMap, HashSet};

use strongroom_crypto::mac;
use strongroom_formats::v2;
use strongroom_model::{Hash, Role, UserName};
use strongroom_node::state::{Record, RecordKey};

use crate::Cluster;
use crate::records::keys;

/// A cluster's state. It shares its records with the cluster, so it needs little memory.
pub struct Backup {
    /// Its name and nodes.
    pub layout: v2::ClusterLayout,
    /// Everything but the records.
    pub(super) head: v2::Backup,
    records: Vec<(RecordKey, Record)>,
}

/// The number of users and objects in a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Officers and crypto users.
    pub users: u64,
    /// Token objects: keys, certificates, data.
    pub objects: u64,
}

/// What a cluster is, whatever its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The token's serial number. A restore in place keeps it.
    pub serial: String,
    /// An ID of the masking key, which clones share.
    pub family: Vec<u8>,
}

impl Cluster {
    /// Returns the cluster's state at one revision: users, keys, certificates and policy, with owners, sharing,
    /// quorum values and second factors. It doesn't have logins, quorum tokens or session objects.
    pub fn snapshot(&self) -> Backup {
        let revision = self.info().revision;
        let members = self.coordinator.registers.read().members.clone();
        let nodes = members.nodes.iter().map(|node| (node.0, None)).collect();
        let is_hidden = if members.is_hidden { Some(true) } else { None };
        let layout = v2::ClusterLayout {
            name: self.name().to_owned(),
            nodes,
            next_node: members.next,
            revision,
            is_hidden,
        };

        let mut records = Vec::new();
        // Where nodes count wrong passwords separately, the highest count stays.
        let mut failures = BTreeMap::new();
        let profile = self.coordinator.read(|state| {
            records.reserve(state.object_count());
            for (key, _, record) in state.records() {
                match (&key, &record) {
                    // Logins, and what waits for approval, belong to the cluster that runs.
                    (RecordKey::Revocation(_) | RecordKey::Token(_), _) => {}
                    (RecordKey::Failures(_, role, name), Record::Failures(count)) => {
                        let most = failures.entry((*role, name.clone())).or_insert(0);
                        *most = (*most).max(*count);
                    }
                    _ => records.push((key, record)),
                }
            }
            state.profile()
        });

        let counted = |((role, name), count): ((Role, UserName), u32)| v2::CountedFailures {
            role: role.into(),
            user: name.to_string(),
            count,
        };
        let head = v2::Backup {
            serial: self.nodes.token_serial().to_owned(),
            profile: profile.into(),
            // This is read after the state, so that no object in it has a number that is still to be given.
            next_handle: self.coordinator.next_handle(),
            masking: self.nodes.masking.export(records.iter_mut().map(|(_, record)| record)),
            records: Vec::new(),
            failures: failures.into_iter().map(counted).collect(),
        };
        Backup { layout, head, records }
    }

    /// Returns what the cluster is.
    pub fn lineage(&self) -> Lineage {
        Lineage::new(self.nodes.token_serial(), &self.nodes.masking.export(std::iter::empty()))
    }
}

impl Backup {
    /// Returns the serial number of the token.
    pub fn serial(&self) -> &str {
        &self.head.serial
    }

    /// Adds the objects of an earlier snapshot that were destroyed since.
    pub fn keep_objects_of(&mut self, earlier: Self) {
        // Objects under a masking key that was replaced meanwhile couldn't be used.
        if self.head.masking != earlier.head.masking {
            return;
        }
        let handle = |key: &RecordKey| if let RecordKey::Object(handle) = key { Some(*handle) } else { None };
        let present: HashSet<_> = self.records.iter().filter_map(|(key, _)| handle(key)).collect();
        let is_gone = |key: &RecordKey| handle(key).is_some_and(|handle| !present.contains(&handle));
        self.records.extend(earlier.records.into_iter().filter(|(key, _)| is_gone(key)));
    }

    /// Returns the number of users and objects.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for (_, record) in &self.records {
            summary.count(record);
        }
        summary
    }

    /// Converts the records one by one.
    pub(super) fn stored_records(&self) -> impl Iterator<Item = v2::BackupRecord> {
        self.records
            .iter()
            .map(|(key, record)| v2::BackupRecord { key: keys::encode(key), record: record.into() })
    }
}

impl Summary {
    pub(super) const fn count(&mut self, record: &Record) {
        match record {
            Record::User(_) => self.users += 1,
            Record::Object(_) => self.objects += 1,
            _ => {}
        }
    }
}

impl Lineage {
    pub(super) fn new(serial: &str, masking: &[u8]) -> Self {
        Self { serial: serial.to_owned(), family: mac::hmac(Hash::Sha256, masking, &[b"strongroom family"]) }
    }

    /// Returns whether both are of one cluster, or of clones. Before format 5, each restore changed the
    /// serial number.
    pub fn is_related(&self, other: &Self) -> bool {
        self.serial == other.serial || self.family == other.family
    }
}
