//! A daemon notices that etcd was restored from a snapshot, whatever the others have done since.

use strongroom_store::etcd::{Acknowledged, EtcdParts, MAX_CHECKPOINTS};

use super::in_etcd::parts_at;
use super::*;

const LOST_HERE: &str = "is missing changes that this machine has acknowledged";
const LOST_ELSEWHERE: &str = "is missing changes that another machine has acknowledged";

/// A machine, whose memo outlives its daemons.
struct Machine {
    client: Arc<Altered>,
    number: u8,
    marker: MemoryMarker,
}

impl Machine {
    fn new(etcd: &Arc<MemoryEtcd>, number: u8) -> Self {
        Self { client: Arc::new(Altered::skipping_waits(etcd)), number, marker: MemoryMarker::default() }
    }

    fn parts(&self) -> EtcdParts {
        parts_at(&self.client, self.number, &[self.number], &self.marker)
    }

    fn start(&self) -> EtcdStore {
        let store = EtcdStore::open(self.parts()).unwrap();
        catch_up(&store);
        store
    }

    #[track_caller]
    fn expect_refusal(&self, expected: &str) {
        let refusal = EtcdStore::open(self.parts()).map(drop).unwrap_err().to_string();
        assert!(refusal.contains(expected) && refusal.contains("`strongroom store accept`"), "{refusal}");
    }
}

fn machines() -> (Arc<MemoryEtcd>, Machine, Machine) {
    let etcd = Arc::default();
    (Arc::clone(&etcd), Machine::new(&etcd, 1), Machine::new(&etcd, 2))
}

fn catch_up(store: &EtcdStore) -> u64 {
    let revision = store.load().unwrap().revision;
    store.set_applied(revision);
    store.heartbeat_now();
    revision
}

/// Makes commits, and waits for the other daemons as a cluster does.
fn change(store: &EtcdStore, count: usize) {
    for _ in 0..count {
        let revision = store.commit(catch_up(store), &[put("key", b"value")]).unwrap();
        store.sync(revision);
    }
}

#[track_caller]
fn expect_stop(store: &EtcdStore, expected: &str) {
    store.heartbeat_now();
    let stopped = store.stopped().expect("the daemon goes on").to_string();
    assert!(stopped.contains(expected) && !store.is_current(), "{stopped}");
}

#[test]
fn start_publishes_a_loss_after_any_number_of_new_commits() {
    for count in [0, 1, 2, 3, 500] {
        let (etcd, first, second) = machines();
        let store = first.start();
        let snapshot = etcd.snapshot();
        change(&store, 2);

        etcd.restore(snapshot);
        let unaware = second.start();
        change(&unaware, count);
        first.expect_refusal(LOST_HERE);
        expect_stop(&unaware, LOST_ELSEWHERE);
    }
}

#[test]
fn paused_daemon_publishes_a_loss_after_others_marked_it_out() {
    for commits_first in [false, true] {
        let (etcd, first, second) = machines();
        let paused = first.start();
        let snapshot = etcd.snapshot();
        change(&paused, 1);

        etcd.restore(snapshot);
        let unaware = second.start();
        change(&unaware, 20);
        if commits_first {
            assert!(matches!(paused.commit(1, &[put("late", b"1")]), Err(StoreError::Stopped(_))));
        }
        expect_stop(&paused, LOST_HERE);
        expect_stop(&unaware, LOST_ELSEWHERE);
    }
}

#[test]
fn loss_is_noticed_by_a_daemon_that_only_confirmed_the_commit() {
    let (etcd, author, witness) = machines();
    let (writing, reading) = (author.start(), witness.start());
    let snapshot = etcd.snapshot();
    writing.commit(0, &[put("lost", b"1")]).unwrap();
    catch_up(&reading);

    etcd.restore(snapshot);
    change(&Machine::new(&etcd, 3).start(), 20);
    witness.expect_refusal(LOST_HERE);
}

#[test]
fn snapshot_from_an_earlier_start_is_not_taken_for_a_copied_home() {
    let (etcd, first, _) = machines();
    first.start().leave();
    let snapshot = etcd.snapshot();
    let store = first.start();
    change(&store, 1);

    etcd.restore(snapshot);
    expect_stop(&store, LOST_HERE);
}

#[test]
fn abandoned_history_is_refused_although_its_numbers_are_higher() {
    let (etcd, first, _) = machines();
    let store = first.start();
    let early = etcd.snapshot();
    change(&store, 20);
    let abandoned = etcd.snapshot();

    etcd.restore(early);
    EtcdStore::accept_history(first.parts()).unwrap();
    change(&first.start(), 1);
    etcd.restore(abandoned);
    first.expect_refusal(LOST_HERE);
}

#[test]
fn only_accepting_ends_a_published_loss() {
    let (etcd, first, second) = machines();
    let (writing, reading) = (first.start(), second.start());
    let snapshot = etcd.snapshot();
    writing.commit(0, &[put("lost", b"1")]).unwrap();
    catch_up(&reading);

    etcd.restore(snapshot);
    first.expect_refusal(LOST_HERE);
    let joined = Machine::new(&etcd, 3);
    joined.expect_refusal(LOST_ELSEWHERE);

    EtcdStore::accept_history(first.parts()).unwrap();
    let accepted = first.start();
    // A machine that hasn't accepted yet doesn't stop the others again.
    second.expect_refusal(LOST_HERE);
    change(&accepted, 1);
    change(&joined.start(), 1);
}

#[test]
fn second_loss_is_published_after_the_first_was_accepted() {
    let (etcd, first, second) = machines();
    EtcdStore::accept_history(first.parts()).unwrap();
    let store = first.start();
    let snapshot = etcd.snapshot();
    change(&store, 1);

    etcd.restore(snapshot);
    first.expect_refusal(LOST_HERE);
    second.expect_refusal(LOST_ELSEWHERE);
}

#[test]
fn snapshot_with_all_commits_needs_no_accepting() {
    let (etcd, first, _) = machines();
    let store = first.start();
    change(&store, 1);
    let snapshot = etcd.snapshot();
    for _ in 0..3 {
        etcd.advance_clock(READ_LEASE);
        catch_up(&store);
    }

    etcd.restore(snapshot);
    assert_eq!(catch_up(&first.start()), 1);
}

#[test]
fn outdated_read_stops_no_daemon() {
    let (etcd, first, _) = machines();
    let store = first.start();
    let old = etcd.snapshot();
    change(&store, 1);

    *first.client.outdated.lock() = Some(old);
    store.heartbeat_now();
    assert!(matches!(EtcdStore::open(first.parts()), Err(StoreError::Etcd(_))));
    *first.client.outdated.lock() = None;
    change(&store, 1);
}

#[test]
fn old_copy_of_a_home_is_verified_or_says_that_it_cannot_be() {
    let (etcd, first, second) = machines();
    change(&first.start(), 1);
    let copy = Machine {
        marker: MemoryMarker(Arc::new(Mutex::new(*first.marker.0.lock()))),
        ..Machine::new(&etcd, 1)
    };

    for _ in 1..MAX_CHECKPOINTS {
        first.start();
    }
    EtcdStore::check_history(copy.parts()).unwrap();
    first.start();
    copy.expect_refusal("too old to verify");
    // Nothing is known to be lost, so the others go on.
    change(&second.start(), 1);
}

#[test]
fn memo_without_a_checkpoint_is_compared_by_numbers() {
    let (etcd, first, second) = machines();
    let empty = etcd.snapshot();
    change(&first.start(), 2);
    let legacy = first.marker.0.lock().map(|known| Acknowledged { checkpoint_id: None, ..known });

    *first.marker.0.lock() = legacy;
    first.start();
    assert!(first.marker.0.lock().unwrap().checkpoint_id.is_some());

    *first.marker.0.lock() = legacy;
    etcd.restore(empty);
    first.expect_refusal(LOST_HERE);
    second.expect_refusal(LOST_ELSEWHERE);
}

#[test]
fn commit_and_its_confirmation_take_one_request_each() {
    let (_, first, second) = machines();
    let (writing, reading) = (first.start(), second.start());
    let calls = || [&first, &second].map(|machine| machine.client.calls.swap(0, Ordering::Relaxed));
    calls();

    for base in 0..10 {
        writing.commit(base, &[put("key", b"value")]).unwrap();
        assert_eq!(commits(&reading).len(), 1);
        reading.set_applied(base + 1);
        reading.heartbeat_if_scheduled();
        writing.sync(base + 1);
        assert_eq!(calls(), [1, 1]);
    }
}
