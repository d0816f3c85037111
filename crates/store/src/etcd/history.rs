//! Checks that etcd's history contains everything that this daemon has acknowledged.
//!
//! A revision number doesn't identify a state: after a snapshot is restored, new commits reuse the numbers of
//! the lost ones. So each time a daemon opens the store, it creates a *checkpoint*, a key with a random name
//! that no other process writes. The daemon rewrites its checkpoint in the transaction of each of its
//! commits, and whenever it reports that it has applied another daemon's commit. Every such write requires
//! that etcd has the previous one. The daemon records the last write in a local file, the *marker*.
//!
//! A snapshot contains the whole keyspace at one moment. So if etcd has the last write of the checkpoint,
//! etcd also has every earlier commit, however many commits have followed. A daemon that finds its checkpoint
//! missing or outdated writes the *loss record*, which stops all other daemons.

use super::client::*;
use super::keys::Loss;
use super::{Acknowledged, EtcdParts, EtcdStore};
use crate::{Revision, StoreError};

/// The number of checkpoints that are kept in etcd for each daemon. Old checkpoints are needed only to verify
/// an old copy of a data directory.
pub const MAX_CHECKPOINTS: usize = 32;
/// How many times the verification is attempted while etcd's responses turn out to be stale.
const MAX_ATTEMPTS: usize = 10;

/// The section of the manual that the error messages refer to.
const GUIDE: &str = "docs/guides/several-machines.md, \"If etcd was restored from a snapshot\"";

/// The reason why this daemon can't rely on etcd's history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mismatch {
    /// etcd has a different cluster ID than the acknowledged state.
    OtherEtcd,
    /// etcd is missing changes that this daemon has acknowledged.
    LostHere,
    /// Another daemon has written the loss record.
    LostElsewhere,
    /// The checkpoint is missing, but may have been deleted in favor of newer checkpoints.
    Unverifiable,
}

impl EtcdStore {
    /// Verifies the history of a store without opening the store. If changes were lost, this writes the loss
    /// record.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if changes were lost, until an operator accepts etcd's state. Also fails if
    /// etcd or the checkpoint marker can't be read.
    pub fn check_history(parts: EtcdParts) -> Result<(), StoreError> {
        Self::new(parts).verify_against_marker().map(drop)
    }

    /// Returns whether etcd has the last checkpoint of this daemon, even if the store has since been deleted.
    /// Also returns `true` if this daemon has no marker, and so has acknowledged nothing.
    ///
    /// # Errors
    ///
    /// Fails if etcd or the checkpoint marker can't be read.
    pub fn has_checkpoint(parts: EtcdParts) -> Result<bool, StoreError> {
        let store = Self::new(parts);
        let Some(acknowledged) = store.marker.lock().read()? else { return Ok(true) };

        let response = store.read_metadata()?;
        // A marker from version 0.5 names no checkpoint, so only the etcd cluster's ID can be compared.
        if acknowledged.checkpoint_id.is_none() {
            return Ok(response.cluster == acknowledged.cluster_id);
        }

        let checkpoint = store.find_checkpoint(&response, acknowledged);
        Ok(checkpoint.is_some_and(|checkpoint| checkpoint.mod_revision >= acknowledged.etcd))
    }

    /// Accepts etcd's current state, gives up the lost changes, and deletes this daemon's marker. A daemon
    /// that detects the same loss later won't stop the other daemons again.
    ///
    /// # Errors
    ///
    /// Fails if etcd or the checkpoint marker can't be written.
    pub fn accept_history(parts: EtcdParts) -> Result<(), StoreError> {
        let store = Self::new(parts);
        let then = vec![Operation::Put(store.keys.loss.clone(), Loss::Accepted.value())];
        store.transact(Transaction { then, ..Transaction::default() })?;
        store.marker.lock().write(None)
    }

    /// Verifies the history against the checkpoint marker. Returns the response that passed the verification,
    /// and the marker's content.
    pub(super) fn verify_against_marker(&self) -> Result<(TxnResponse, Option<Acknowledged>), StoreError> {
        let acknowledged = self.marker.lock().read()?;
        Ok((self.verify(acknowledged)?, acknowledged))
    }

    /// Checks that `response` includes everything that this running daemon has acknowledged. Returns `false`
    /// if it doesn't, but a fresh read does. The response was then merely stale, and must be discarded.
    ///
    /// The request must have included [`Self::history_reads`]. `checkpoint_revision` is the etcd revision of
    /// the last checkpoint that was written before the request.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if changes were lost. This also stops the store.
    pub(super) fn continues_history(
        &self,
        response: &TxnResponse,
        checkpoint_revision: EtcdRevision,
    ) -> Result<bool, StoreError> {
        let acknowledged = self.acknowledged();
        if response.cluster == acknowledged.cluster_id
            && response.mod_revision(&self.checkpoint_key) >= checkpoint_revision
            && !self.has_loss(response)
        {
            return Ok(true);
        }

        match self.verify(Some(acknowledged)) {
            Ok(_) => Ok(false),
            Err(StoreError::Stopped(message)) => Err(self.state.stop(&mut self.state.lock(), message)),
            Err(error) => Err(error),
        }
    }

    /// Returns the operations whose results [`Self::continues_history`] needs.
    pub(super) fn history_reads(&self) -> [Operation; 2] {
        [Operation::Get(self.checkpoint_key.clone()), Operation::Get(self.keys.loss.clone())]
    }

    /// Returns the operation that writes this process's checkpoint. The value is empty, because only the
    /// revision of the write matters.
    pub(super) fn put_checkpoint(&self) -> Operation {
        Operation::Put(self.checkpoint_key.clone(), Vec::new())
    }

    /// Records in the marker that the checkpoint was written at `etcd_revision`, when the store had
    /// `revision`.
    pub(super) fn record_checkpoint(
        &self,
        etcd_revision: EtcdRevision,
        revision: Revision,
    ) -> Result<(), StoreError> {
        let mut marker = self.marker.lock();

        // Keep the newer of the two checkpoints. Commits and heartbeats both write the checkpoint, and their
        // responses can be handled in either order.
        {
            let mut inner = self.state.lock();
            if etcd_revision > inner.checkpoint_revision {
                inner.checkpoint_revision = etcd_revision;
                inner.checkpointed_revision = revision;
            }
        }
        marker.write(Some(self.acknowledged()))
    }

    /// Returns operations that delete this daemon's oldest checkpoints, so that a new checkpoint fits within
    /// [`MAX_CHECKPOINTS`]. The checkpoint `keep` is never deleted. The number of deletions is limited too,
    /// so that they fit into one transaction.
    pub(super) fn delete_old_checkpoints(
        &self,
        response: &TxnResponse,
        keep: Option<&EtcdRecord>,
    ) -> Vec<Operation> {
        let mut newest_first = self.own_checkpoints(response);
        newest_first.sort_by_key(|record| std::cmp::Reverse(record.mod_revision));

        newest_first
            .into_iter()
            .skip(MAX_CHECKPOINTS - 1)
            .filter(|record| Some(*record) != keep)
            .take(MAX_CHECKPOINTS)
            .map(|record| Operation::Delete(record.key.clone()))
            .collect()
    }

    /// Returns the checkpoint that `acknowledged` names. The search covers the checkpoints of all daemons,
    /// because this daemon gets a new ID if its settings are lost.
    pub(super) fn find_checkpoint<'a>(
        &self,
        response: &'a TxnResponse,
        acknowledged: Acknowledged,
    ) -> Option<&'a EtcdRecord> {
        let name = acknowledged.checkpoint_id?.get().to_be_bytes();
        response.records.iter().find(|record| {
            record.key.starts_with(&self.keys.checkpoint_prefix) && record.key.ends_with(&name)
        })
    }

    /// Checks that etcd has the `acknowledged` state, and writes the loss record if it doesn't. Returns the
    /// response that passed the check.
    fn verify(&self, acknowledged: Option<Acknowledged>) -> Result<TxnResponse, StoreError> {
        let Some(acknowledged) = acknowledged else { return self.verify_without_marker() };

        for _ in 0..MAX_ATTEMPTS {
            let response = self.read_metadata()?;
            let Some(mismatch) = self.find_mismatch(&response, acknowledged)? else { return Ok(response) };

            // A stale read looks like a loss, but a write is never stale. So report the loss only if writing
            // the loss record confirms it, and otherwise read again.
            if mismatch == Mismatch::LostHere && !self.publish_loss(&response, acknowledged)? {
                continue;
            }
            return Err(mismatch.into());
        }
        Err(StoreError::Etcd("its responses are outdated: check its members".to_owned()))
    }

    /// Checks for a loss on behalf of a daemon that hasn't acknowledged anything yet.
    fn verify_without_marker(&self) -> Result<TxnResponse, StoreError> {
        let response = self.read_metadata()?;
        if !self.has_loss(&response) {
            return Ok(response);
        }

        // Create this store's local marker file, although nothing was acknowledged yet.
        // `strongroom store accept` finds the affected stores by those files.
        let placeholder = Acknowledged { cluster_id: response.cluster, ..Acknowledged::default() };
        self.marker.lock().write(Some(placeholder))?;
        Err(Mismatch::LostElsewhere.into())
    }

    /// Compares etcd's state in `response` with the `acknowledged` state.
    fn find_mismatch(
        &self,
        response: &TxnResponse,
        acknowledged: Acknowledged,
    ) -> Result<Option<Mismatch>, StoreError> {
        // A different cluster ID isn't `LostHere`, so that no loss record is written. Every daemon sees the
        // new ID by itself, and the other etcd cluster may belong to unrelated daemons.
        if response.cluster != acknowledged.cluster_id {
            return Ok(Some(Mismatch::OtherEtcd));
        }

        let checkpoint = self.find_checkpoint(response, acknowledged);
        if checkpoint.is_none() && acknowledged.checkpoint_id.is_some() {
            let own = self.own_checkpoints(response);
            let may_be_deleted = own.len() >= MAX_CHECKPOINTS
                && own.iter().all(|record| record.mod_revision > acknowledged.etcd);
            return Ok(Some(if may_be_deleted { Mismatch::Unverifiable } else { Mismatch::LostHere }));
        }

        // Compare the store's revision as well as the checkpoint's, to also detect records that were rolled
        // back by hand. A marker from version 0.5 has no checkpoint, so etcd's own revision is used instead.
        let revision = self.head_revision(response)?;
        let etcd_revision = checkpoint.map_or(response.revision, |record| record.mod_revision);
        if etcd_revision < acknowledged.etcd || revision < acknowledged.revision {
            return Ok(Some(Mismatch::LostHere));
        }

        if self.has_loss(response) {
            return Ok(Some(Mismatch::LostElsewhere));
        }
        Ok(None)
    }

    /// Writes the loss record, which stops the daemons that don't know of the lost changes. Returns `false`
    /// if the write shows that `response` was stale.
    fn publish_loss(&self, response: &TxnResponse, acknowledged: Acknowledged) -> Result<bool, StoreError> {
        let loss_revision = response.mod_revision(&self.keys.loss);
        let mut when = vec![(self.keys.loss.clone(), loss_revision)];
        if let Some(checkpoint_id) = acknowledged.checkpoint_id {
            when.push(match self.find_checkpoint(response, acknowledged) {
                Some(checkpoint) => (checkpoint.key.clone(), checkpoint.mod_revision),
                None => (self.keys.checkpoint(checkpoint_id), ABSENT),
            });
        }

        // If the loss record has changed since this daemon last saw it, this loss has already been published
        // or accepted, so the record must not be overwritten. The transaction must still write something,
        // because only a write is never evaluated against a stale state. So it deletes a key that doesn't
        // exist: the bare prefix of the checkpoints.
        let write = if loss_revision > acknowledged.loss_revision {
            Operation::Delete(self.keys.checkpoint_prefix.clone())
        } else {
            Operation::Put(self.keys.loss.clone(), Loss::Detected.value())
        };

        match self.client.transact(&Transaction { when, then: vec![write], ..Transaction::default() }) {
            Ok(response) => Ok(response.succeeded),
            Err(error @ EtcdError::NoResponse(_)) => Err(error.into()),
            Err(error) => {
                tracing::warn!(
                    "the other machines can't be told that etcd is missing changes ({error}): stop their \
                     daemons"
                );
                Ok(true)
            }
        }
    }

    /// Returns whether `response` contains a loss record that no operator has accepted yet.
    fn has_loss(&self, response: &TxnResponse) -> bool {
        response.record(&self.keys.loss).is_some_and(|record| record.value == Loss::Detected.value())
    }

    fn own_checkpoints<'a>(&self, response: &'a TxnResponse) -> Vec<&'a EtcdRecord> {
        response
            .records
            .iter()
            .filter(|record| record.key.starts_with(&self.keys.own_checkpoint_prefix))
            .collect()
    }

    /// Returns the last state that this process has acknowledged.
    fn acknowledged(&self) -> Acknowledged {
        let inner = self.state.lock();
        Acknowledged {
            cluster_id: inner.cluster_id,
            checkpoint_id: Some(self.checkpoint_id),
            etcd: inner.checkpoint_revision,
            revision: inner.checkpointed_revision,
            loss_revision: inner.loss_revision,
        }
    }
}

impl From<Mismatch> for StoreError {
    fn from(mismatch: Mismatch) -> Self {
        let cause = match mismatch {
            Mismatch::OtherEtcd => {
                "etcd has a different cluster ID, so it was replaced, or restored from a snapshot"
            }
            Mismatch::LostHere => {
                "etcd was restored from a snapshot, and is missing changes that this machine has acknowledged"
            }
            Mismatch::LostElsewhere => {
                "etcd was restored from a snapshot, and is missing changes that another machine has \
                 acknowledged"
            }
            Mismatch::Unverifiable => {
                return Self::Stopped(format!(
                    "this data directory is too old to verify that etcd has its changes: the daemon has started at \
                     least {MAX_CHECKPOINTS} times from a newer copy. To accept etcd's state, run `strongroom store \
                     accept` and `strongroom up` ({GUIDE})"
                ));
            }
        };

        Self::Stopped(format!(
            "{cause}. Restore a newer snapshot, or accept etcd's state: on each machine, run `strongroom down`, \
             `strongroom store accept` and `strongroom up` ({GUIDE})"
        ))
    }
}
