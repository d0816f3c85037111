//! Combines the quick requests of several callers into one write, when there are more callers than cores.
//!
//! The system calls and wake-ups of a request take about as long as computing a signature, and the requests
//! in a batch share that cost. The callers on each core form a queue, whose first caller becomes the
//! *leader*. The leader sends the queued requests together with its own, reads the replies and hands them to
//! the other callers (the *followers*). It then promotes the first caller that is still waiting, so each
//! leader handles only one batch.
//!
//! The rest of the client uses only [`RequestBatcher::send`] and the methods of [`Batch`]. An unbatched
//! request is simply sent with [`Batch::empty`].
//!
//! The design follows from these trade-offs:
//!
//! - Batching starts at two concurrent calls per core
//!   ([`InFlight::should_batch`](super::wait::InFlight::should_batch)). With fewer calls, a caller often
//!   finds a free core, and waiting for a leader costs more than making its own system calls.
//! - A batch has a limited number of requests, all of them quick, so that no caller waits long for the
//!   others.
//! - Each core has its own queue, because waking a thread on the same core is several times cheaper than
//!   waking one on another core.
//! - A leader yields its core before it collects the queued requests, because the followers of the previous
//!   batch are about to send their next requests. If the previous batch had no followers, the leader doesn't
//!   yield.
//! - If another program repeatedly takes the core during such a yield, batching is suspended for a while. The
//!   scheduler divides a core among runnable threads, so all followers of one leader together would get only
//!   a single thread's share.
//! - A forked child starts with new queues
//!   ([`NodePool::in_child`](crate::nodes::node_pool::NodePool::in_child)).

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use strongroom_model::{NodeId, wipe};
use strongroom_os::waker::{GroupWaker, WaiterSet};
use strongroom_wire::{Reply, append, renumber};

use super::SendError;
use super::wait::count_down;
use crate::sync::lock;

/// The number of queues. On a machine with more cores, several cores share a queue.
const QUEUE_COUNT: usize = 64;
/// The maximum number of requests in a batch, including the leader's.
const MAX_REQUESTS: usize = 16;
/// The maximum total size of the followers' requests in a batch. A single longer request is still allowed.
const MAX_BATCH_LEN: usize = 32 * 1024;
/// How many times a leader yields its core before it collects requests. The threads that were woken together
/// with the leader may be anywhere in the core's run queue, so a single yield lets only some of them queue a
/// request.
const YIELD_COUNT: usize = 2;
/// If the leader's yields take longer than this, another program must have used the core. Unit tests disable
/// the limit, so that their results don't depend on the machine's load.
const MAX_YIELD_TIME: Duration = if cfg!(test) { Duration::MAX } else { Duration::from_micros(500) };
/// Batching is suspended if two slow yields occur within this many batches. A single slow yield may only mean
/// that a virtual machine was paused.
const SLOW_YIELD_WINDOW: u32 = 256;
/// The number of requests for which batching is suspended after repeated slow yields.
const UNBATCHED_REQUESTS: u32 = 4096;

/// The batching queues for one node.
#[derive(Debug)]
pub(crate) struct RequestBatcher {
    /// Boxed, because applications may call from threads with small stacks.
    queues: Box<[CoreQueue]>,
    /// Always [`MAX_YIELD_TIME`], except in tests.
    max_yield_time: Duration,
    /// The number of further requests for which batching is suspended.
    unbatched_remaining: AtomicU32,
    /// The number of further batches in which a slow yield would suspend batching. See [`SLOW_YIELD_WINDOW`].
    window_remaining: AtomicU32,
}

/// The queue of one core. The alignment keeps the queues of different cores on separate cache lines.
#[derive(Debug)]
#[repr(align(128))]
struct CoreQueue {
    queue: Mutex<Queue>,
    waker: GroupWaker,
}

#[derive(Debug)]
struct Queue {
    has_leader: bool,
    /// Whether other callers were waiting during the previous batch.
    had_followers: bool,
    waiting: VecDeque<Arc<BatchedRequest>>,
}

/// An encoded request that waits for a leader to send it.
struct BatchedRequest {
    frame: Vec<u8>,
    /// The only node that may receive the request, if its route allows just one.
    pinned_node: Option<NodeId>,
    /// The leader sets this before it wakes the request's caller.
    next_step: Mutex<Option<NextStep>>,
    /// The set that contains only this request's caller, for waking it.
    waiters: WaiterSet,
}

/// The role that a caller gets when it joins a queue.
#[derive(PartialEq, Eq)]
enum Role {
    Leader,
    Follower,
}

/// What a queued caller does after it has been woken.
#[derive(Debug)]
enum NextStep {
    Lead,
    Finish(Outcome),
}

/// The outcome of a follower's request.
#[derive(Debug)]
enum Outcome {
    Replied(Reply),
    /// The follower must send the request itself, without a batch.
    SendAlone,
    Failed(SendError),
}

/// The result of [`RequestBatcher::join`].
#[derive(Debug)]
enum Joined<'a> {
    /// The caller is the leader, and must send this batch.
    Leader(Batch<'a>),
    /// The caller's request already has an outcome.
    Done(Outcome),
}

/// The followers' requests that a leader sends along with its own.
///
/// Dropping the batch, even during a panic, delivers the outcomes to the followers and promotes the next
/// leader. A follower whose request has no outcome yet sends the request alone.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    /// The queue that the batch's owner leads, or `None` for an unbatched request.
    core_queue: Option<&'a CoreQueue>,
    /// The requests that have no outcome yet.
    requests: VecDeque<Arc<BatchedRequest>>,
    /// The outcomes that will be delivered when the batch is dropped.
    outcomes: Vec<(Arc<BatchedRequest>, Outcome)>,
}

impl Default for RequestBatcher {
    fn default() -> Self {
        Self {
            queues: std::iter::repeat_with(CoreQueue::new).take(QUEUE_COUNT).collect(),
            unbatched_remaining: AtomicU32::new(0),
            window_remaining: AtomicU32::new(0),
            max_yield_time: MAX_YIELD_TIME,
        }
    }
}

impl RequestBatcher {
    /// Sends a request as part of a batch.
    ///
    /// If this caller becomes the leader, it runs `send`, which must send the caller's own request and the
    /// batch. A follower instead queues the frame from `encode` and waits for the outcome. A follower also
    /// runs `send`, with an empty batch, if the leader hands its request back.
    ///
    /// The result is `None` only if `send` returns `None`.
    pub(crate) fn send(
        &self,
        pinned_node: Option<NodeId>,
        encode: impl FnOnce() -> io::Result<Vec<u8>>,
        send: impl FnOnce(&mut Batch<'_>) -> Result<Option<Reply>, SendError>,
    ) -> Result<Option<Reply>, SendError> {
        let mut batch = match self.join(strongroom_os::thread::core(), pinned_node, encode) {
            Joined::Leader(batch) => batch,
            Joined::Done(Outcome::SendAlone) => Batch::empty(),
            Joined::Done(Outcome::Replied(reply)) => return Ok(Some(reply)),
            Joined::Done(Outcome::Failed(error)) => return Err(error),
        };

        let result = send(&mut batch);
        if let Err(error) = &result {
            batch.fail(error);
        }
        result
    }

    /// Joins the queue of a core, and blocks until this caller is the leader or its request has an outcome.
    fn join(
        &self,
        core: usize,
        pinned_node: Option<NodeId>,
        encode: impl FnOnce() -> io::Result<Vec<u8>>,
    ) -> Joined<'_> {
        let is_suspended = count_down(&self.unbatched_remaining);
        if is_suspended {
            return Joined::Done(Outcome::SendAlone);
        }

        // If the queue already has a leader, wait as a follower. The wait may end with a promotion to leader.
        let core_queue = &self.queues[core % QUEUE_COUNT];
        if !lock(&core_queue.queue).try_lead() {
            // If encoding fails, send the request alone. That encodes it again, and reports the error.
            let Ok(frame) = encode() else { return Joined::Done(Outcome::SendAlone) };
            let request = Arc::new(BatchedRequest::new(frame, pinned_node, core_queue.waker.new_waiter()));
            if core_queue.enqueue_or_lead(&request) == Role::Follower
                && let NextStep::Finish(outcome) = request.wait(&core_queue.waker)
            {
                return Joined::Done(outcome);
            }
        }

        // This caller is the leader. The leadership ends when the batch is dropped.
        let mut batch = Batch::new(Some(core_queue));
        let had_followers = std::mem::take(&mut lock(&core_queue.queue).had_followers);
        if had_followers {
            self.yield_to_followers();
        }
        batch.take_waiting();
        Joined::Leader(batch)
    }

    /// Yields the core to threads that are about to queue a request. Suspends batching if other programs keep
    /// taking the core instead.
    fn yield_to_followers(&self) {
        let started = Instant::now();
        for _ in 0..YIELD_COUNT {
            std::thread::yield_now();
        }

        if started.elapsed() <= self.max_yield_time {
            count_down(&self.window_remaining);
            return;
        }

        let is_second_slow_yield = self.window_remaining.swap(SLOW_YIELD_WINDOW, Ordering::Relaxed) > 0;
        if is_second_slow_yield {
            self.unbatched_remaining.store(UNBATCHED_REQUESTS, Ordering::Relaxed);
        }
    }
}

impl<'a> Batch<'a> {
    const fn new(core_queue: Option<&'a CoreQueue>) -> Self {
        Self { core_queue, requests: VecDeque::new(), outcomes: Vec::new() }
    }

    /// Returns a batch without followers, for sending a request alone.
    pub(crate) const fn empty() -> Self {
        Batch::new(None)
    }

    /// Returns whether no request in the batch is still waiting for an outcome.
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Appends the followers' frames to `out`, numbered consecutively after the leader's `number`. Returns
    /// the last number used. Requests that are pinned to a node other than `node` are handed back to their
    /// callers.
    pub(crate) fn append_frames(&mut self, node: NodeId, mut number: u32, out: &mut Vec<u8>) -> u32 {
        // Partition the requests only if necessary, because that allocates.
        if !self.requests.iter().all(|request| request.may_go_to(node)) {
            let (kept, misrouted): (VecDeque<_>, VecDeque<_>) =
                std::mem::take(&mut self.requests).into_iter().partition(|request| request.may_go_to(node));
            self.requests = kept;
            self.outcomes.extend(misrouted.into_iter().map(|request| (request, Outcome::SendAlone)));
        }

        for request in &self.requests {
            let start = out.len();
            append(out, &request.frame);
            number = number.wrapping_add(1);
            renumber(&mut out[start..], number);
        }
        number
    }

    /// Records the reply to the first request that has no outcome yet.
    pub(crate) fn record_reply(&mut self, reply: Reply) {
        self.finish_next(Outcome::Replied(reply));
    }

    /// Fails all requests that have no outcome yet, with an error derived from `error`.
    pub(crate) fn fail(&mut self, error: &SendError) {
        while !self.is_empty() {
            self.finish_next(Outcome::Failed(error.for_batched_request()));
        }
    }

    /// Keeps only the replies for which `keep` returns true. The other requests are handed back to their
    /// callers to be retried alone.
    pub(crate) fn retain_replies(&mut self, mut keep: impl FnMut(&Reply) -> bool) {
        for (_, outcome) in &mut self.outcomes {
            if matches!(outcome, Outcome::Replied(reply) if !keep(reply)) {
                *outcome = Outcome::SendAlone;
            }
        }
    }

    /// Sets the outcome of the first request that has none yet.
    fn finish_next(&mut self, outcome: Outcome) {
        let request = self.requests.pop_front().expect("the caller has checked `is_empty`");
        self.outcomes.push((request, outcome));
    }

    /// Moves requests from the queue into the batch, up to the limits on their number and total size.
    fn take_waiting(&mut self) {
        let Some(core_queue) = self.core_queue else { return };
        let mut queue = lock(&core_queue.queue);

        let max_followers = queue.waiting.len().min(MAX_REQUESTS - 1);
        self.requests.reserve(max_followers);
        self.outcomes.reserve(max_followers);

        let mut total_bytes = 0;
        while let Some(next) = queue.waiting.front() {
            total_bytes += next.frame.len();
            // The leader's own request counts toward `MAX_REQUESTS`.
            let is_full = self.requests.len() + 1 >= MAX_REQUESTS;
            let is_too_large = total_bytes > MAX_BATCH_LEN && !self.requests.is_empty();
            if is_full || is_too_large {
                break;
            }

            self.requests.extend(queue.waiting.pop_front());
            queue.had_followers = true;
        }
    }
}

impl Drop for Batch<'_> {
    /// Wakes the followers and the next leader at the same time, so that the followers' next requests can
    /// join the next leader's batch.
    fn drop(&mut self) {
        while !self.is_empty() {
            self.finish_next(Outcome::SendAlone);
        }
        let Some(core_queue) = self.core_queue else { return };

        let mut waiters = WaiterSet::default();
        for (request, outcome) in self.outcomes.drain(..) {
            waiters = waiters.union(request.set_next_step(NextStep::Finish(outcome)));
        }
        if let Some(next) = core_queue.stop_leading() {
            waiters = waiters.union(next.set_next_step(NextStep::Lead));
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

    /// Adds a request to the queue. If the leader has finished in the meantime, makes the caller the new
    /// leader instead.
    fn enqueue_or_lead(&self, request: &Arc<BatchedRequest>) -> Role {
        let mut queue = lock(&self.queue);
        if queue.try_lead() {
            return Role::Leader;
        }
        queue.waiting.push_back(Arc::clone(request));
        Role::Follower
    }

    /// Ends the current leadership, and returns the waiting request whose caller becomes the next leader.
    fn stop_leading(&self) -> Option<Arc<BatchedRequest>> {
        let mut queue = lock(&self.queue);
        let next = queue.waiting.pop_front();
        queue.has_leader = next.is_some();
        queue.had_followers |= queue.has_leader;
        next
    }
}

impl Queue {
    /// Makes the caller the leader and returns true, unless the queue already has a leader.
    const fn try_lead(&mut self) -> bool {
        !std::mem::replace(&mut self.has_leader, true)
    }
}

impl BatchedRequest {
    const fn new(frame: Vec<u8>, pinned_node: Option<NodeId>, waiters: WaiterSet) -> Self {
        Self { frame, pinned_node, next_step: Mutex::new(None), waiters }
    }

    fn may_go_to(&self, node: NodeId) -> bool {
        self.pinned_node.is_none_or(|pinned| pinned == node)
    }

    /// Blocks until a leader has set the next step.
    fn wait(&self, waker: &GroupWaker) -> NextStep {
        loop {
            // Read the waker's count before checking for a step, to avoid a lost wake-up. Any later wake-up
            // changes the count, which makes `waker.wait` return immediately.
            let count = waker.count();
            let next_step = lock(&self.next_step).take();
            match next_step {
                Some(next_step) => return next_step,
                None => waker.wait(count, self.waiters),
            }
        }
    }

    /// Sets the next step, and returns the waiters that must be woken to see it.
    fn set_next_step(&self, next_step: NextStep) -> WaiterSet {
        *lock(&self.next_step) = Some(next_step);
        self.waiters
    }
}

/// Omits the content of the request, which may be secret.
impl std::fmt::Debug for BatchedRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BatchedRequest").field("pinned_node", &self.pinned_node).finish_non_exhaustive()
    }
}

impl Drop for BatchedRequest {
    fn drop(&mut self) {
        wipe(&mut self.frame);
    }
}

#[cfg(test)]
mod tests;
