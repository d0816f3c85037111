//! The list of backups in etcd, which all machines share.
//!
//! Each machine also keeps the whole list in its data directory, so that it can read its backups while etcd
//! is unreachable. A deleted backup stays in etcd as a tombstone: a record with an empty value. Without the
//! tombstone, a machine that missed the deletion would publish the backup again.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_daemon_control::BackupInfo;
use strongroom_store::{RecordSet, Write};

use super::BackupError;
use super::entry::Entry;
use super::local_list::LocalList;

/// This machine's view of the list in etcd. It applies each change to the list in the data directory.
pub(super) struct SharedList {
    local: Arc<LocalList>,
    /// The IDs of all records in etcd, including tombstones.
    published_ids: BTreeSet<String>,
}

/// A change to the list of backups.
pub(super) enum Change {
    /// Adds or replaces an entry.
    Put(Box<BackupInfo>),
    /// Removes the entry with this ID.
    Deleted(String),
}

impl SharedList {
    pub(super) fn new(local: &Arc<LocalList>) -> Self {
        Self { local: Arc::clone(local), published_ids: BTreeSet::new() }
    }

    /// Returns this machine's backups for which etcd has neither an entry nor a tombstone.
    pub(super) fn unpublished(&self) -> Vec<BackupInfo> {
        let backups = self.local.list().into_iter();
        backups.filter(|info| !self.published_ids.contains(&info.id)).map(Arc::unwrap_or_clone).collect()
    }
}

impl RecordSet for SharedList {
    type Entry = Change;
    type Error = BackupError;

    fn emptied(&self) -> Self {
        Self::new(&self.local)
    }

    fn encode(change: &Change) -> Write {
        let (id, value) = match change {
            Change::Put(info) => (&info.id, Entry::encode_shared(info)),
            Change::Deleted(id) => (id, Vec::new()),
        };
        Write { key: id.as_bytes().to_vec(), value: Some(value) }
    }

    fn apply(&mut self, change: Change) -> Result<(), BackupError> {
        match change {
            Change::Put(info) => {
                self.published_ids.insert(info.id.clone());
                if !self.local.contains(&info) {
                    self.local.put(*info)?;
                }
            }
            // Remove the entry only from memory, and leave the files to the caller. If this machine is
            // deleting the backup, it removes them after it has unlocked the list.
            Change::Deleted(id) => {
                self.local.unlist(&id);
                self.published_ids.insert(id);
            }
        }
        Ok(())
    }

    fn receive(&mut self, write: Write) -> Result<(), BackupError> {
        let id = String::from_utf8_lossy(&write.key).into_owned();
        let value = write.value.unwrap_or_default();

        // An empty value means that another machine has deleted the backup, so remove this machine's files,
        // too.
        if value.is_empty() {
            self.apply(Change::Deleted(id.clone()))?;
            return self.local.remove_local(&id);
        }

        let info = Entry::decode(&value).map_err(|error| BackupError::UnreadableEntry { id, error })?;
        self.apply(Change::Put(Box::new(info)))
    }
}
