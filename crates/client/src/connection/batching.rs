//! Sends quick requests of several callers in one write, when there are more callers than cores.
//!
//! The system calls and wake-ups of a request take about as long as a signature. Requests in a batch share
//! them. The callers on one core have a queue. The first one becomes the leader: it takes the requests that
//! wait in the queue, sends them together with its own, reads the answers, hands them out, and makes the
//! first caller that still waits the next leader. So each leader works for one batch only.
//!
//! The rest of the client uses [`RequestBatcher::send`] and the methods of [`Batch`], nothing else. Without
//! this module every request would be sent with [`Batch::empty`].
//!
//! - Batching begins at two calls a core ([`InFlight::should_batch`](crate::connection::wait::InFlight::should_batch)):
//!   with fewer, a caller often finds a free core, and waiting for a leader costs more than its own system
//!   calls.
//! - Only quick requests are batched, in limited number, so that no caller waits long for the others.
//! - Each core has its own queue, since waking a thread on the same core is several times cheaper than on
//!   another.
//! - A leader lets other threads on its core run before it takes the requests. Those that the last batch woke
//!   are about to send their next request. If the last batch had one request only, the leader doesn't wait.
//! - If another program uses the core meanwhile, and not only once, requests are sent without batches for a
//!   while. The scheduler divides the core among the threads that want it, and callers that wait for one
//!   leader get a single thread's share.
//! - A forked child has new queues ([`NodePool::in_child`](crate::nodes::node_pool::NodePool::in_child)).

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use strongroom_model::{NodeId, wipe};
use strongroom_os::waker::{GroupWaker, WaiterSet};
use strongroom_wire::{Reply, append, renumber};

use crate::connection::wait::count_down;
use crate::send::retry::SendError;
use crate::sync::lock;

/// The number of queues. Cores whose numbers are that far apart share one.
const QUEUES: usize = 64;
/// The most requests in a batch.
const MAX_REQUESTS: usize = 16;
/// The most bytes of other callers' requests in a batch. A single longer request is allowed.
const MAX_BYTES: usize = 32 * 1024;
/// How often a leader yields its core before it takes the requests. The threads that were woken with it may
/// be anywhere in the core's run queue, so one yield lets only some of them queue their requests.
const YIELDS: usize = 2;
/// If a yield takes longer than this, another program used the core.
const CORE_TAKEN: Duration = if cfg!(test) { Duration::MAX } else { Duration::from_micros(500) };
/// Batching stops if it happens a second time within this many batches. Once may be a pause of a virtual
/// machine.
const WATCHED_BATCHES: u32 = 256;
/// How many requests are then sent without a batch.
const UNBATCHED_REQUESTS: u32 = 4096;

/// The queues for one node.
#[derive(Debug)]
pub(crate) struct RequestBatcher {
    /// On the heap, since applications have threads with small stacks.
    queues: Box<[CoreQueue]>,
    /// [`CORE_TAKEN`].
    core_taken: Duration,
    /// How many more requests are sent without a batch.
    unbatched: AtomicU32,
    /// In how many more batches a taken core counts as the second time.
    watched: AtomicU32,
}

/// The queue of one core, on cache lines of its own.
#[derive(Debug)]
#[repr(align(128))]
struct CoreQueue {
    queue: Mutex<Queue>,
    waker: GroupWaker,
}

#[derive(Debug)]
struct Queue {
    has_leader: bool,
    /// True if the last batch had several requests.
    had_followers: bool,
    waiting: VecDeque<Arc<BatchedRequest>>,
}

/// A request that waits for a leader to send it.
struct BatchedRequest {
    frame: Vec<u8>,
    /// The only node that may get it.
    only: Option<NodeId>,
    turn: Mutex<Option<Turn>>,
    waiters: WaiterSet,
}

/// The next step of a caller that waited in the queue.
#[derive(Debug)]
enum Turn {
    Lead,
    Finish(Outcome),
}

/// The outcome of a request that another caller sent.
#[derive(Debug)]
enum Outcome {
    Answered(Reply),
    /// Its caller must send it by itself.
    SendAlone,
    Failed(SendError),
}

/// The result of [`RequestBatcher::join`].
#[derive(Debug)]
enum Joined<'a> {
    Leader(Batch<'a>),
    Done(Outcome),
}

/// Requests of other callers that are sent along with the leader's. When it's dropped, also by a panic, the
/// callers get their outcomes, and the first caller that still waits becomes the leader. A request without an
/// outcome is sent by its caller.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    /// `None`: the leader's request is sent alone.
    core_queue: Option<&'a CoreQueue>,
    /// Requests without an outcome.
    requests: VecDeque<Arc<BatchedRequest>>,
    outcomes: Vec<(Arc<BatchedRequest>, Outcome)>,
}

impl Default for RequestBatcher {
    fn default() -> Self {
        Self {
            queues: std::iter::repeat_with(CoreQueue::new).take(QUEUES).collect(),
            unbatched: AtomicU32::new(0),
            watched: AtomicU32::new(0),
            core_taken: CORE_TAKEN,
        }
    }
}

impl RequestBatcher {
    /// Sends a request in a batch. The leader's caller runs `send`, which sends the leader's own request and
    /// the batch. Other callers pass the `frame` of theirs on and wait. `only` is the only node that may get
    /// the request.
    pub(crate) fn send(
        &self,
        only: Option<NodeId>,
        frame: impl FnOnce() -> io::Result<Vec<u8>>,
        send: impl FnOnce(&mut Batch<'_>) -> Result<Option<Reply>, SendError>,
    ) -> Result<Option<Reply>, SendError> {
        let mut batch = match self.join(strongroom_os::thread::core(), only, frame) {
            Joined::Leader(batch) => batch,
            Joined::Done(Outcome::SendAlone) => Batch::empty(),
            Joined::Done(Outcome::Answered(reply)) => return Ok(Some(reply)),
            Joined::Done(Outcome::Failed(error)) => return Err(error),
        };
        let result = send(&mut batch);
        if let Err(error) = &result {
            batch.fail(error);
        }
        result
    }

    /// Joins the queue of a core. Returns when the caller leads, or when its request has an outcome.
    fn join(
        &self,
        core: usize,
        only: Option<NodeId>,
        frame: impl FnOnce() -> io::Result<Vec<u8>>,
    ) -> Joined<'_> {
        if count_down(&self.unbatched) {
            return Joined::Done(Outcome::SendAlone);
        }
        let core_queue = &self.queues[core % QUEUES];
        if !lock(&core_queue.queue).try_lead() {
            let Ok(frame) = frame() else { return Joined::Done(Outcome::SendAlone) };
            let request = Arc::new(BatchedRequest::new(frame, only, core_queue.waker.new_waiter()));
            if core_queue.enter(&request)
                && let Turn::Finish(outcome) = request.wait(&core_queue.waker)
            {
                return Joined::Done(outcome);
            }
        }
        let mut batch = Batch::new(Some(core_queue));
        let had_followers = std::mem::take(&mut lock(&core_queue.queue).had_followers);
        if had_followers {
            self.let_others_join();
        }
        batch.take_waiting();
        Joined::Leader(batch)
    }

    /// Yields the core to threads that are about to join, and notices if another program took it.
    fn let_others_join(&self) {
        let begun = Instant::now();
        (0..YIELDS).for_each(|_| std::thread::yield_now());
        if begun.elapsed() <= self.core_taken {
            count_down(&self.watched);
        } else if self.watched.swap(WATCHED_BATCHES, Ordering::Relaxed) > 0 {
            self.unbatched.store(UNBATCHED_REQUESTS, Ordering::Relaxed);
        }
    }
}

impl<'a> Batch<'a> {
    const fn new(core_queue: Option<&'a CoreQueue>) -> Self {
        Self { core_queue, requests: VecDeque::new(), outcomes: Vec::new() }
    }

    /// Returns a batch without requests of other callers.
    pub(crate) const fn empty() -> Self {
        Batch::new(None)
    }

    /// Reports whether all requests have an outcome.
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Appends the frames for a node to `out`. The leader's request has `number`, the others the numbers
    /// after it. Requests that another node must get are sent back to their callers. Returns the last number.
    pub(crate) fn write(&mut self, node: NodeId, mut number: u32, out: &mut Vec<u8>) -> u32 {
        let fits = |request: &Arc<BatchedRequest>| request.only.is_none_or(|only| only == node);
        if !self.requests.iter().all(fits) {
            let (fit, unfit): (VecDeque<_>, VecDeque<_>) =
                std::mem::take(&mut self.requests).into_iter().partition(fits);
            self.requests = fit;
            self.outcomes.extend(unfit.into_iter().map(|request| (request, Outcome::SendAlone)));
        }
        for request in &self.requests {
            let start = out.len();
            append(out, &request.frame);
            number = number.wrapping_add(1);
            renumber(&mut out[start..], number);
        }
        number
    }

    /// Records the answer to the next request.
    pub(crate) fn answer(&mut self, reply: Reply) {
        self.finish_next(Outcome::Answered(reply));
    }

    /// Records that the requests without an outcome failed together with the leader's.
    pub(crate) fn fail(&mut self, error: &SendError) {
        while !self.is_empty() {
            self.finish_next(Outcome::Failed(error.for_batched_request()));
        }
    }

    /// Keeps the answers for which `keep` returns true. The other requests are sent again by their callers.
    pub(crate) fn keep_answers(&mut self, mut keep: impl FnMut(&Reply) -> bool) {
        for (_, outcome) in &mut self.outcomes {
            if matches!(outcome, Outcome::Answered(reply) if !keep(reply)) {
                *outcome = Outcome::SendAlone;
            }
        }
    }

    fn finish_next(&mut self, outcome: Outcome) {
        let request = self.requests.pop_front().expect("the caller has checked `is_empty`");
        self.outcomes.push((request, outcome));
    }

    /// Takes waiting requests into the batch.
    fn take_waiting(&mut self) {
        let Some(core_queue) = self.core_queue else { return };
        let mut queue = lock(&core_queue.queue);
        let many = queue.waiting.len().min(MAX_REQUESTS - 1);
        self.requests.reserve(many);
        self.outcomes.reserve(many);
        let mut bytes = 0;
        while let Some(first) = queue.waiting.front() {
            bytes += first.frame.len();
            if self.requests.len() + 1 >= MAX_REQUESTS || (bytes > MAX_BYTES && !self.requests.is_empty()) {
                break;
            }
            self.requests.extend(queue.waiting.pop_front());
            queue.had_followers = true;
        }
    }
}

impl Drop for Batch<'_> {
    /// Wakes the next leader together with the callers that have their answers, so that their next requests
    /// can join its batch.
    fn drop(&mut self) {
        while !self.is_empty() {
            self.finish_next(Outcome::SendAlone);
        }
        let Some(core_queue) = self.core_queue else { return };
        let mut waiters = WaiterSet::default();
        for (request, outcome) in self.outcomes.drain(..) {
            waiters = waiters.and(request.set_turn(Turn::Finish(outcome)));
        }
        if let Some(next) = core_queue.stop_leading() {
            waiters = waiters.and(next.set_turn(Turn::Lead));
        }
        core_queue.waker.wake(waiters);
    }
}

impl CoreQueue {
    const fn new() -> Self {
        Self {
            queue: Mutex::new(Queue { has_leader: false, had_followers: true, waiting: VecDeque::new() }),
            waker: GroupWaker::new(),
        }
    }

    /// Adds a request to the queue. Returns false if there is no leader any more; the caller then leads.
    fn enter(&self, request: &Arc<BatchedRequest>) -> bool {
        let mut queue = lock(&self.queue);
        if queue.try_lead() {
            return false;
        }
        queue.waiting.push_back(Arc::clone(request));
        true
    }

    /// Ends the leader's turn. Returns the first waiting request, whose caller is the next leader.
    fn stop_leading(&self) -> Option<Arc<BatchedRequest>> {
        let mut queue = lock(&self.queue);
        let next = queue.waiting.pop_front();
        queue.has_leader = next.is_some();
        queue.had_followers |= queue.has_leader;
        next
    }
}

impl Queue {
    /// Makes the caller the leader, unless there is one.
    const fn try_lead(&mut self) -> bool {
        !std::mem::replace(&mut self.has_leader, true)
    }
}

impl BatchedRequest {
    const fn new(frame: Vec<u8>, only: Option<NodeId>, waiters: WaiterSet) -> Self {
        Self { frame, only, turn: Mutex::new(None), waiters }
    }

    /// Waits for the caller's turn.
    fn wait(&self, waker: &GroupWaker) -> Turn {
        loop {
            // A turn that is set after this line changes the count, so that `wait` returns at once.
            let count = waker.count();
            let turn = lock(&self.turn).take();
            match turn {
                Some(turn) => return turn,
                None => waker.wait(count, self.waiters),
            }
        }
    }

    /// Sets the turn. Returns the waiters to wake.
    fn set_turn(&self, turn: Turn) -> WaiterSet {
        *lock(&self.turn) = Some(turn);
        self.waiters
    }
}

/// Omits the content of the request, which may be secret.
impl std::fmt::Debug for BatchedRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BatchedRequest").field("only", &self.only).finish_non_exhaustive()
    }
}

impl Drop for BatchedRequest {
    fn drop(&mut self) {
        wipe(&mut self.frame);
    }
}

#[cfg(test)]
mod tests;
