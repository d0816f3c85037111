//! Checks that etcd's history contains everything that this daemon has acknowledged.
//!
//! A revision number doesn't identify a state: after a snapshot is restored, other commits get the same
//! numbers. So each start of a daemon has a *checkpoint*, a key with a random name that no other process
//! writes. The daemon writes its checkpoint in the transaction of each of its commits, and in the transaction
//! that confirms another daemon's commit. Each such write requires the previous one.
//!
//! A snapshot has the whole keyspace of one moment. So if etcd has the last write of the checkpoint, etcd
//! also has every earlier commit, however many commits have followed.

use strongroom_formats::v2::Head;

use super::client::*;
use super::keys::{Loss, decode};
use super::{Acknowledged, EtcdParts, EtcdStore};
use crate::{Revision, StoreError};

/// The number of checkpoints that etcd has of each daemon. Only a copy of a home directory needs old ones.
pub const KEPT_CHECKPOINTS: usize = 32;
/// How often a check is repeated because etcd's response was outdated.
const ATTEMPTS: usize = 10;

const GUIDE: &str = "docs/guides/several-machines.md, \"If etcd was restored from a snapshot\"";

/// Why this daemon can't rely on etcd's history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mismatch {
    OtherEtcd,
    LostHere,
    LostElsewhere,
    Unverifiable,
}

impl EtcdStore {
    /// Checks the history of a store without opening the store, and publishes a loss.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] until somebody accepts etcd's state; those of etcd and the memo.
    pub fn check_history(parts: EtcdParts) -> Result<(), StoreError> {
        Self::new(parts).verify_memo().map(drop)
    }

    /// Returns whether etcd has the last checkpoint of this daemon, even if the store was deleted since.
    ///
    /// # Errors
    ///
    /// Those of etcd and the memo.
    pub fn has_checkpoint(parts: EtcdParts) -> Result<bool, StoreError> {
        let store = Self::new(parts);
        let Some(acknowledged) = store.memo.lock().read()? else { return Ok(true) };

        let answer = store.ask()?;
        if acknowledged.start.is_none() {
            return Ok(answer.cluster == acknowledged.cluster);
        }
        Ok(store
            .find_checkpoint(&answer, acknowledged)
            .is_some_and(|found| found.changed >= acknowledged.etcd))
    }

    /// Gives up the changes that etcd lacks. Daemons that find the same loss later don't stop the others.
    ///
    /// # Errors
    ///
    /// Those of etcd and the memo.
    pub fn accept_history(parts: EtcdParts) -> Result<(), StoreError> {
        let store = Self::new(parts);
        let then = vec![Operation::Put(store.keys.loss.clone(), Loss::Accepted.value())];
        store.transact(Transaction { then, ..Transaction::default() })?;
        store.memo.lock().write(None)
    }

    /// Verifies the history against the memo. Returns the response that proves it, and the memo's content.
    pub(super) fn verify_memo(&self) -> Result<(TxnResponse, Option<Acknowledged>), StoreError> {
        let acknowledged = self.memo.lock().read()?;
        Ok((self.verify(acknowledged)?, acknowledged))
    }

    /// Returns whether a running daemon can use a response, which must include [`Self::history_reads`].
    /// `checkpoint` is the last write of the checkpoint from before the request.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] after a loss. The store has stopped then.
    pub(super) fn continues_history(
        &self,
        answer: &TxnResponse,
        checkpoint: EtcdRevision,
    ) -> Result<bool, StoreError> {
        let acknowledged = self.acknowledged();
        if answer.cluster == acknowledged.cluster
            && answer.changed(&self.checkpoint) >= checkpoint
            && !self.has_loss(answer)
        {
            return Ok(true);
        }

        match self.verify(Some(acknowledged)) {
            Err(StoreError::Stopped(why)) => Err(self.state.stop(&mut self.state.lock(), why)),
            verified => verified.map(|_| false),
        }
    }

    /// Returns the operations whose results [`Self::continues_history`] needs.
    pub(super) fn history_reads(&self) -> [Operation; 2] {
        [Operation::Get(self.checkpoint.clone()), Operation::Get(self.keys.loss.clone())]
    }

    /// Returns the write of this start's checkpoint. Only the key's revision matters.
    pub(super) fn put_checkpoint(&self) -> Operation {
        Operation::Put(self.checkpoint.clone(), Vec::new())
    }

    /// Records in the memo that etcd wrote the checkpoint at `changed`, when the store had `revision`.
    pub(super) fn note_checkpoint(
        &self,
        changed: EtcdRevision,
        revision: Revision,
    ) -> Result<(), StoreError> {
        // The responses to a commit and to a presence can be handled in either order.
        let mut memo = self.memo.lock();
        {
            let mut inner = self.state.lock();
            if changed > inner.checkpoint {
                inner.checkpoint = changed;
                inner.checkpointed = revision;
            }
        }
        memo.write(Some(self.acknowledged()))
    }

    /// Returns the deletions of this daemon's oldest checkpoints, which make room for a new one.
    pub(super) fn delete_old_checkpoints(
        &self,
        answer: &TxnResponse,
        needed: Option<&EtcdRecord>,
    ) -> Vec<Operation> {
        let mut own = self.own_checkpoints(answer);
        own.sort_by_key(|record| std::cmp::Reverse(record.changed));

        let old = own.into_iter().skip(KEPT_CHECKPOINTS - 1).filter(|record| Some(*record) != needed);
        old.take(KEPT_CHECKPOINTS).map(|record| Operation::Delete(record.key.clone())).collect()
    }

    /// Returns the checkpoint that a memo names. The daemon has another ID if its settings were lost.
    pub(super) fn find_checkpoint<'a>(
        &self,
        answer: &'a TxnResponse,
        acknowledged: Acknowledged,
    ) -> Option<&'a EtcdRecord> {
        let start = acknowledged.start?.get().to_be_bytes();
        (answer.records.iter())
            .find(|record| record.key.starts_with(&self.keys.checkpoints) && record.key.ends_with(&start))
    }

    /// Detects and publishes a loss, at the start and later. Returns the response that shows no loss.
    fn verify(&self, acknowledged: Option<Acknowledged>) -> Result<TxnResponse, StoreError> {
        for _ in 0..ATTEMPTS {
            let answer = self.ask()?;
            let Some(acknowledged) = acknowledged else {
                if !self.has_loss(&answer) {
                    return Ok(answer);
                }
                // `store accept` finds the stores by their memos.
                self.memo
                    .lock()
                    .write(Some(Acknowledged { cluster: answer.cluster, ..Default::default() }))?;
                return Err(Mismatch::LostElsewhere.into());
            };

            match self.compare(&answer, acknowledged)? {
                None => return Ok(answer),
                Some(Mismatch::LostHere) if !self.publish_loss(&answer, acknowledged)? => {}
                Some(mismatch) => return Err(mismatch.into()),
            }
        }
        Err(StoreError::Etcd("its responses are outdated: check its members".to_owned()))
    }

    fn compare(
        &self,
        answer: &TxnResponse,
        acknowledged: Acknowledged,
    ) -> Result<Option<Mismatch>, StoreError> {
        // Every daemon notices another etcd by itself, and that etcd may belong to somebody else.
        if answer.cluster != acknowledged.cluster {
            return Ok(Some(Mismatch::OtherEtcd));
        }

        let checkpoint = self.find_checkpoint(answer, acknowledged);
        if checkpoint.is_none() && acknowledged.start.is_some() {
            let own = self.own_checkpoints(answer);
            let may_be_deleted =
                own.len() >= KEPT_CHECKPOINTS && own.iter().all(|record| record.changed > acknowledged.etcd);
            return Ok(Some(if may_be_deleted { Mismatch::Unverifiable } else { Mismatch::LostHere }));
        }

        // The numbers reveal records that were set back by hand. A memo of version 0.5 has only numbers.
        let head = answer.record(&self.keys.head).map(|record| decode::<Head>(&record.value)).transpose()?;
        if checkpoint.map_or(answer.revision, |record| record.changed) < acknowledged.etcd
            || head.map_or(0, |head| head.revision) < acknowledged.revision
        {
            return Ok(Some(Mismatch::LostHere));
        }
        Ok(if self.has_loss(answer) { Some(Mismatch::LostElsewhere) } else { None })
    }

    /// Stops the daemons that don't know of the lost changes. Returns false if `answer` was outdated.
    fn publish_loss(&self, answer: &TxnResponse, acknowledged: Acknowledged) -> Result<bool, StoreError> {
        let loss = answer.changed(&self.keys.loss);
        let mut when = vec![(self.keys.loss.clone(), loss)];
        if let Some(start) = acknowledged.start {
            when.push(match self.find_checkpoint(answer, acknowledged) {
                Some(found) => (found.key.clone(), found.changed),
                None => (self.keys.checkpoint(start), 0),
            });
        }

        // A later record than the known one shows that somebody has published or accepted this loss.
        // Deleting an unused key then still confirms the loss: unlike a read, a write can't be outdated.
        let write = if loss > acknowledged.loss {
            Operation::Delete(self.keys.checkpoints.clone())
        } else {
            Operation::Put(self.keys.loss.clone(), Loss::Noticed.value())
        };
        match self.client.transact(&Transaction { when, then: vec![write], ..Transaction::default() }) {
            Ok(answer) => Ok(answer.succeeded),
            Err(error @ EtcdError::NoAnswer(_)) => Err(Self::unreachable(&error)),
            Err(error) => {
                tracing::warn!(
                    "the other machines can't be told that etcd lacks changes ({error}): stop their daemons"
                );
                Ok(true)
            }
        }
    }

    fn has_loss(&self, answer: &TxnResponse) -> bool {
        answer.record(&self.keys.loss).is_some_and(|record| Loss::is_noticed(&record.value))
    }

    fn own_checkpoints<'a>(&self, answer: &'a TxnResponse) -> Vec<&'a EtcdRecord> {
        answer.records.iter().filter(|record| record.key.starts_with(&self.keys.own_checkpoints)).collect()
    }

    /// Returns what this process has acknowledged.
    fn acknowledged(&self) -> Acknowledged {
        let inner = self.state.lock();
        Acknowledged {
            cluster: inner.cluster,
            start: Some(self.start_id),
            etcd: inner.checkpoint,
            revision: inner.checkpointed,
            loss: inner.loss,
        }
    }
}

impl From<Mismatch> for StoreError {
    fn from(mismatch: Mismatch) -> Self {
        let cause = match mismatch {
            Mismatch::OtherEtcd => {
                "etcd has another cluster ID, so it was replaced, or restored from a snapshot"
            }
            Mismatch::LostHere => {
                "etcd was restored from a snapshot, and lacks changes that this machine has acknowledged"
            }
            Mismatch::LostElsewhere => {
                "etcd was restored from a snapshot, and lacks changes that another machine has acknowledged"
            }
            Mismatch::Unverifiable => {
                return Self::Stopped(format!(
                    "this home directory is too old to verify that etcd has its changes: the daemon has started at \
                     least {KEPT_CHECKPOINTS} times from a newer copy. To accept etcd's state, run `strongroom store \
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
