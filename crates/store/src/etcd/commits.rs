//! Commits to the store in etcd. Each commit is one transaction, which rewrites the *head* record with the
//! store's new revision. The transaction requires that the head is unchanged, so it fails if another commit
//! came first.
//!
//! If a transaction gets no response, it may have been executed, or may still be executed later. To resolve
//! that, each commit writes a random ID into this daemon's *fence* record, and requires that the fence is
//! unchanged. Reading the fence then shows whether the commit was executed, and overwriting the fence makes
//! the commit fail if it is still in flight.
//!
//! Each commit also rewrites this daemon's *checkpoint*, which reveals a restored snapshot (`history.rs`). It
//! also reads all daemons' *presences*, in which they report their progress (`heartbeat.rs`).

use std::time::Duration;

use strongroom_formats::v2::{Fence, Head};

use super::client::*;
use super::heartbeat::ROLLBACK_MESSAGE;
use super::keys::{decode, encode};
use super::state::{HeadQuery, Position};
use super::{EtcdStore, contention_error};
use crate::write_set::{WriteSet, validate_commit};
use crate::{BatchLimit, Revision, StoreError, Write};

/// The maximum size of a commit that fits into one transaction. By default, etcd accepts 128 operations and
/// 1.5 MiB, and a commit adds up to five operations of its own.
pub(super) const TRANSACTION_LIMIT: BatchLimit = BatchLimit { records: 110, bytes: 1024 * 1024 };
/// How long a commit keeps retrying while etcd doesn't respond, or the commit's conditions fail.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between two attempts to determine the outcome of a commit that got no response.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The outcome of one attempt to commit.
enum Outcome {
    Committed,
    /// Nothing was written, but another attempt can succeed.
    Retry,
    /// Another daemon has committed first, and the store has this revision.
    Conflict(Revision),
}

/// The state that a commit's transaction requires etcd to still have.
struct Preconditions {
    head: Position,
    fence_revision: EtcdRevision,
    checkpoint_revision: EtcdRevision,
}

impl EtcdStore {
    /// Commits `changes` on top of `base`, sets the store's revision to `revision`, and returns the resulting
    /// revision.
    pub(super) fn commit_changes(
        &self,
        base: Revision,
        changes: &[Vec<Write>],
        revision: Revision,
    ) -> Result<Revision, StoreError> {
        // Passing `base` twice skips the check of the base revision. That check follows below, once the
        // outcome of the previous commit is known.
        let write_set = validate_commit(base, base, changes)?;

        let _guard = self.operation_lock.lock();
        let deadline = self.client.now() + COMMIT_TIMEOUT;
        self.resolve_unknown_commit(deadline)?;

        let current = self.preconditions()?.head.revision;
        if current != base {
            return Err(StoreError::Conflict { base, revision: current });
        }
        if changes.is_empty() {
            return Ok(base);
        }

        let writes = self.encrypt_keys(write_set);
        let size: usize = writes.iter().map(Write::size).sum();
        let is_large = writes.len() > TRANSACTION_LIMIT.records || size > TRANSACTION_LIMIT.bytes;
        let operations =
            if is_large { vec![self.stage_large_commit(writes)?] } else { to_operations(writes) };
        self.commit_with_retries(&operations, Head { base, revision }, deadline)?;

        if is_large {
            // Ignore a failure to move the staged writes to their final keys. The commit is already durable,
            // and the next commit retries that step.
            let _ = self.complete_large_commit();
        }
        Ok(revision)
    }

    /// Converts a write set into writes with the keys under which etcd stores the records.
    fn encrypt_keys(&self, write_set: WriteSet<'_>) -> Vec<Write> {
        write_set
            .into_iter()
            .map(|(key, value)| Write {
                key: self.keys.record(&self.cipher.encrypt(key)),
                value: value.map(<[u8]>::to_vec),
            })
            .collect()
    }

    /// Returns the preconditions for the next commit, or the error that has stopped this daemon.
    fn preconditions(&self) -> Result<Preconditions, StoreError> {
        let inner = self.state.lock();
        if let Some(error) = &inner.stopped {
            return Err(error.clone());
        }

        Ok(Preconditions {
            head: inner.head,
            fence_revision: inner.fence_revision,
            checkpoint_revision: inner.checkpoint_revision,
        })
    }

    fn commit_with_retries(
        &self,
        operations: &[Operation],
        head: Head,
        deadline: Duration,
    ) -> Result<(), StoreError> {
        loop {
            match self.try_commit(operations, head, deadline)? {
                Outcome::Committed => return Ok(()),
                Outcome::Conflict(revision) => {
                    return Err(StoreError::Conflict { base: head.base, revision });
                }
                Outcome::Retry if self.client.now() < deadline => {}
                Outcome::Retry => return Err(contention_error()),
            }
        }
    }

    /// Sends one transaction that runs `operations` and advances the store to `head`.
    fn try_commit(
        &self,
        operations: &[Operation],
        head: Head,
        deadline: Duration,
    ) -> Result<Outcome, StoreError> {
        let commit_id: [u8; 16] = rand::random();
        let expected = self.preconditions()?;
        let transaction = self.commit_transaction(operations, head, commit_id, &expected);

        let sent_at = self.client.now();
        let etcd_revision = match self.client.transact(&transaction) {
            Ok(response) if response.succeeded => {
                self.process_commit_response(&response, HeadQuery { sent_at, revision: head.revision });
                response.revision
            }
            Ok(response) => return self.diagnose_failure(&response, &expected),
            Err(EtcdError::NoResponse(_)) => {
                self.state.lock().unresolved_commit = Some(commit_id);
                match self.resolve_unknown_commit(deadline)? {
                    Some(etcd_revision) => etcd_revision,
                    None => return Ok(Outcome::Retry),
                }
            }
            // The transaction that crosses etcd's quota can be executed although it returns this error.
            Err(EtcdError::Full) => self.executed_at(commit_id)?.ok_or(StoreError::EtcdFull)?,
            Err(error) => return Err(error.into()),
        };

        self.state.lock().record_own_commit(Position { revision: head.revision, etcd_revision });
        self.record_checkpoint(etcd_revision, head.revision)?;
        Ok(Outcome::Committed)
    }

    fn commit_transaction(
        &self,
        operations: &[Operation],
        head: Head,
        commit_id: [u8; 16],
        expected: &Preconditions,
    ) -> Transaction {
        let keys = &self.keys;
        let bookkeeping = [
            self.put_fence(commit_id),
            self.put_checkpoint(),
            Operation::GetAll(keys.presence_prefix.clone()),
            // The head must be the last write, because watchers treat it as the end of the commit.
            Operation::Put(keys.head.clone(), encode(&head)),
        ];
        let condition_reads =
            [&keys.head, &keys.fence, &keys.large_commit].map(|key| Operation::Get(key.clone()));

        Transaction {
            when: vec![
                (keys.head.clone(), expected.head.etcd_revision),
                (keys.fence.clone(), expected.fence_revision),
                (keys.large_commit.clone(), ABSENT),
            ],
            not_before: vec![(self.checkpoint_key.clone(), expected.checkpoint_revision)],
            then: operations.iter().cloned().chain(bookkeeping).collect(),
            otherwise: condition_reads.into_iter().chain(self.history_reads()).collect(),
        }
    }

    /// Returns the operation that writes `commit_id` into this daemon's fence.
    pub(super) fn put_fence(&self, commit_id: [u8; 16]) -> Operation {
        Operation::Put(self.keys.fence.clone(), encode(&Fence { start: self.start_id, commit: commit_id }))
    }

    /// Updates what is known about the other daemons from the response to a successful commit.
    fn process_commit_response(&self, response: &TxnResponse, query: HeadQuery) {
        let now = self.client.now();
        let mut inner = self.state.lock();
        self.state.update_peers(&mut inner, &response.records, now);

        // A successful commit proves that this daemon knows the latest revision, so it can extend the time
        // for which this daemon may serve requests. That is safe only if the other daemons wait for this one
        // when they commit.
        if self.is_awaited(response) {
            inner.last_query = Some(query);
        }
    }

    /// Determines which condition of a commit's transaction failed, and whether a retry can succeed.
    fn diagnose_failure(
        &self,
        response: &TxnResponse,
        expected: &Preconditions,
    ) -> Result<Outcome, StoreError> {
        if !self.continues_history(response, expected.checkpoint_revision)? {
            return Ok(Outcome::Retry);
        }
        self.verify_fence(response.record(&self.keys.fence))?;

        if response.mod_revision(&self.keys.head) != expected.head.etcd_revision {
            return Ok(Outcome::Conflict(self.head_revision(response)?));
        }

        // A pending large commit blocks all others, so complete it before the retry.
        if response.record(&self.keys.large_commit).is_some() {
            self.complete_large_commit()?;
        }
        Ok(Outcome::Retry)
    }

    /// Checks that this process wrote the fence, and records the fence's revision. Stops the store if the
    /// fence is missing, or if another process has taken over this daemon's ID.
    pub(super) fn verify_fence(&self, fence: Option<&EtcdRecord>) -> Result<(), StoreError> {
        let mut inner = self.state.lock();
        let Some(fence) = fence else {
            return Err(self.state.stop(&mut inner, ROLLBACK_MESSAGE.to_owned()));
        };

        if decode::<Fence>(&fence.value)?.start != self.start_id {
            let message = format!(
                "another daemon with the id {} has started, probably from a copy of this data directory: stop one of them; to add \
                 a machine, use `strongroom join` with a new data directory",
                self.daemon
            );
            return Err(self.state.stop(&mut inner, message));
        }

        inner.fence_revision = inner.fence_revision.max(fence.mod_revision);
        Ok(())
    }

    /// Returns the etcd revision of a commit to which etcd has responded, or `None` if it wasn't executed.
    /// This only reads the fence, so it works while etcd is full.
    fn executed_at(&self, commit_id: [u8; 16]) -> Result<Option<EtcdRevision>, StoreError> {
        let then = vec![Operation::Get(self.keys.fence.clone())];
        let response = self
            .client
            .transact(&Transaction { then, ..Transaction::default() })
            .map_err(|error| unknown_outcome_error(&error.to_string()))?;

        let Some(fence) = response.record(&self.keys.fence) else { return Ok(None) };
        commit_revision(fence, commit_id)
    }

    /// Determines whether a commit that got no response was executed. If it wasn't, this overwrites the fence
    /// so that the commit can't be executed later.
    ///
    /// Returns the etcd revision of the commit, or `None` if it wasn't executed or no commit is unresolved.
    fn resolve_unknown_commit(&self, deadline: Duration) -> Result<Option<EtcdRevision>, StoreError> {
        loop {
            let (commit_id, fence_revision, checkpoint_revision) = {
                let inner = self.state.lock();
                let Some(commit_id) = inner.unresolved_commit else { return Ok(None) };
                (commit_id, inner.fence_revision, inner.checkpoint_revision)
            };

            let transaction = self.fencing_transaction(fence_revision, checkpoint_revision);
            let response = match self.client.transact(&transaction) {
                Ok(response) => response,
                Err(EtcdError::NoResponse(_)) if self.client.now() < deadline => {
                    self.sleep(RETRY_DELAY);
                    continue;
                }
                Err(EtcdError::NoResponse(reason)) => return Err(unknown_outcome_error(&reason)),
                Err(error) => return Err(error.into()),
            };

            // Each commit overwrites this daemon's fence key, and requires that nothing else has. This
            // transaction has overwritten the key first, so the commit wasn't executed, and never will be.
            if response.succeeded {
                let mut inner = self.state.lock();
                inner.fence_revision = response.revision;
                inner.unresolved_commit = None;
                return Ok(None);
            }

            if !self.continues_history(&response, checkpoint_revision)? {
                continue;
            }
            let fence = response.record(&self.keys.fence);
            self.verify_fence(fence)?;
            // `verify_fence` has already failed if the fence is missing.
            let Some(fence) = fence else { continue };

            // The fence was written either by the commit, or by an earlier iteration whose response was lost.
            let etcd_revision = commit_revision(fence, commit_id)?;
            self.state.lock().unresolved_commit = None;
            return Ok(etcd_revision);
        }
    }

    /// Returns a transaction that overwrites the fence if it is unchanged, and reads it otherwise.
    fn fencing_transaction(
        &self,
        fence_revision: EtcdRevision,
        checkpoint_revision: EtcdRevision,
    ) -> Transaction {
        let mut reads = vec![Operation::Get(self.keys.fence.clone())];
        reads.extend(self.history_reads());

        Transaction {
            when: vec![(self.keys.fence.clone(), fence_revision)],
            not_before: vec![(self.checkpoint_key.clone(), checkpoint_revision)],
            then: vec![self.put_fence(rand::random())],
            otherwise: reads,
        }
    }
}

/// Converts writes, whose keys must already be etcd's keys, into the operations of a transaction.
pub(super) fn to_operations(writes: Vec<Write>) -> Vec<Operation> {
    writes
        .into_iter()
        .map(|Write { key, value }| match value {
            Some(value) => Operation::Put(key, value),
            None => Operation::Delete(key),
        })
        .collect()
}

/// Returns the etcd revision of a commit if that commit wrote `fence`, and `None` otherwise.
fn commit_revision(fence: &EtcdRecord, commit_id: [u8; 16]) -> Result<Option<EtcdRevision>, StoreError> {
    if decode::<Fence>(&fence.value)?.commit != commit_id {
        return Ok(None);
    }
    Ok(Some(fence.mod_revision))
}

fn unknown_outcome_error(reason: &str) -> StoreError {
    StoreError::Etcd(format!(
        "it doesn't respond ({reason}), so it's unknown whether the change was made: check the result when \
         etcd works again"
    ))
}
