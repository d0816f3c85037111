//! Which caller leads a batch, which requests are in it, and their outcomes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Barrier;
use std::thread::{Scope, ScopedJoinHandle};

use strongroom_testkit::wait_until;
use strongroom_wire::{Readiness, Response};

use super::*;
use crate::nodes::selection::Route;
use crate::send::common::{ClientExt, FakeNode, client, obedient, sign};

const NODE: NodeId = NodeId(3);

/// The outcome for a caller.
#[derive(Debug, PartialEq)]
enum Seen {
    /// It led, and these requests were in its batch.
    Led(Vec<u8>),
    /// It got the answer to its own request.
    Answered,
    Alone,
}

fn reply(revision: u64) -> Reply {
    let readiness = Readiness::Ready;
    Reply { revision, epoch: 0, detached: false, readiness, result: Ok(Response::Done) }
}

/// Leads a batch: sends the frames, and answers each with the number in it.
fn lead(mut batch: Batch<'_>) -> Seen {
    let mut out = Vec::new();
    batch.append_frames(NODE, 1, &mut out);
    for number in &out {
        batch.record_reply(reply(u64::from(*number)));
    }
    Seen::Led(out)
}

fn call(batcher: &RequestBatcher, only: Option<NodeId>, number: u8) -> Seen {
    match batcher.join(7, only, || Ok(vec![number])) {
        Joined::Leader(batch) => lead(batch),
        Joined::Done(Outcome::Replied(reply)) => {
            assert_eq!(reply.revision, u64::from(number));
            Seen::Answered
        }
        Joined::Done(Outcome::SendAlone) => Seen::Alone,
        Joined::Done(Outcome::Failed(error)) => panic!("{error:?}"),
    }
}

/// Lets callers queue up in the queue, one after another.
fn queue<'scope>(
    scope: &'scope Scope<'scope, '_>,
    batcher: &'scope RequestBatcher,
    only: &[Option<NodeId>],
) -> Vec<ScopedJoinHandle<'scope, Seen>> {
    let spawn = |(number, only): (usize, &Option<NodeId>)| {
        let only = *only;
        let caller = scope.spawn(move || call(batcher, only, number as u8));
        wait_until("the request is queued", Duration::from_secs(5), || {
            lock(&batcher.queues[7].queue).waiting.len() > number
        });
        caller
    };
    only.iter().enumerate().map(spawn).collect()
}

fn first(batcher: &RequestBatcher) -> Batch<'_> {
    match batcher.join(7, None, || unreachable!("a caller that leads at once needs no frame")) {
        Joined::Leader(batch) => batch,
        Joined::Done(outcome) => panic!("{outcome:?}"),
    }
}

fn ends(callers: Vec<ScopedJoinHandle<'_, Seen>>) -> Vec<Seen> {
    callers.into_iter().map(|caller| caller.join().unwrap()).collect()
}

#[test]
fn waiting_requests_are_batched_in_order_up_to_the_limit() {
    let batcher = RequestBatcher::default();
    std::thread::scope(|scope| {
        let leader = first(&batcher);
        assert!(leader.is_empty());
        let callers = queue(scope, &batcher, &[None; 20]);
        assert_eq!(lead(leader), Seen::Led(Vec::new()));
        let seen = ends(callers);
        // The 16th request of the batch is the leader's.
        for (number, seen) in seen.iter().enumerate() {
            match number {
                0 => assert_eq!(*seen, Seen::Led((1..16).collect())),
                16 => assert_eq!(*seen, Seen::Led(vec![17, 18, 19])),
                _ => assert_eq!(*seen, Seen::Answered),
            }
        }
    });
    let core_queue = lock(&batcher.queues[7].queue);
    assert!(!core_queue.has_leader && core_queue.waiting.is_empty());
}

#[test]
fn a_batch_has_a_limited_number_of_bytes() {
    let batcher = RequestBatcher::default();
    let leader = first(&batcher);
    let long = |len| Arc::new(BatchedRequest::new(vec![0; len], None, WaiterSet::default()));
    lock(&batcher.queues[7].queue).waiting.extend([
        long(MAX_BATCH_LEN * 2),
        long(1),
        long(MAX_BATCH_LEN),
        long(1),
    ]);
    let taken = || {
        let mut leader = Batch::new(Some(&batcher.queues[7]));
        leader.take_waiting();
        let taken = leader.requests.len();
        std::mem::forget(leader);
        taken
    };
    assert_eq!([taken(), taken(), taken(), taken()], [1, 1, 1, 1]);
    lock(&batcher.queues[7].queue).waiting.extend([
        long(MAX_BATCH_LEN / 2),
        long(MAX_BATCH_LEN / 2),
        long(1),
    ]);
    assert_eq!([taken(), taken()], [2, 1]);
    drop(leader);
}

#[test]
fn a_leader_that_panics_releases_the_queue_and_its_followers() {
    let batcher = RequestBatcher::default();
    std::thread::scope(|scope| {
        let mut leader = first(&batcher);
        let callers = queue(scope, &batcher, &[None; 3]);
        leader.take_waiting();
        let later = queue(scope, &batcher, &[None; 1]);
        let bug = catch_unwind(AssertUnwindSafe(|| {
            let mut leader = leader;
            leader.record_reply(reply(0));
            panic!("a bug");
        }));
        assert!(bug.is_err());
        assert_eq!(ends(callers), [Seen::Answered, Seen::Alone, Seen::Alone]);
        assert_eq!(ends(later), [Seen::Led(Vec::new())]);
    });
    assert!(!lock(&batcher.queues[7].queue).has_leader);
}

#[test]
fn requests_for_another_node_and_rejected_answers_are_sent_back() {
    let batcher = RequestBatcher::default();
    std::thread::scope(|scope| {
        let mut leader = first(&batcher);
        let callers = queue(scope, &batcher, &[None, Some(NodeId(4)), Some(NODE), None]);
        leader.take_waiting();
        let mut out = Vec::new();
        leader.append_frames(NODE, 1, &mut out);
        assert_eq!(out, [0, 2, 3]);
        for number in out {
            leader.record_reply(reply(u64::from(number)));
        }
        leader.retain_replies(|reply| reply.revision != 2);
        drop(leader);
        assert_eq!(ends(callers), [Seen::Answered, Seen::Alone, Seen::Alone, Seen::Answered]);
    });
}

#[test]
fn a_failure_applies_to_the_whole_batch() {
    let batcher = RequestBatcher::default();
    std::thread::scope(|scope| {
        let leader = first(&batcher);
        let join = || batcher.join(7, None, || Ok(vec![1]));
        let caller = scope.spawn(move || match join() {
            Joined::Done(Outcome::Failed(SendError::NotSent(error))) => error.kind(),
            other => panic!("{other:?}"),
        });
        while lock(&batcher.queues[7].queue).waiting.is_empty() {
            std::thread::sleep(Duration::from_millis(1));
        }
        let mut leader = leader;
        leader.take_waiting();
        leader.fail(&SendError::NotSent(io::ErrorKind::ConnectionRefused.into()));
        drop(leader);
        assert_eq!(caller.join().unwrap(), io::ErrorKind::ConnectionRefused);
    });
}

#[test]
fn batching_pauses_when_another_program_uses_the_core() {
    let lead_after_followers = |batcher: &RequestBatcher| {
        lock(&batcher.queues[7].queue).had_followers = true;
        drop(first(batcher));
    };
    let batcher = RequestBatcher { max_yield_time: Duration::ZERO, ..RequestBatcher::default() };
    lead_after_followers(&batcher);
    // The first time may be chance.
    lead_after_followers(&batcher);
    for _ in 0..UNBATCHED_REQUESTS {
        assert_eq!(call(&batcher, None, 0), Seen::Alone);
    }
    assert_eq!(call(&batcher, None, 0), Seen::Led(Vec::new()));
    let mut batcher = RequestBatcher { max_yield_time: Duration::ZERO, ..RequestBatcher::default() };
    lead_after_followers(&batcher);
    batcher.max_yield_time = Duration::MAX;
    for _ in 0..SLOW_YIELD_WINDOW {
        lead_after_followers(&batcher);
    }
    batcher.max_yield_time = Duration::ZERO;
    lead_after_followers(&batcher);
    assert_eq!(call(&batcher, None, 0), Seen::Led(Vec::new()), "the first was long ago");
}

#[test]
fn a_leader_yields_only_if_the_last_batch_had_followers() {
    let batcher = RequestBatcher { max_yield_time: Duration::ZERO, ..RequestBatcher::default() };
    let offers = || batcher.window_remaining.swap(0, Ordering::Relaxed) > 0;
    drop(first(&batcher));
    assert!(offers(), "the first leader yields");
    drop(first(&batcher));
    assert!(!offers());
    std::thread::scope(|scope| {
        let leader = first(&batcher);
        assert!(!offers());
        let waiting = queue(scope, &batcher, &[None]);
        drop(leader);
        for caller in waiting {
            drop(caller.join());
        }
        offers();
        drop(first(&batcher));
        assert!(!offers(), "the last batch had one request");
    });
}

#[test]
fn many_callers_share_connections() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("0");
    let node = FakeNode::start(&path, 0, |seen| {
        std::thread::sleep(Duration::from_millis(1));
        obedient(seen)
    });
    let client = client(&[&path]);
    // So many requests are sent before batching begins. After that each core needs one connection.
    let cores = rustix::thread::sched_getaffinity(None).unwrap().count() as usize;
    let (few, callers) = (2 * cores, 10 * cores);
    let together = Barrier::new(callers);
    std::thread::scope(|scope| {
        for session in 0..callers as u64 {
            let (client, together) = (&client, &together);
            scope.spawn(move || {
                together.wait();
                for _ in 0..20 {
                    client.call(Route::Any, session, &sign(b"x")).unwrap();
                }
            });
        }
    });
    assert!(node.connections() <= few + cores, "{} for {callers} callers", node.connections());
    let seen = node.seen();
    let calls_of = |session| seen.iter().filter(|seen| seen.envelope.session == session).count();
    assert!((0..callers as u64).all(|session| calls_of(session) == 20));
}
