//! The records, in memory and in a store: both have the same, and a change is in both or in none.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::Exception;
use strongroom_store::{Commit, Revision, SharedStore, Snapshot, Store, StoreError, Update, Write, update};

use super::ResourceError;
use super::records::{BackupNotes, ClusterRecord};
use super::stored::{decode, encode};
use crate::errors;

const CLUSTER: u8 = b'c';
const BACKUP: u8 = b'b';

/// All records.
pub(super) struct ResourceStore {
    store: Arc<dyn Store>,
    revision: Revision,
    /// Whether a change of another machine couldn't be read, so that the records in memory are incomplete.
    must_load: bool,
    /// The revision of another machine's change that made the last one here fail.
    conflict: Option<Revision>,
    pub(super) clusters: BTreeMap<String, ClusterRecord>,
    pub(super) backups: BTreeMap<String, BackupNotes>,
}

/// A change of one record.
pub(super) enum Entry {
    Cluster(Box<ClusterRecord>),
    /// Forgets a cluster.
    NoCluster(String),
    Backup(String, BackupNotes),
    /// Forgets what was noted of a backup.
    NoBackup(String),
}

impl ResourceStore {
    pub(super) fn open(store: Arc<dyn Store>) -> Result<Self, ResourceError> {
        let snapshot = store.load()?;
        let (clusters, backups) = Default::default();
        let mut opened = Self { store, revision: 0, must_load: false, conflict: None, clusters, backups };
        opened.replace(snapshot)?;
        Ok(opened)
    }

    fn replace(&mut self, snapshot: Snapshot) -> Result<(), ResourceError> {
        self.clusters.clear();
        self.backups.clear();
        for (key, value) in snapshot.records {
            self.receive(Write { key, value: Some(value) })?;
        }
        self.revision = snapshot.revision;
        Ok(())
    }

    /// Applies a write of the store.
    fn receive(&mut self, write: Write) -> Result<(), ResourceError> {
        let unknown = || ResourceError::Record(String::from_utf8_lossy(&write.key).into_owned());
        let (kind, id) = write.key.split_first().ok_or_else(unknown)?;
        let id = name(id);
        let entry = match (*kind, &write.value) {
            (CLUSTER, Some(value)) => Entry::Cluster(Box::new(decode(value).ok_or_else(unknown)?)),
            (CLUSTER, None) => Entry::NoCluster(id),
            (BACKUP, Some(value)) => Entry::Backup(id, decode(value).ok_or_else(unknown)?),
            (BACKUP, None) => Entry::NoBackup(id),
            _ => return Err(unknown()),
        };
        self.apply(entry);
        Ok(())
    }

    /// Applies what other machines have changed. Returns whether there was anything.
    pub(super) fn catch_up(&mut self) -> Result<bool, ResourceError> {
        if self.store.shared().is_none() {
            return Ok(false);
        }
        let news = if self.must_load { Some(Update::All(self.store.load()?)) } else { update(&*self.store)? };
        let has_changed = news.is_some();
        // Until everything is applied.
        self.must_load = has_changed;
        match news {
            None => {}
            Some(Update::All(snapshot)) => self.replace(snapshot)?,
            Some(Update::Commits(commits)) => {
                for Commit { revision, writes } in commits {
                    writes.into_iter().try_for_each(|write| self.receive(write))?;
                    self.revision = revision;
                }
            }
        }
        self.must_load = false;
        self.note_applied();
        Ok(has_changed)
    }

    pub(super) fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared()
    }

    fn note_applied(&self) {
        if let Some(shared) = self.store.shared() {
            shared.applied(self.revision);
        }
    }

    /// Returns whether the last change failed because another machine was faster, and forgets that.
    pub(super) const fn take_conflict(&mut self) -> Option<Revision> {
        self.conflict.take()
    }

    pub(super) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Makes changes by one commit.
    pub(super) fn save(&mut self, entries: Vec<Entry>) -> Result<(), Exception> {
        if entries.is_empty() {
            return Ok(());
        }
        let writes = entries.iter().map(write).collect::<Result<Vec<_>, _>>()?;
        self.revision = self.store.commit(self.revision, &[writes]).map_err(|error| {
            if let (StoreError::Conflict { revision, .. }, Some(_)) = (&error, self.store.shared()) {
                self.conflict = Some(*revision);
            } else {
                tracing::error!("the records of clusters and backups can't be written: {error}");
            }
            errors::internal(format!("the records of clusters and backups can't be written: {error}"))
        })?;
        entries.into_iter().for_each(|entry| self.apply(entry));
        self.note_applied();
        Ok(())
    }

    fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Cluster(record) => {
                self.clusters.insert(record.id.as_str().to_owned(), *record);
            }
            Entry::NoCluster(id) => {
                self.clusters.remove(&id);
            }
            Entry::Backup(id, notes) => {
                self.backups.insert(id, notes);
            }
            Entry::NoBackup(id) => {
                self.backups.remove(&id);
            }
        }
    }

    pub(super) fn save_cluster(&mut self, record: ClusterRecord) -> Result<(), Exception> {
        self.save(vec![Entry::Cluster(Box::new(record))])
    }
}

fn write(entry: &Entry) -> Result<Write, Exception> {
    let (kind, id, value) = match entry {
        Entry::Cluster(record) => (CLUSTER, record.id.as_str(), Some(encode(record)?)),
        Entry::NoCluster(id) => (CLUSTER, id.as_str(), None),
        Entry::Backup(id, notes) => (BACKUP, id.as_str(), Some(encode(notes)?)),
        Entry::NoBackup(id) => (BACKUP, id.as_str(), None),
    };
    Ok(Write { key: [&[kind], id.as_bytes()].concat(), value })
}

fn name(id: &[u8]) -> String {
    String::from_utf8_lossy(id).into_owned()
}
