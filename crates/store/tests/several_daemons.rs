//! What daemons that share a store in etcd promise each other.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_store::etcd::{
    DaemonId, EtcdClient, EtcdContent, EtcdError, EtcdRecord, EtcdRevision, EtcdStore, MemoryEtcd,
    MemoryMarker, Operation, ProgramId, READ_LEASE, Signal, Transaction, TxnResponse, Watch, Watcher,
};
use strongroom_store::{Commit, Events, MAX_VALUE, SharedStore, Store, StoreError, Write};

#[path = "common/in_etcd.rs"]
mod in_etcd;
#[path = "several_daemons/logouts.rs"]
mod logouts;
#[path = "several_daemons/snapshots.rs"]
mod snapshots;

use in_etcd::open_at;

/// Opens the store as one of several daemons does.
fn open(client: &Arc<MemoryEtcd>, daemon: u8) -> Arc<EtcdStore> {
    open_with(client, daemon)
}

/// As [`open`], with any connection to etcd.
fn open_with<C: EtcdClient + 'static>(client: &Arc<C>, daemon: u8) -> Arc<EtcdStore> {
    let store = open_at(client, daemon, &[daemon], &MemoryMarker::default()).unwrap();
    let revision = store.load().unwrap().revision;
    store.set_applied(revision);
    store.heartbeat_now();
    store
}

fn put(key: &str, value: &[u8]) -> Vec<Write> {
    vec![Write { key: key.as_bytes().to_vec(), value: Some(value.to_vec()) }]
}

fn commits(store: &EtcdStore) -> Vec<Commit> {
    match store.take_events().unwrap() {
        Events::Commits(commits) => commits,
        Events::Reload => panic!("commits are missing"),
    }
}

#[test]
fn others_learn_of_commits_in_order() {
    let client = Arc::default();
    let (one, two) = (open(&client, 1), open(&client, 2));
    assert!(one.is_current() && two.is_current());
    assert_eq!(one.commit(0, &[put("a", b"1"), put("a", b"2")]).unwrap(), 2);
    one.commit(2, &[put("b", b"3")]).unwrap();
    let expected = [(2, "a", b"2"), (3, "b", b"3")]
        .map(|(revision, key, value)| Commit { revision, writes: put(key, value) });
    assert_eq!(commits(&two), expected);
    assert!(commits(&one).is_empty() && commits(&two).is_empty());

    // Who doesn't know the last commit can't commit.
    two.commit(3, &[put("c", b"4")]).unwrap();
    let refused = one.commit(3, &[put("d", b"5")]);
    assert!(matches!(refused, Err(StoreError::Conflict { base: 3, revision: 4 })), "{refused:?}");
    assert_eq!(commits(&one).len(), 1);
    one.commit(4, &[put("d", b"5")]).unwrap();
}

#[test]
fn a_commit_waits_until_the_others_have_it() {
    let client = Arc::default();
    let (one, two) = (open(&client, 1), open(&client, 2));
    one.commit(0, &[put("a", b"1")]).unwrap();
    std::thread::scope(|scope| {
        let settled = scope.spawn(|| {
            one.sync(1);
            Instant::now()
        });
        std::thread::sleep(Duration::from_millis(100));
        assert_eq!(commits(&two).len(), 1);
        let told = Instant::now();
        two.set_applied(1);
        two.heartbeat_if_scheduled();
        assert!(settled.join().unwrap() >= told);
    });
    // Alone, a daemon tells nothing.
    two.leave();
    one.set_applied(1);
    one.heartbeat_if_scheduled();
    one.commit(1, &[put("a", b"2")]).unwrap();
    let before = client.transact(&Default::default()).unwrap().revision;
    one.set_applied(2);
    one.heartbeat_if_scheduled();
    assert_eq!(client.transact(&Default::default()).unwrap().revision, before);
}

#[test]
fn a_daemon_that_says_nothing_delays_one_commit_and_stops_answering() {
    let etcd = Arc::default();
    let client = Arc::new(Altered::skipping_waits(&etcd));
    let (one, two) = (open_with(&client, 1), open(&etcd, 2));
    let began = etcd.now();
    one.commit(0, &[put("a", b"1")]).unwrap();
    one.sync(1);
    let (took, waited) = (etcd.now() - began, client.waited());
    assert!(took >= READ_LEASE && waited < READ_LEASE + Duration::from_secs(2), "{took:?}, {waited:?}");
    assert!(!two.is_current(), "it would answer from before the commit");

    one.commit(1, &[put("a", b"2")]).unwrap();
    one.sync(2);
    let waited = client.waited();
    assert!(waited < Duration::from_secs(2), "{waited:?}");
    assert!(!one.others()[0].is_reachable);

    // It comes back when it has everything.
    two.heartbeat_now();
    assert!(!two.is_current());
    assert_eq!(commits(&two).len(), 2);
    two.set_applied(2);
    two.heartbeat_if_scheduled();
    assert!(two.is_current() && one.others()[0].is_reachable);
}

#[test]
fn a_daemon_that_died_is_noticed_without_a_commit() {
    let client = Arc::default();
    let (one, two) = (open(&client, 1), open(&client, 2));
    assert!(one.leads() && !two.leads());
    for _ in 0..4 {
        client.advance_clock(Duration::from_secs(5));
        two.heartbeat_if_scheduled();
    }
    assert!(!two.others()[0].is_reachable && two.leads());
    assert!(one.others()[0].is_reachable);
    one.heartbeat_if_scheduled();
    assert!(two.others()[0].is_reachable && !two.leads());
}

#[test]
fn a_late_request_does_not_replace_what_a_daemon_told_since() {
    let etcd: Arc<MemoryEtcd> = Arc::default();
    let client = Arc::new(Altered { etcd: Arc::clone(&etcd), ..Altered::default() });
    let one = open(&etcd, 1);
    let two = open_at(&client, 2, &[2], &MemoryMarker::default()).unwrap();
    two.set_applied(two.load().unwrap().revision);
    two.heartbeat_now();
    let tell = |nodes: &[u8]| {
        two.set_nodes(nodes.to_vec());
        // After a failure, it waits before it tries again.
        etcd.advance_clock(Duration::from_secs(1));
        two.heartbeat_now();
    };
    let tell_late = |nodes: &[u8]| {
        client.is_late.store(true, Ordering::Relaxed);
        tell(nodes);
        client.is_late.store(false, Ordering::Relaxed);
        std::mem::take(&mut *client.late.lock())
    };
    let arrive = |late: Vec<Transaction>| {
        assert!(!late.is_empty());
        for transaction in late.iter() {
            etcd.transact(transaction).unwrap();
        }
    };
    let late = tell_late(b"old");
    assert_ne!(one.others()[0].nodes, b"old");
    tell(b"new");
    assert_eq!(one.others()[0].nodes, b"new");
    arrive(late);
    assert_eq!(one.others()[0].nodes, b"new");

    // A request whose answer was lost delays nothing.
    arrive(tell_late(b"unanswered"));
    assert_eq!(one.others()[0].nodes, b"unanswered");
    tell(b"newer");
    assert_eq!(one.others()[0].nodes, b"newer");
}

#[test]
fn commit_larger_than_one_transaction_is_atomic() {
    let client = Arc::default();
    let (one, two) = (open(&client, 1), open(&client, 2));
    let many: Vec<Write> = (0..1000).flat_map(|n| put(&format!("k{n:04}"), &[n as u8; 3000])).collect();
    one.commit(0, std::slice::from_ref(&many)).unwrap();
    assert!(matches!(two.take_events().unwrap(), Events::Reload));
    let all = two.load().unwrap();
    assert_eq!((all.revision, all.records.len()), (1, 1000));
    assert!(
        all.records
            .iter()
            .zip(&many)
            .all(|((key, value), write)| { *key == write.key && write.value.as_ref() == Some(value) })
    );
    // Few and large ones, and deletions.
    let changes: Vec<Write> = (0..1000)
        .map(|n| Write {
            key: format!("k{n:04}").into_bytes(),
            value: (n < 3).then(|| vec![n as u8; MAX_VALUE]),
        })
        .collect();
    two.commit(1, &[changes]).unwrap();
    assert_eq!(one.load().unwrap().records.len(), 3);
    one.commit(2, &[put("a", b"1")]).unwrap();
    assert_eq!(commits(&two).len(), 1);
}

#[test]
fn of_two_daemons_with_one_id_the_second_is_refused() {
    let client = Arc::<MemoryEtcd>::default();
    let marker = MemoryMarker::default();
    let one = open_at(&client, 1, b"here", &marker).unwrap();
    one.set_applied(one.load().unwrap().revision);
    one.heartbeat_now();
    let copy = MemoryMarker(Arc::new(Mutex::new(*marker.0.lock())));
    for _ in 0..6 {
        client.advance_clock(Duration::from_secs(1));
        one.heartbeat_if_scheduled();
    }
    let second = Arc::new(Altered { meanwhile: Some(Arc::clone(&one)), ..Altered::skipping_waits(&client) });
    let refused = open_at(&second, 1, b"there", &copy).err().expect("it was opened twice").to_string();
    assert!(refused.contains("another daemon with the id 0101"), "{refused}");
    assert!(one.is_current());
    // After a restart in the same place, nobody waits.
    let restarted = Arc::new(Altered::skipping_waits(&client));
    let again = open_at(&restarted, 1, b"here", &marker).unwrap();
    assert_eq!(restarted.waited(), Duration::ZERO);
    again.set_applied(again.load().unwrap().revision);
    again.heartbeat_now();
    assert!(again.is_current());
    one.heartbeat_now();
    let stopped = one.stopped().expect("it noticed nothing").to_string();
    assert!(stopped.contains("another daemon") && !one.is_current(), "{stopped}");
}

/// A connection whose machine has another time, whose etcd is full, or that keeps back requests.
#[derive(Default)]
struct Altered {
    etcd: Arc<MemoryEtcd>,
    ahead: u64,
    is_full: AtomicBool,
    /// Whether the next write makes etcd full. That write is executed, but returns the error.
    is_nearly_full: AtomicBool,
    /// Whether requests get no answer, and those that reach etcd later.
    is_late: AtomicBool,
    late: Mutex<Vec<Transaction>>,
    /// The content from which reads are served instead of the present one.
    outdated: Mutex<Option<EtcdContent>>,
    calls: AtomicUsize,
    /// Whether waiting only advances the time.
    skips_waits: bool,
    /// The sum of the skipped waits.
    skipped: Mutex<Duration>,
    /// A daemon that works during each skipped wait.
    meanwhile: Option<Arc<EtcdStore>>,
}

impl Altered {
    fn skipping_waits(etcd: &Arc<MemoryEtcd>) -> Self {
        Self { etcd: Arc::clone(etcd), skips_waits: true, ..Self::default() }
    }

    /// Returns how long the daemon has waited since the last call. Unlike wall time, it doesn't grow on a
    /// busy machine.
    fn waited(&self) -> Duration {
        std::mem::take(&mut *self.skipped.lock())
    }
}

impl EtcdClient for Altered {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let writes = transaction.then.iter().any(|operation| matches!(operation, Operation::Put(..)));
        if writes && self.is_nearly_full.swap(false, Ordering::Relaxed) {
            self.etcd.transact(transaction)?;
            self.is_full.store(true, Ordering::Relaxed);
        }
        if writes && self.is_full.load(Ordering::Relaxed) {
            return Err(EtcdError::Full);
        }
        if self.is_late.load(Ordering::Relaxed) {
            self.late.lock().push(transaction.clone());
            return Err(EtcdError::NoResponse("late".to_owned()));
        }
        let is_read = |operation: &Operation| matches!(operation, Operation::Get(_) | Operation::GetAll(_));
        match &mut *self.outdated.lock() {
            Some(outdated) if transaction.then.iter().all(is_read) => outdated.transact(transaction),
            _ => self.etcd.transact(transaction),
        }
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        self.etcd.page(prefix, after, at)
    }

    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch {
        self.etcd.watch(prefix, from, watcher)
    }

    fn now(&self) -> Duration {
        self.etcd.now()
    }

    fn unix_time(&self) -> u64 {
        self.etcd.unix_time() + self.ahead
    }

    fn wait_for_signal(&self, signal: &Signal, seen: u64, limit: Duration) {
        if !self.skips_waits {
            return signal.wait(seen, limit);
        }
        self.etcd.advance_clock(limit);
        *self.skipped.lock() += limit;
        if let Some(other) = &self.meanwhile {
            other.heartbeat_if_scheduled();
        }
    }
}

#[test]
fn a_daemon_whose_clock_differs_by_minutes_does_not_start() {
    let etcd = Arc::default();
    let one = open(&etcd, 1);
    one.compare_clocks().unwrap();
    for (ahead, daemon) in [(0, 2), (45, 3), (300, 4)] {
        let client =
            Arc::new(Altered { ahead, meanwhile: Some(Arc::clone(&one)), ..Altered::skipping_waits(&etcd) });
        let store = open_with(&client, daemon);
        let compared = store.compare_clocks().map_err(|error| error.to_string());
        assert!(client.waited() < Duration::from_millis(2500), "the others don't answer at once");
        store.leave();
        match compared {
            Ok(()) => assert!(ahead < 60),
            Err(refused) => assert!(ahead > 60 && refused.contains("300 seconds ahead"), "{refused}"),
        }
    }
}

#[test]
fn while_etcd_is_full_daemons_still_answer() {
    let client = Arc::new(Altered::skipping_waits(&Arc::default()));
    let one = open_at(&client, 1, &[1], &MemoryMarker::default()).unwrap();
    one.set_applied(one.load().unwrap().revision);
    one.heartbeat_now();
    client.is_full.store(true, Ordering::Relaxed);
    assert!(matches!(one.commit(0, &[put("a", b"1")]), Err(StoreError::EtcdFull)));
    one.set_nodes(vec![1]);
    let (began, calls) = (client.now(), client.calls.load(Ordering::Relaxed));
    while client.now() - began < READ_LEASE + Duration::from_secs(1) {
        one.wait(Duration::from_millis(200));
        one.heartbeat_if_scheduled();
        assert!(one.is_current());
    }
    let calls = client.calls.load(Ordering::Relaxed) - calls;
    assert!(calls < 80, "{calls} calls in 6 seconds don't let etcd recover");
    client.is_full.store(false, Ordering::Relaxed);
    one.commit(0, &[put("a", b"1")]).unwrap();
}

#[test]
fn commit_that_fills_etcd_is_reported_as_executed() {
    let client = Arc::new(Altered::skipping_waits(&Arc::default()));
    let one = open_at(&client, 1, &[1], &MemoryMarker::default()).unwrap();
    one.set_applied(one.load().unwrap().revision);

    client.is_nearly_full.store(true, Ordering::Relaxed);
    assert_eq!(one.commit(0, &[put("a", b"1")]).unwrap(), 1);
    assert!(matches!(one.commit(1, &[put("b", b"2")]), Err(StoreError::EtcdFull)));

    client.is_full.store(false, Ordering::Relaxed);
    assert_eq!(one.commit(1, &[put("b", b"2")]).unwrap(), 2);
}

#[test]
fn a_daemon_that_leaves_delays_nobody() {
    let etcd = Arc::default();
    let client = Arc::new(Altered::skipping_waits(&etcd));
    let (one, two) = (open_with(&client, 1), open(&etcd, 2));
    two.leave();
    assert!(!two.is_current() && one.others().is_empty());
    one.commit(0, &[put("a", b"1")]).unwrap();
    one.sync(1);
    assert_eq!(client.waited(), Duration::ZERO);
}

#[test]
fn etcd_restore_stops_daemons_with_unknown_losses() {
    let client: Arc<MemoryEtcd> = Arc::default();
    let two_remembers = MemoryMarker::default();
    let (one, two) = (open(&client, 1), open_at(&client, 2, &[2], &two_remembers).unwrap());
    one.commit(0, &[put("a", b"1")]).unwrap();
    two.set_applied(two.load().unwrap().revision);
    two.heartbeat_now();
    let snapshot = client.snapshot();
    // The second daemon has no connection when this is committed.
    let cut = Arc::<MemoryEtcd>::default();
    cut.restore(snapshot.clone());
    one.commit(1, &[put("b", b"2")]).unwrap();
    client.restore(snapshot);
    for _ in 0..3 {
        two.heartbeat_now();
        one.heartbeat_now();
        client.advance_clock(Duration::from_secs(2));
    }
    two.heartbeat_now();
    for store in [&one, &two] {
        assert!(!store.is_current(), "a daemon goes on");
        assert!(matches!(store.stopped(), Some(StoreError::Stopped(_))));
    }

    // Nobody has accepted the loss yet.
    drop((one, two));
    let refused = open_at(&client, 2, &[2], &two_remembers).map(drop).unwrap_err().to_string();
    assert!(refused.contains("another machine has acknowledged"), "{refused}");
    EtcdStore::accept_history(in_etcd::parts_at(&client, 1, &[1], &MemoryMarker::default())).unwrap();
    let accepted = open(&client, 1);
    assert_eq!(accepted.load().unwrap().revision, 1);
    open_at(&client, 2, &[2], &two_remembers).unwrap();
}

#[test]
fn discard_fails_after_concurrent_commit() {
    let client = Arc::default();
    let (one, dead) = (open(&client, 1), open(&client, 2));
    dead.commit(0, &[put("a", b"1")]).unwrap();
    // Its presence stays in etcd, and never changes.
    let read = || {
        std::thread::scope(|scope| {
            let reading = scope.spawn(|| one.read_abandoned());
            while !reading.is_finished() {
                client.advance_clock(READ_LEASE);
                std::thread::sleep(Duration::from_millis(10));
            }
            reading.join().unwrap().unwrap()
        })
    };
    let early = read();
    dead.commit(1, &[put("b", b"2")]).unwrap();
    assert!(matches!(one.discard(&early), Err(StoreError::Stopped(_))));
    assert_eq!(one.load().unwrap().records.len(), 2);
    one.discard(&read()).unwrap();
    let left = one.load().unwrap();
    assert_eq!((left.revision, left.records.len()), (2, 0));
}
