//! The clusters in etcd: their stores, and the records of their creation and deletion.
//!
//! A cluster that etcd lacks wasn't necessarily deleted, because etcd may have been restored from a snapshot.
//! So a deletion leaves a record, which counts only in a history that this daemon has verified.

use std::sync::Arc;

use strongroom_store::etcd::{
    AcknowledgedFile, EtcdParts, EtcdRevision, EtcdStore, KeyCipher, Memo, Operation, Transaction,
    TxnResponse,
};
use strongroom_store::{Store, StoreError};

use super::{MachinesError, SharedStores, accepted_marker};

/// The length of a tag.
const TAG: usize = 25;

/// What has become of a cluster that this machine had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// etcd has it.
    Present,
    /// Somebody has deleted it, or moved it into a home directory.
    Deleted,
    /// Somebody has deleted it, and created another cluster with its name.
    Replaced,
    /// etcd had lost it, and somebody has given it up.
    GivenUp,
    /// etcd has neither the cluster nor a record of its deletion.
    Missing,
    /// etcd lacks changes that this machine has acknowledged, so its records prove nothing.
    RolledBack,
}

/// The record of a name at the time when this daemon opened its cluster.
#[derive(Clone, Copy)]
pub(super) struct Creation {
    /// The revision of etcd that wrote the record.
    pub(super) revision: EtcdRevision,
    /// Whether this process wrote it.
    pub(super) is_own: bool,
}

impl SharedStores {
    /// Opens the store of a cluster. `is_new` also adds its name.
    pub fn store(&self, name: &str, is_new: bool) -> Result<Arc<dyn Store>, StoreError> {
        let key = self.name_key(name);
        let mut then = vec![Operation::Get(key.clone())];
        if is_new {
            then.insert(0, Operation::Put(key.clone(), vec![1]));
            then.push(Operation::Delete(self.deletion_key(name)));
        }
        let answer = self.transact(Transaction {
            when: vec![(key.clone(), 0)],
            then,
            otherwise: vec![Operation::Get(key.clone())],
            ..Transaction::default()
        })?;

        let is_created = is_new && answer.succeeded;
        if is_created {
            // A loss can only be that of an earlier cluster with this name.
            EtcdStore::accept_history(self.cluster_parts(name))?;
        }
        self.forget_if_deleted(name, &answer)?;

        if let Some(record) = answer.record(&key) {
            let mut opened = self.opened.lock();
            if opened.get(name).is_none_or(|known| known.revision != record.changed) {
                opened.insert(name.to_owned(), Creation { revision: record.changed, is_own: is_created });
            }
        }
        Ok(Arc::new(self.store_of(name)?))
    }

    /// Opens the store of a cluster that etcd has.
    pub fn store_of(&self, name: &str) -> Result<EtcdStore, StoreError> {
        EtcdStore::open(self.cluster_parts(name))
    }

    /// Deletes a cluster with all of its records, and records the deletion.
    pub fn remove(&self, name: &str) -> Result<(), MachinesError> {
        let then = vec![
            Operation::DeleteAll(self.cluster_key("c/", name)),
            Operation::Delete(self.name_key(name)),
            Operation::Put(self.deletion_key(name), Vec::new()),
        ];
        self.transact(Transaction { then, ..Transaction::default() })?;

        self.names.lock().retain(|other| other != name);
        self.forget(name);
        Ok(())
    }

    /// Tells all machines that nobody misses the lost cluster with this serial number any more.
    pub fn give_up(&self, name: &str, serial: &str) -> Result<(), MachinesError> {
        self.transact(Transaction {
            when: vec![(self.name_key(name), 0)],
            then: vec![Operation::Put(self.deletion_key(name), self.cipher.encrypt(serial.as_bytes()))],
            ..Transaction::default()
        })?;
        self.forget(name);
        Ok(())
    }

    /// Forgets what this daemon has acknowledged and accepted of a cluster that is gone.
    pub fn forget(&self, name: &str) {
        self.opened.lock().remove(name);
        if let Err(error) = self.memo(name).write(None) {
            tracing::warn!("{error}");
        }
        // If the file stays, a later cluster with this name only skips some handles.
        let _ = std::fs::remove_file(accepted_marker(&self.home, name));
    }

    /// Asks etcd what has become of the cluster with this name and serial number.
    pub fn fate(&self, name: &str, serial: Option<&str>) -> Result<Fate, MachinesError> {
        let answer = self.read_name(name)?;
        if !self.has_checkpoint(name)? {
            return Ok(Fate::RolledBack);
        }

        if let Some(record) = answer.record(&self.name_key(name)) {
            return Ok(if self.is_replaced(name, record.changed) { Fate::Replaced } else { Fate::Present });
        }
        let Some(deletion) = answer.record(&self.deletion_key(name)) else { return Ok(Fate::Missing) };
        if deletion.value.is_empty() {
            return Ok(Fate::Deleted);
        }

        let is_meant = serial.is_some_and(|serial| deletion.value == self.cipher.encrypt(serial.as_bytes()));
        Ok(if is_meant { Fate::GivenUp } else { Fate::Missing })
    }

    /// Returns whether etcd had a cluster with this name when it last answered. A name that this process has
    /// added doesn't count, because a move to etcd adds it first.
    pub fn has_foreign_cluster(&self, name: &str) -> bool {
        let is_own = self.opened.lock().get(name).is_some_and(|creation| creation.is_own);
        !is_own && self.names.lock().iter().any(|other| other == name)
    }

    /// Returns whether etcd has everything that this machine has acknowledged of a cluster.
    pub fn has_checkpoint(&self, name: &str) -> Result<bool, StoreError> {
        EtcdStore::has_checkpoint(self.cluster_parts(name))
    }

    /// Gives up the changes of a cluster that etcd lacks.
    pub fn accept_history(&self, name: &str) -> Result<(), StoreError> {
        if self.read_name(name)?.record(&self.name_key(name)).is_none() {
            self.forget(name);
            return Ok(());
        }
        EtcdStore::accept_history(self.cluster_parts(name))
    }

    /// Checks the history of a cluster, even if etcd lacks the cluster, and publishes a loss.
    pub(super) fn check_cluster(&self, name: &str) -> Result<(), StoreError> {
        let answer = self.read_name(name)?;
        self.forget_if_deleted(name, &answer)?;

        if answer.record(&self.name_key(name)).is_none() && self.memo(name).read()?.is_none() {
            return Ok(());
        }
        EtcdStore::check_history(self.cluster_parts(name))
    }

    /// Returns whether this daemon has opened another cluster than the one whose name has this revision.
    pub(super) fn is_replaced(&self, name: &str, created: EtcdRevision) -> bool {
        self.opened.lock().get(name).is_some_and(|opened| opened.revision != created)
    }

    /// Deletes the memo if its cluster has gone from an intact history. `answer` has the name's record.
    fn forget_if_deleted(&self, name: &str, answer: &TxnResponse) -> Result<(), StoreError> {
        let mut memo = self.memo(name);
        let Some(acknowledged) = memo.read()? else { return Ok(()) };

        let is_gone =
            answer.record(&self.name_key(name)).is_none_or(|record| record.changed > acknowledged.etcd);
        if is_gone && self.has_checkpoint(name)? {
            memo.write(None)?;
        }
        Ok(())
    }

    fn read_name(&self, name: &str) -> Result<TxnResponse, StoreError> {
        let then = vec![Operation::Get(self.name_key(name)), Operation::Get(self.deletion_key(name))];
        self.transact(Transaction { then, ..Transaction::default() })
    }

    fn cluster_parts(&self, name: &str) -> EtcdParts {
        self.parts(self.cluster_key("c/", name), self.cluster_key("a/c/", name), self.memo(name))
    }

    fn memo(&self, name: &str) -> AcknowledgedFile {
        AcknowledgedFile::new(&self.home.shared_commit_marker(name))
    }

    fn name_key(&self, name: &str) -> Vec<u8> {
        self.key("n/", &self.cipher.encrypt(name.as_bytes()))
    }

    fn deletion_key(&self, name: &str) -> Vec<u8> {
        self.key("d/", &self.cipher.encrypt(name.as_bytes()))
    }

    fn cluster_key(&self, kind: &str, name: &str) -> Vec<u8> {
        [self.key(kind, &self.cipher.encrypt(name.as_bytes())[..TAG]), b"/".to_vec()].concat()
    }
}
