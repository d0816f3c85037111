//! An etcd for several simulated daemons. It has all their commits in one place, and lets their threads work.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use strongroom_formats::{read, v2};
use strongroom_store::Revision;
use strongroom_store::etcd::{EtcdContent, EtcdError, Operation, Transaction, TxnResponse};

use super::clock::SimClock;
use super::etcd_link::EtcdLink;
use super::seeded_rng::SeededRng;
use super::sim_store::State;
use crate::commit::coordinator::CommitCoordinator;

/// The beginning of all keys, and the keys of the store that a simulation has to know.
pub(super) const PREFIX: &[u8] = b"/sim/";
const RECORDS: &[u8] = b"/sim/r";
const HEAD: &[u8] = b"/sim/h";
const LARGE: &[u8] = b"/sim/l";

/// How often threads are run until nothing changes, at most.
const ROUNDS: usize = 12;

pub(super) struct SimEtcd {
    pub(super) clock: Arc<SimClock>,
    pub(super) rng: Mutex<SeededRng>,
    inner: Mutex<Inner>,
    threads: Mutex<Vec<Thread>>,
    /// Whether the threads work, so that they don't wait for themselves.
    are_running: AtomicBool,
}

#[derive(Clone, Default)]
struct Inner {
    content: EtcdContent,
    revision: Revision,
    state: Arc<State>,
    /// The content at each revision.
    history: BTreeMap<Revision, Arc<State>>,
    is_full: bool,
}

/// The thread of a daemon that follows the others.
#[derive(Clone)]
struct Thread {
    link: Weak<EtcdLink>,
    coordinator: Weak<CommitCoordinator>,
}

/// A copy of everything, as an administrator makes and restores it.
pub(super) struct EtcdSnapshot(Inner);

impl EtcdSnapshot {
    /// Returns the last revision.
    pub(super) fn revision(&self) -> Revision {
        self.0.revision
    }
}

impl SimEtcd {
    pub(super) fn new(clock: Arc<SimClock>, seed: u64) -> Self {
        Self {
            clock,
            rng: Mutex::new(SeededRng::new(seed)),
            inner: Mutex::default(),
            threads: Mutex::default(),
            are_running: AtomicBool::new(false),
        }
    }

    pub(super) fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let mut inner = self.inner.lock();
        let writes = |operation: &Operation| matches!(operation, Operation::Put(..));
        if inner.is_full && transaction.then.iter().any(writes) {
            return Err(EtcdError::Full);
        }
        let answer = inner.content.transact(transaction)?;
        if answer.succeeded && commits(transaction) {
            inner.note(&transaction.then);
        }
        Ok(answer)
    }

    /// Calls `look` with what etcd has.
    pub(super) fn read<T>(&self, look: impl FnOnce(&EtcdContent) -> T) -> T {
        look(&self.inner.lock().content)
    }

    pub(super) fn compact(&self) {
        self.inner.lock().content.compact();
    }

    pub(super) fn set_full(&self, is_full: bool) {
        self.inner.lock().is_full = is_full;
    }

    pub(super) fn is_full(&self) -> bool {
        self.inner.lock().is_full
    }

    pub(super) fn state(&self) -> (Revision, Arc<State>) {
        let inner = self.inner.lock();
        (inner.revision, Arc::clone(&inner.state))
    }

    pub(super) fn at(&self, revision: Revision) -> Option<Arc<State>> {
        self.inner.lock().history.get(&revision).cloned()
    }

    pub(super) fn snapshot(&self) -> EtcdSnapshot {
        EtcdSnapshot(self.inner.lock().clone())
    }

    /// Replaces everything by a snapshot.
    pub(super) fn restore(&self, snapshot: EtcdSnapshot) {
        *self.inner.lock() = snapshot.0;
    }

    /// Has the thread of a daemon follow the others.
    pub(super) fn add_thread(&self, link: &Arc<EtcdLink>, coordinator: &Arc<CommitCoordinator>) {
        let mut threads = self.threads.lock();
        threads.retain(|thread| thread.coordinator.strong_count() > 0);
        threads.push(Thread { link: Arc::downgrade(link), coordinator: Arc::downgrade(coordinator) });
    }

    /// Lets all threads work until nothing changes.
    pub(super) fn run_threads(&self) {
        for _ in 0..ROUNDS {
            let before = self.read(EtcdContent::revision);
            self.run_threads_once();
            if self.read(EtcdContent::revision) == before {
                return;
            }
        }
    }

    pub(super) fn run_threads_once(&self) {
        if self.are_running.swap(true, Ordering::Relaxed) {
            return;
        }
        let threads = self.threads.lock().clone();
        for thread in threads {
            let (Some(link), Some(coordinator)) = (thread.link.upgrade(), thread.coordinator.upgrade())
            else {
                continue;
            };
            if link.is_paused() {
                continue;
            }
            link.report();
            // The caller may hold this lock, and a thread would wait for it.
            if coordinator.leader_state.try_lock().is_some() {
                coordinator.follow();
            }
        }
        self.are_running.store(false, Ordering::Relaxed);
    }
}

/// Returns whether a transaction changes the cluster's state.
pub(super) fn commits(transaction: &Transaction) -> bool {
    transaction.then.iter().any(|operation| matches!(operation, Operation::Put(key, _) if key == HEAD))
}

impl Inner {
    /// Records the cluster's state after a commit.
    fn note(&mut self, operations: &[Operation]) {
        let mut state = (*self.state).clone();
        for operation in operations {
            match operation {
                Operation::Put(key, value) if key == HEAD => {
                    let head = read::<v2::Head>(value[0], &value[1..]).expect("a daemon wrote it");
                    self.revision = head.revision;
                }
                Operation::Put(key, value) if key == LARGE => {
                    let large = read::<v2::LargeCommit>(value[0], &value[1..]).expect("a daemon wrote it");
                    let get =
                        Transaction { then: vec![Operation::GetAll(large.parts)], ..Default::default() };
                    let parts = self.content.transact(&get).expect("reading is allowed").records;
                    for part in parts {
                        let part =
                            read::<v2::Part>(part.value[0], &part.value[1..]).expect("a daemon wrote it");
                        part.writes
                            .into_iter()
                            .for_each(|write| set(&mut state, &write.key, write.value.as_deref()));
                    }
                }
                Operation::Put(key, value) => set(&mut state, key, Some(value)),
                Operation::Delete(key) => set(&mut state, key, None),
                _ => {}
            }
        }
        self.state = Arc::new(state);
        self.history.insert(self.revision, Arc::clone(&self.state));
    }
}

/// Writes a record, unless the key is another one of etcd.
fn set(state: &mut State, key: &[u8], value: Option<&[u8]>) {
    let Some(key) = key.strip_prefix(RECORDS) else { return };
    match value {
        Some(value) => state.insert(key.to_vec(), Arc::from(value)),
        None => state.remove(key),
    };
}
