//! Opens and deletes the stores of clusters in etcd, and determines what happened to a missing cluster.
//!
//! Each cluster has a *name record* in etcd. If that record is missing, the cluster wasn't necessarily
//! deleted, because etcd may have been restored from a snapshot. A deletion therefore leaves a *deletion
//! record*.
//!
//! The daemon trusts a deletion record only after verifying that etcd still has every change that this
//! machine has acknowledged. A local file, the cluster's *commit marker*, identifies the last such change.

use std::sync::Arc;

use strongroom_store::etcd::{
    AcknowledgedFile, CheckpointMarker, EtcdParts, EtcdRevision, EtcdStore, KeyCipher, Operation,
    Transaction, TxnResponse,
};
use strongroom_store::{Store, StoreError};

use super::stores::{ABSENT, keys};
use super::{MachinesError, SharedStores, accepted_marker};

/// The length of a cluster's *tag*: the start of its encrypted name, which all etcd keys of its store
/// contain.
const TAG_LEN: usize = 25;

/// What has happened in etcd to a cluster that this machine has served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The cluster still exists in etcd.
    Present,
    /// A user has deleted the cluster, or moved it into a data directory.
    Deleted,
    /// A user has deleted the cluster, and created another cluster with the same name.
    Replaced,
    /// etcd has lost the cluster, and a user has accepted the loss.
    GivenUp,
    /// etcd has neither the cluster nor a record of its deletion.
    Missing,
    /// etcd is missing changes that this machine has acknowledged, so its records prove nothing.
    RolledBack,
}

/// Distinguishes the cluster that this daemon has opened from later clusters with the same name.
#[derive(Clone, Copy)]
pub(super) struct OpenedCluster {
    /// The etcd revision that wrote the cluster's name record.
    pub(super) revision: EtcdRevision,
    /// Whether this process wrote the name record.
    pub(super) is_own: bool,
}

impl SharedStores {
    /// Opens the store of a cluster. If `is_new` is true, first registers the cluster's name, unless that
    /// name exists already.
    pub fn store(&self, name: &str, is_new: bool) -> Result<Arc<dyn Store>, StoreError> {
        let name_key = self.name_key(name);
        let read_name = Operation::Get(name_key.clone());
        let if_absent = if is_new {
            // The value is arbitrary. Only the record's existence and its revision matter.
            let register = Operation::Put(name_key.clone(), vec![1]);
            vec![register, read_name.clone(), Operation::Delete(self.deletion_key(name))]
        } else {
            vec![read_name.clone()]
        };
        let response = self.transact(Transaction {
            when: vec![(name_key.clone(), ABSENT)],
            then: if_absent,
            otherwise: vec![read_name],
            ..Transaction::default()
        })?;

        // For a new cluster, clear any recorded loss of changes, which must concern an earlier cluster with
        // the same name.
        let is_created = is_new && response.succeeded;
        if is_created {
            EtcdStore::accept_history(self.cluster_parts(name))?;
        }
        self.remove_marker_if_deleted(name, &response)?;

        if let Some(record) = response.record(&name_key) {
            let mut opened = self.opened_clusters.lock();
            if opened.get(name).is_none_or(|cluster| cluster.revision != record.mod_revision) {
                opened.insert(
                    name.to_owned(),
                    OpenedCluster { revision: record.mod_revision, is_own: is_created },
                );
            }
        }

        Ok(Arc::new(self.store_of(name)?))
    }

    /// Opens the store of an existing cluster. Unlike [`Self::store`], this doesn't look at the name record.
    pub fn store_of(&self, name: &str) -> Result<EtcdStore, StoreError> {
        EtcdStore::open(self.cluster_parts(name))
    }

    /// Deletes a cluster with all of its records, and leaves a deletion record.
    pub fn remove(&self, name: &str) -> Result<(), MachinesError> {
        self.execute(vec![
            Operation::DeleteAll(self.cluster_prefix(keys::CLUSTER_STORES, name)),
            Operation::Delete(self.name_key(name)),
            Operation::Put(self.deletion_key(name), Vec::new()),
        ])?;

        self.cluster_names.lock().retain(|other| other != name);
        self.remove_local_state(name);
        Ok(())
    }

    /// Records for all machines that a user has accepted the loss of the cluster with this serial number.
    /// Writes nothing to etcd if a cluster with the name exists.
    pub fn give_up(&self, name: &str, serial: &str) -> Result<(), MachinesError> {
        self.transact(Transaction {
            when: vec![(self.name_key(name), ABSENT)],
            then: vec![Operation::Put(self.deletion_key(name), self.cipher.encrypt(serial.as_bytes()))],
            ..Transaction::default()
        })?;

        self.remove_local_state(name);
        Ok(())
    }

    /// Removes this machine's state for a cluster that no longer exists: its commit marker, and the marker
    /// file that `strongroom store accept` creates.
    pub fn remove_local_state(&self, name: &str) {
        self.opened_clusters.lock().remove(name);
        if let Err(error) = self.commit_marker(name).write(None) {
            tracing::warn!("{error}");
        }

        // Ignore errors. If the file remains, a later cluster with this name merely leaves some object
        // handles unused, as if it had lost objects.
        let _ = std::fs::remove_file(accepted_marker(&self.home, name));
    }

    /// Queries etcd for what has happened to the cluster with this name and serial number.
    pub fn fate(&self, name: &str, serial: Option<&str>) -> Result<Fate, MachinesError> {
        let response = self.read_name_records(name)?;
        if !self.has_checkpoint(name)? {
            return Ok(Fate::RolledBack);
        }

        if let Some(record) = response.record(&self.name_key(name)) {
            return Ok(if self.is_replaced(name, record.mod_revision) {
                Fate::Replaced
            } else {
                Fate::Present
            });
        }

        // `remove` writes an empty deletion record, and `give_up` writes the encrypted serial number.
        let Some(deletion) = response.record(&self.deletion_key(name)) else { return Ok(Fate::Missing) };
        if deletion.value.is_empty() {
            return Ok(Fate::Deleted);
        }
        let is_same_cluster =
            serial.is_some_and(|serial| deletion.value == self.cipher.encrypt(serial.as_bytes()));
        Ok(if is_same_cluster { Fate::GivenUp } else { Fate::Missing })
    }

    /// Returns whether etcd's most recent list of clusters contains this name, unless this process registered
    /// it. That exception is for a local cluster that is being moved to etcd, whose name is registered first.
    pub fn has_foreign_cluster(&self, name: &str) -> bool {
        let is_own = self.opened_clusters.lock().get(name).is_some_and(|cluster| cluster.is_own);
        !is_own && self.cluster_names.lock().iter().any(|other| other == name)
    }

    /// Returns whether etcd still has all changes to a cluster that this machine has acknowledged.
    pub fn has_checkpoint(&self, name: &str) -> Result<bool, StoreError> {
        EtcdStore::has_checkpoint(self.cluster_parts(name))
    }

    /// Accepts etcd's state of a cluster, even if acknowledged changes or the whole cluster are missing.
    pub fn accept_history(&self, name: &str) -> Result<(), StoreError> {
        if self.read_name_records(name)?.record(&self.name_key(name)).is_none() {
            self.remove_local_state(name);
            return Ok(());
        }
        EtcdStore::accept_history(self.cluster_parts(name))
    }

    /// Checks that etcd hasn't lost acknowledged changes to a cluster, and publishes any loss to the other
    /// machines. This also works if the whole cluster is missing from etcd.
    pub(super) fn check_cluster(&self, name: &str) -> Result<(), StoreError> {
        let response = self.read_name_records(name)?;
        self.remove_marker_if_deleted(name, &response)?;

        let exists = response.record(&self.name_key(name)).is_some();
        if !exists && self.commit_marker(name).read()?.is_none() {
            return Ok(());
        }
        EtcdStore::check_history(self.cluster_parts(name))
    }

    /// Returns whether the cluster that this daemon opened as `name` has since been replaced by another one.
    /// `name_revision` is the revision of the current name record.
    pub(super) fn is_replaced(&self, name: &str, name_revision: EtcdRevision) -> bool {
        self.opened_clusters.lock().get(name).is_some_and(|cluster| cluster.revision != name_revision)
    }

    /// Removes this machine's commit marker if its cluster was deleted or replaced, and etcd has lost
    /// nothing. `response` must come from a transaction that read the cluster's name record.
    fn remove_marker_if_deleted(&self, name: &str, response: &TxnResponse) -> Result<(), StoreError> {
        let mut marker = self.commit_marker(name);
        let Some(acknowledged) = marker.read()? else { return Ok(()) };

        // The cluster is also gone if the name record is newer than the last acknowledged change, because the
        // record then belongs to another cluster.
        let is_gone = response
            .record(&self.name_key(name))
            .is_none_or(|record| record.mod_revision > acknowledged.etcd);
        if is_gone && self.has_checkpoint(name)? {
            marker.write(None)?;
        }
        Ok(())
    }

    /// Reads a cluster's name record and its deletion record in one transaction.
    fn read_name_records(&self, name: &str) -> Result<TxnResponse, StoreError> {
        self.execute(vec![Operation::Get(self.name_key(name)), Operation::Get(self.deletion_key(name))])
    }

    /// Returns the arguments for opening or checking a cluster's store.
    fn cluster_parts(&self, name: &str) -> EtcdParts {
        self.store_parts(
            self.cluster_prefix(keys::CLUSTER_STORES, name),
            self.cluster_prefix(keys::CLUSTER_CHECKPOINTS, name),
            self.commit_marker(name),
        )
    }

    fn commit_marker(&self, name: &str) -> AcknowledgedFile {
        AcknowledgedFile::new(&self.home.shared_commit_marker(name))
    }

    fn name_key(&self, name: &str) -> Vec<u8> {
        self.key(keys::CLUSTER_NAMES, &self.cipher.encrypt(name.as_bytes()))
    }

    fn deletion_key(&self, name: &str) -> Vec<u8> {
        self.key(keys::CLUSTER_DELETIONS, &self.cipher.encrypt(name.as_bytes()))
    }

    /// Returns the common prefix of a cluster's etcd keys. `kind` is one of the constants in [`keys`].
    fn cluster_prefix(&self, kind: &str, name: &str) -> Vec<u8> {
        let encrypted_name = self.cipher.encrypt(name.as_bytes());
        let mut prefix = self.key(kind, &encrypted_name[..TAG_LEN]);
        prefix.push(b'/');
        prefix
    }
}
