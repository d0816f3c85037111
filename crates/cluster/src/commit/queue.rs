//! The group commit queue, in which changes wait to be committed.
//!
//! The first caller becomes the *leader*: it takes the waiting changes, commits them together, and passes
//! each caller its result. Changes that arrive meanwhile wait, and the first of their callers becomes the
//! next leader. So one flush serves many callers, and the queue needs no thread of its own.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use strongroom_model::{Error, ReturnCode};
use strongroom_node::state::{CommitError, Revision};
use strongroom_store::BatchLimit;

use super::draft::Draft;

/// The revision of a committed change, or the reason why the change wasn't committed.
pub(crate) type CommitResult = Result<Revision, CommitError>;

/// A queue of changes that are waiting to be committed.
#[derive(Default)]
pub(crate) struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: VecDeque<(Draft, Arc<Waiter>)>,
    has_leader: bool,
    /// Set after a leader has panicked. The replicas may then differ from the store, so the queue rejects all
    /// further changes.
    is_poisoned: bool,
}

/// The mailbox through which a waiting caller receives its result, or the leadership.
#[derive(Default)]
struct Waiter {
    stage: Mutex<Stage>,
    stage_changed: Condvar,
}

#[derive(Default)]
enum Stage {
    #[default]
    Waiting,
    Leading,
    Done(CommitResult),
}

impl Queue {
    /// Adds a change, and waits until this caller or another one has committed it.
    ///
    /// If this caller becomes the leader, `commit_batch` receives a batch of changes in order, and must
    /// return a result for each. Only one caller at a time runs its `commit_batch`. A batch exceeds `limit`
    /// only if it consists of a single change.
    pub(crate) fn submit(
        &self,
        draft: Draft,
        limit: BatchLimit,
        commit_batch: impl FnOnce(Vec<Draft>) -> Vec<CommitResult>,
    ) -> CommitResult {
        let waiter = Arc::new(Waiter::default());
        let is_leader = {
            let mut state = self.0.lock();
            if state.is_poisoned {
                return Err(poisoned_error());
            }
            state.waiting.push_back((draft, Arc::clone(&waiter)));

            let had_leader = std::mem::replace(&mut state.has_leader, true);
            !had_leader
        };

        if is_leader || waiter.wait_for_leadership() {
            // The leader's own change is at the front of the queue, so the batch always includes it.
            let (drafts, waiters) = self.take_batch(limit);
            let guard = LeaderGuard { queue: self, waiters };
            let results = commit_batch(drafts);
            for (waiter, result) in guard.waiters.iter().zip(results) {
                waiter.set(Stage::Done(result));
            }
        }

        waiter.result()
    }

    /// Removes as many changes from the front of the queue as fit within `limit`, but at least one.
    fn take_batch(&self, limit: BatchLimit) -> (Vec<Draft>, Vec<Arc<Waiter>>) {
        let mut state = self.0.lock();
        let mut draft_count = 0;
        let mut record_count = 0;
        let mut size = 0;

        for (draft, _) in &state.waiting {
            record_count += draft.len();
            size += draft.size();
            if draft_count > 0 && (record_count > limit.records || size > limit.bytes) {
                break;
            }
            draft_count += 1;
        }
        state.waiting.drain(..draft_count).unzip()
    }
}

/// Held by the leader while it commits a batch. Dropping the guard passes the leadership to the next waiting
/// caller. If the leader has panicked, all callers receive an error instead.
struct LeaderGuard<'a> {
    queue: &'a Queue,
    /// The callers whose changes are in the batch.
    waiters: Vec<Arc<Waiter>>,
}

impl Drop for LeaderGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.0.lock();
        if std::thread::panicking() {
            state.is_poisoned = true;
            let queued: Vec<_> = state.waiting.drain(..).collect();
            for waiter in self.waiters.iter().chain(queued.iter().map(|(_, waiter)| waiter)) {
                waiter.set(Stage::Done(Err(poisoned_error())));
            }
        }

        match state.waiting.front() {
            Some((_, next)) => next.set(Stage::Leading),
            None => state.has_leader = false,
        }
    }
}

impl Waiter {
    fn set(&self, stage: Stage) {
        *self.stage.lock() = stage;
        self.stage_changed.notify_one();
    }

    /// Blocks until the caller becomes the leader (`true`), or another leader has delivered its result
    /// (`false`).
    fn wait_for_leadership(&self) -> bool {
        let mut stage = self.stage.lock();
        while matches!(*stage, Stage::Waiting) {
            self.stage_changed.wait(&mut stage);
        }
        matches!(*stage, Stage::Leading)
    }

    fn result(&self) -> CommitResult {
        match &*self.stage.lock() {
            Stage::Done(result) => result.clone(),
            // A result is missing only if `commit_batch` has returned too few, which is a bug.
            Stage::Waiting | Stage::Leading => Err(poisoned_error()),
        }
    }
}

fn poisoned_error() -> CommitError {
    let message =
        "the cluster stopped accepting changes because of a bug (see the daemon's log): restart the daemon";
    CommitError::Failed(Error::new(ReturnCode::DEVICE_ERROR, message))
}
