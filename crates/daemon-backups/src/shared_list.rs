//! The list of backups in etcd, which all machines share.
//!
//! Each machine also has the whole list in its home directory, so that it can read its backups while etcd is
//! unreachable. Deleted backups stay in etcd's list without properties. Otherwise a machine that missed the
//! deletion would add them again.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_daemon_control::BackupInfo;
use strongroom_store::{RecordSet, Write};

use super::BackupError;
use super::entry::Entry;
use super::local_list::LocalList;

/// What this machine knows of the list in etcd. It passes all changes on to the list in the home directory.
pub(super) struct SharedList {
    local: Arc<LocalList>,
    /// The ids that etcd has, also those of deleted backups.
    known: BTreeSet<String>,
}

/// A change of the list.
pub(super) enum Change {
    Put(Box<BackupInfo>),
    Deleted(String),
}

impl SharedList {
    pub(super) fn new(local: &Arc<LocalList>) -> Self {
        Self { local: Arc::clone(local), known: BTreeSet::new() }
    }

    /// Returns the backups of this machine that etcd never had.
    pub(super) fn lacking(&self) -> Vec<BackupInfo> {
        let all = self.local.list().into_iter();
        all.filter(|info| !self.known.contains(&info.id)).map(Arc::unwrap_or_clone).collect()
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
                self.known.insert(info.id.clone());
                if !self.local.has(&info) {
                    self.local.put(*info)?;
                }
            }
            // The machine that deletes a backup removes its files later, without a lock.
            Change::Deleted(id) => {
                self.local.forget(&id);
                self.known.insert(id);
            }
        }
        Ok(())
    }

    fn receive(&mut self, write: Write) -> Result<(), BackupError> {
        let id = String::from_utf8_lossy(&write.key).into_owned();
        let Some(value) = write.value.filter(|value| !value.is_empty()) else {
            self.apply(Change::Deleted(id.clone()))?;
            return self.local.remove_here(&id);
        };
        let info = Entry::read(&value).map_err(|error| BackupError::UnreadableEntry { id, error })?;
        self.apply(Change::Put(Box::new(info)))
    }
}
