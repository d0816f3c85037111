//! The CloudHSM API's records of clusters and backups in memory, and their encoding in the store.
//!
//! A key in the store is one byte for the kind of record, followed by the resource's ID. The value is a
//! format byte, followed by the JSON of a type in [`super::records`].

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::Exception;
use strongroom_aws::stored::{RecordKinds, decode, encode};
use strongroom_store::{Exportable, RecordSet, RecordsError, Write};

use super::DataPlane;
use super::records::{BackupMetadata, ClusterRecord, Tags};
use crate::errors;

const CLUSTER_KEY_PREFIX: u8 = b'c';
const BACKUP_KEY_PREFIX: u8 = b'b';

/// All records, keyed by the ID of their cluster or backup.
pub(super) struct Resources {
    pub(super) clusters: BTreeMap<String, ClusterRecord>,
    pub(super) backups: BTreeMap<String, BackupMetadata>,
    /// The data plane, which is notified of the clusters that have records each time records are loaded from
    /// the store. It leaves the expiry of those clusters' backups to the API.
    plane: Arc<dyn DataPlane>,
}

/// One attempt at changing the records. The attempt is retried if another machine commits first.
pub(super) type Attempt<'a> = strongroom_store::Attempt<'a, Resources>;

/// A change to one record: its new value, or its removal.
pub(super) enum Entry {
    Cluster(Box<ClusterRecord>),
    /// Removes the record of the cluster with this ID.
    RemoveCluster(String),
    /// Sets the metadata of the backup with this ID.
    Backup(String, BackupMetadata),
    /// Removes the metadata of the backup with this ID.
    RemoveBackup(String),
}

impl Resources {
    pub(super) fn new(plane: &Arc<dyn DataPlane>) -> Self {
        Self { clusters: BTreeMap::new(), backups: BTreeMap::new(), plane: Arc::clone(plane) }
    }

    /// Returns a copy of a backup's tags. A backup without metadata has no tags.
    pub(super) fn backup_tags(&self, id: &str) -> Tags {
        self.backups.get(id).map(|metadata| metadata.tags.clone()).unwrap_or_default()
    }
}

impl RecordSet for Resources {
    type Entry = Entry;
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        Self::new(&self.plane)
    }

    fn encode(entry: &Entry) -> Write {
        let (kind, id, value) = match entry {
            Entry::Cluster(record) => (CLUSTER_KEY_PREFIX, record.id.as_str(), Some(encode(record))),
            Entry::RemoveCluster(id) => (CLUSTER_KEY_PREFIX, id.as_str(), None),
            Entry::Backup(id, metadata) => (BACKUP_KEY_PREFIX, id.as_str(), Some(encode(metadata))),
            Entry::RemoveBackup(id) => (BACKUP_KEY_PREFIX, id.as_str(), None),
        };
        Write { key: [&[kind], id.as_bytes()].concat(), value }
    }

    fn apply(&mut self, entry: Entry) -> Result<(), RecordsError> {
        match entry {
            Entry::Cluster(record) => drop(self.clusters.insert(record.id.as_str().to_owned(), *record)),
            Entry::RemoveCluster(id) => drop(self.clusters.remove(&id)),
            Entry::Backup(id, metadata) => drop(self.backups.insert(id, metadata)),
            Entry::RemoveBackup(id) => drop(self.backups.remove(&id)),
        }
        Ok(())
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        self.apply(decode_entry(&write).ok_or_else(|| RecordsError::unreadable(&write.key))?)
    }

    fn caught_up(&self) {
        self.plane.manage_retention(&self.clusters.keys().cloned().collect::<Vec<_>>());
    }
}

impl Exportable for Resources {
    fn entries(&self) -> impl Iterator<Item = Entry> + use<> {
        // Destructuring names every field, so a new kind of record can't be left out of backups by accident.
        let Self { clusters, backups, plane: _ } = self;
        let clusters = clusters.clone().into_values().map(|record| Entry::Cluster(Box::new(record)));
        clusters.chain(backups.clone().into_iter().map(|(id, metadata)| Entry::Backup(id, metadata)))
    }
}

/// The kinds of records whose loss would matter to users. The record of a deleted cluster matters too,
/// because it identifies the owner of the cluster's backups.
pub const RECORD_KINDS: RecordKinds = &[("clusters", CLUSTER_KEY_PREFIX)];

/// Saves changes in one commit. Logs a failure, unless it only means that another machine committed first.
pub(super) fn save(resources: &mut Attempt<'_>, entries: Vec<Entry>) -> Result<(), Exception> {
    resources.commit(entries).map_err(|error| {
        let message = format!("the records of clusters and backups can't be written: {error}");
        if !resources.has_lost() {
            tracing::error!("{message}");
        }
        errors::internal(message)
    })
}

pub(super) fn save_cluster(resources: &mut Attempt<'_>, record: ClusterRecord) -> Result<(), Exception> {
    save(resources, vec![Entry::Cluster(Box::new(record))])
}

/// Decodes a write to the store. Returns `None` if this version of Strongroom doesn't know the kind or the
/// format.
fn decode_entry(write: &Write) -> Option<Entry> {
    let (kind, id) = write.key.split_first()?;
    let id = String::from_utf8_lossy(id).into_owned();

    Some(match (*kind, &write.value) {
        (CLUSTER_KEY_PREFIX, Some(value)) => Entry::Cluster(decode(value)?),
        (CLUSTER_KEY_PREFIX, None) => Entry::RemoveCluster(id),
        (BACKUP_KEY_PREFIX, Some(value)) => Entry::Backup(id, decode(value)?),
        (BACKUP_KEY_PREFIX, None) => Entry::RemoveBackup(id),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Strongroom 0.1 wrote it; so does this version.
    const CLUSTER: &str = concat!(
        r#"{"owner":{"account":"111111111111","region":"us-east-1"},"id":"cluster-nfuhuxdxnt7","created":1797852882679,"#,
        r#""kind":{"hsm":"hsm2m.medium","mode":"FIPS"},"network":"IPV4","retention":"379","#,
        r#""subnets":{"us-east-1a":"subnet-0123456789abcdef0","us-east-1b":"subnet-0123456789abcdef1"},"#,
        r#""vpc":"vpc-c391a112eee724ce8","security_group":"sg-ef10c0e427886fc8f","source_backup":"backup-moauicvgo5lwizrb","#,
        r#""state":"MODIFY_IN_PROGRESS","until":1797852884689,"hsms":[{"id":"hsm-ajzsbmnjc22","zone":"us-east-1a","#,
        r#""subnet":"subnet-0123456789abcdef0","eni":"eni-809dc7909e81f26c9","address":"127.209.40.10","node":3,"#,
        r#""state":"DEGRADED","until":5,"message":"why"}],"tags":{"team":"payments"},"certificate":"PEM","#,
        r#""target":"hsm1.medium","rollback":["hsm2m.medium",1797852884690]}"#
    );
    const NOTES: &str = r#"{"tags":{"kept":"for ever"},"policy":"{\"Version\": \"2012-10-17\"}"}"#;

    fn value(format: u8, json: &str) -> Vec<u8> {
        [&[format], json.as_bytes()].concat()
    }

    #[test]
    fn record_format_is_stable() {
        let cluster: ClusterRecord = decode(&value(1, CLUSTER)).unwrap();
        let written = encode(&cluster);
        assert_eq!(String::from_utf8(written).unwrap(), format!("\u{1}{CLUSTER}"));
        let metadata: BackupMetadata = decode(&value(1, NOTES)).unwrap();
        assert_eq!(encode(&metadata), value(1, NOTES));

        // With several machines, an HSM has one more member.
        let placed = value(1, &CLUSTER.replace(r#""why""#, r#""why","machine":"0102""#));
        assert_eq!(encode(&decode::<ClusterRecord>(&placed).unwrap()), placed);

        let unknown = CLUSTER.replace("MODIFY_IN_PROGRESS", "ASLEEP");
        for bad in [value(2, CLUSTER), value(1, &unknown), value(1, NOTES), Vec::new()] {
            assert!(decode::<ClusterRecord>(&bad).is_none());
        }
    }
}
