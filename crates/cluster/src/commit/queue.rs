//! The queue of changes that wait for their commit.
//!
//! The first caller becomes the leader: it takes all waiting changes, commits them together, and passes each caller its
//! result. Changes that arrive meanwhile wait, and the first of their callers becomes the next leader. So one flush
//! serves many callers, and the queue needs no thread of its own.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use strongroom_model::{Error, ReturnCode};
use strongroom_node::state::{CommitError, Revision};
use strongroom_store::BatchLimit;

use crate::commit::draft::Draft;

/// The result of a commit.
pub(crate) type CommitResult = Result<Revision, CommitError>;

/// Changes that wait for their commit.
#[derive(Default)]
pub(crate) struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: VecDeque<(Draft, Arc<Slot>)>,
    /// True if there is a leader.
    led: bool,
    /// True after a leader panicked. The replicas may then differ from the store, so the queue accepts no more changes.
    broken: bool,
}

/// The state of a waiting caller.
#[derive(Default)]
struct Slot {
    stage: Mutex<Stage>,
    changed: Condvar,
}

#[derive(Default)]
enum Stage {
    #[default]
    Waiting,
    Leading,
    Done(CommitResult),
}

impl Queue {
    /// Adds a change, and waits until this caller or another has committed it. `carry_out` gets changes in their order,
    /// and returns a result for each. Only one caller at a time runs it. A single change can be larger than `limit`.
    pub(crate) fn submit(
        &self,
        draft: Draft,
        limit: BatchLimit,
        carry_out: impl FnOnce(Vec<Draft>) -> Vec<CommitResult>,
    ) -> CommitResult {
        let slot = Arc::new(Slot::default());
        let leads = {
            let mut state = self.0.lock();
            if state.broken {
                return Err(broken());
            }
            state.waiting.push_back((draft, Arc::clone(&slot)));
            !std::mem::replace(&mut state.led, true)
        };
        if leads || slot.wait() {
            // The caller's own change is the first of the group.
            let (drafts, slots) = self.take_group(limit);
            let leading = Leading { queue: self, slots };
            let outcomes = carry_out(drafts);
            for (slot, outcome) in leading.slots.iter().zip(outcomes) {
                slot.set(Stage::Done(outcome));
            }
        }
        slot.outcome()
    }

    fn take_group(&self, limit: BatchLimit) -> (Vec<Draft>, Vec<Arc<Slot>>) {
        let mut state = self.0.lock();
        let (mut count, mut records, mut size) = (0, 0, 0);
        for (draft, _) in &state.waiting {
            records += draft.len();
            size += draft.size();
            if count > 0 && (records > limit.records || size > limit.bytes) {
                break;
            }
            count += 1;
        }
        state.waiting.drain(..count).unzip()
    }
}

/// A caller's time as the leader. Dropping it makes the next caller the leader. After a panic, all callers get an
/// error.
struct Leading<'a> {
    queue: &'a Queue,
    slots: Vec<Arc<Slot>>,
}

impl Drop for Leading<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.0.lock();
        if std::thread::panicking() {
            state.broken = true;
            let waiting: Vec<_> = state.waiting.drain(..).collect();
            for slot in self.slots.iter().chain(waiting.iter().map(|(_, slot)| slot)) {
                slot.set(Stage::Done(Err(broken())));
            }
        }
        match state.waiting.front() {
            Some((_, next)) => next.set(Stage::Leading),
            None => state.led = false,
        }
    }
}

impl Slot {
    fn set(&self, stage: Stage) {
        *self.stage.lock() = stage;
        self.changed.notify_one();
    }

    /// Waits for the result, or until the caller becomes the leader. Returns true in the second case.
    fn wait(&self) -> bool {
        let mut stage = self.stage.lock();
        while matches!(*stage, Stage::Waiting) {
            self.changed.wait(&mut stage);
        }
        matches!(*stage, Stage::Leading)
    }

    fn outcome(&self) -> CommitResult {
        match &*self.stage.lock() {
            Stage::Done(outcome) => outcome.clone(),
            Stage::Waiting | Stage::Leading => Err(broken()),
        }
    }
}

fn broken() -> CommitError {
    let message =
        "the cluster stopped accepting changes after a bug, which is in the log: restart the daemon";
    CommitError::Failed(Error::new(ReturnCode::DEVICE_ERROR, message))
}
