//! Commits. Each is one transaction, which succeeds only if no other commit came between.
//!
//! Without an answer, nobody knows whether a transaction was carried out, or still will be. So each one also writes a random
//! number into this daemon's *fence*, and succeeds only if the fence is unchanged. Reading the fence tells whether the commit was
//! made. Writing it makes the commit fail, wherever it is.

use std::time::Duration;

use strongroom_formats::v2::{Fence, Head};

use super::EtcdStore;
use super::client::*;
use super::heartbeat::WENT_BACK;
use super::keys::{decode, encode};
use super::state::{EncryptedWrite, Inner, Position};
use crate::write_set::plan;
use crate::{BatchLimit, Revision, StoreError, Write};

/// The size of commits that fit into one transaction. By default, etcd accepts 128 operations and 1.5 MiB; a commit has up to
/// five operations of its own.
pub(super) const BATCH: BatchLimit = BatchLimit { records: 110, bytes: 1024 * 1024 };
/// How long a commit waits for an answer of etcd.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// The writes of a commit, with the keys that etcd has.
pub(super) type EtcdWrites = Vec<EncryptedWrite>;

/// The result of an attempt to commit.
enum Attempt {
    Done,
    /// Nothing was written. Another attempt can succeed.
    Again,
    Conflict(Revision),
}

impl EtcdStore {
    pub(super) fn commit_changes(
        &self,
        base: Revision,
        changes: &[Vec<Write>],
        revision: Revision,
    ) -> Result<Revision, StoreError> {
        let plan = plan(base, base, changes)?;
        let _turn = self.turn.lock();
        let deadline = self.client.now() + COMMIT_TIMEOUT;
        self.clear_up(deadline)?;
        let present = self.present(|inner| inner.head.revision)?;
        if present != base {
            return Err(StoreError::Conflict { base, revision: present });
        }
        if changes.is_empty() {
            return Ok(base);
        }
        let head = Head { base, revision };
        let writes: EtcdWrites = plan
            .into_iter()
            .map(|(key, value)| (self.keys.record(&self.cipher.encrypt(key)), value.map(<[u8]>::to_vec)))
            .collect();
        let size: usize =
            writes.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum();
        let is_large = writes.len() > BATCH.records || size > BATCH.bytes;
        let operations = if is_large { vec![self.write_parts(writes)?] } else { operations(writes) };
        loop {
            match self.attempt(&operations, head, deadline)? {
                Attempt::Done => break,
                Attempt::Conflict(revision) => return Err(StoreError::Conflict { base, revision }),
                Attempt::Again if self.client.now() < deadline => {}
                Attempt::Again => {
                    return Err(StoreError::Etcd(
                        "other daemons keep it busy; nothing was changed".to_owned(),
                    ));
                }
            }
        }
        if is_large {
            // The next commit repeats what fails here.
            let _ = self.complete_large();
        }
        Ok(head.revision)
    }

    /// Returns something of the state, unless this daemon has stopped.
    fn present<T>(&self, read: impl FnOnce(&Inner) -> T) -> Result<T, StoreError> {
        let inner = self.state.lock();
        match &inner.stopped {
            Some(error) => Err(error.clone()),
            None => Ok(read(&inner)),
        }
    }

    fn attempt(
        &self,
        operations: &[Operation],
        head: Head,
        deadline: Duration,
    ) -> Result<Attempt, StoreError> {
        let commit: [u8; 16] = rand::random();
        let (position, fence, checkpoint) =
            self.present(|inner| (inner.head, inner.fence, inner.checkpoint))?;
        let keys = &self.keys;
        let own = Operation::Put(keys.fence.clone(), encode(&Fence { start: self.start, commit }));
        let daemons = Operation::GetAll(keys.daemons.clone());
        let transaction = Transaction {
            when: vec![
                (keys.head.clone(), position.changed),
                (keys.fence.clone(), fence),
                (keys.large.clone(), 0),
            ],
            not_before: vec![(self.checkpoint.clone(), checkpoint)],
            then: operations
                .iter()
                .cloned()
                // The last write, so that the watch reports it last.
                .chain([
                    own,
                    self.put_checkpoint(),
                    daemons,
                    Operation::Put(keys.head.clone(), encode(&head)),
                ])
                .collect(),
            otherwise: [&keys.head, &keys.fence, &keys.large]
                .into_iter()
                .map(|key| Operation::Get(key.clone()))
                .chain(self.history_reads())
                .collect(),
        };

        let sent = self.client.now();
        match self.client.transact(&transaction) {
            Ok(answer) if answer.succeeded => {
                {
                    let now = self.client.now();
                    let mut inner = self.state.lock();
                    self.state.note_daemons(&mut inner, &answer.records, now);
                    // The others wait for this daemon, so nothing can be newer than this commit.
                    if self.is_awaited(&answer) {
                        inner.asked = Some((sent, head.revision));
                    }
                }
                self.note_commit(Position { revision: head.revision, changed: answer.revision })?;
                Ok(Attempt::Done)
            }
            Ok(answer) if !self.continues_history(&answer, checkpoint)? => Ok(Attempt::Again),
            Ok(answer) => self.why_not(&answer, position),
            Err(EtcdError::NoAnswer(_)) => {
                self.state.lock().unclear = Some(commit);
                match self.clear_up(deadline)? {
                    Some(changed) => {
                        self.note_commit(Position { revision: head.revision, changed })?;
                        Ok(Attempt::Done)
                    }
                    None => Ok(Attempt::Again),
                }
            }
            Err(error) => Err(Self::unreachable(&error)),
        }
    }

    /// Records a commit of this daemon.
    fn note_commit(&self, position: Position) -> Result<(), StoreError> {
        {
            let mut inner = self.state.lock();
            self.state.committed(&mut inner, position);
            inner.fence = position.changed;
        }
        self.note_checkpoint(position.changed, position.revision)
    }

    /// Finds out why a transaction's conditions didn't hold.
    fn why_not(&self, answer: &TxnResponse, position: Position) -> Result<Attempt, StoreError> {
        let fence = answer.record(&self.keys.fence);
        self.check_fence(fence)?;
        let head = answer.record(&self.keys.head);
        if head.map_or(0, |record| record.changed) != position.changed {
            let head = head.map(|record| decode::<Head>(&record.value)).transpose()?;
            return Ok(Attempt::Conflict(head.map_or(0, |head| head.revision)));
        }
        if answer.record(&self.keys.large).is_some() {
            self.complete_large()?;
        }
        Ok(Attempt::Again)
    }

    /// Checks that no other process uses this daemon's id. Records the fence's revision.
    pub(super) fn check_fence(&self, fence: Option<&EtcdRecord>) -> Result<(), StoreError> {
        let mut inner = self.state.lock();
        let Some(fence) = fence else {
            return Err(self.state.stop(&mut inner, WENT_BACK.to_owned()));
        };
        if decode::<Fence>(&fence.value)?.start != self.start {
            let why = format!(
                "another daemon with the id {} has started, probably from a copy of this home directory: stop one of them; to add \
                 a machine, use `strongroom join` with a new home directory",
                self.daemon
            );
            return Err(self.state.stop(&mut inner, why));
        }
        inner.fence = inner.fence.max(fence.changed);
        Ok(())
    }

    /// Finds out whether a commit without an answer was made, and prevents it otherwise. Returns the revision of etcd that made
    /// it.
    pub(super) fn clear_up(&self, deadline: Duration) -> Result<Option<EtcdRevision>, StoreError> {
        loop {
            let attempt: [u8; 16] = rand::random();
            let (commit, fence, checkpoint) = {
                let inner = self.state.lock();
                let Some(commit) = inner.unclear else { return Ok(None) };
                (commit, inner.fence, inner.checkpoint)
            };
            let own = Fence { start: self.start, commit: attempt };
            let transaction = Transaction {
                when: vec![(self.keys.fence.clone(), fence)],
                not_before: vec![(self.checkpoint.clone(), checkpoint)],
                then: vec![Operation::Put(self.keys.fence.clone(), encode(&own))],
                otherwise: [&[Operation::Get(self.keys.fence.clone())][..], &self.history_reads()].concat(),
            };
            match self.client.transact(&transaction) {
                Ok(answer) if answer.succeeded => {
                    let mut inner = self.state.lock();
                    inner.fence = answer.revision;
                    inner.unclear = None;
                    return Ok(None);
                }
                Ok(answer) => {
                    if !self.continues_history(&answer, checkpoint)? {
                        continue;
                    }
                    let fence = answer.record(&self.keys.fence);
                    self.check_fence(fence)?;
                    let Some(fence) = fence else { continue };
                    let was_made = decode::<Fence>(&fence.value)?.commit == commit;
                    self.state.lock().unclear = None;
                    return Ok(was_made.then_some(fence.changed));
                }
                Err(EtcdError::NoAnswer(_)) if self.client.now() < deadline => {
                    self.client.rest(&self.state.signal, self.state.signal.count(), PAUSE);
                }
                Err(EtcdError::NoAnswer(what)) => {
                    return Err(StoreError::Etcd(format!(
                        "it doesn't answer ({what}), so it's unknown whether the change was made: check it when etcd works again"
                    )));
                }
                Err(error) => return Err(Self::unreachable(&error)),
            }
        }
    }
}

pub(super) fn operations(writes: EtcdWrites) -> Vec<Operation> {
    let operation = |(key, value)| match value {
        Some(value) => Operation::Put(key, value),
        None => Operation::Delete(key),
    };
    writes.into_iter().map(operation).collect()
}
