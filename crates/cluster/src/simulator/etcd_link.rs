//! The connection of a simulated daemon to etcd. It loses and delays requests, answers and reports.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_store::etcd::{
    Acknowledged, DaemonId, EtcdClient, EtcdError, EtcdParts, EtcdRecord, EtcdRevision, EtcdStore,
    MemoryMarker, PlainKeys, Signal, Transaction, TxnResponse, Watch, Watcher,
};
use strongroom_store::{Revision, Store, StoreError};

use super::seeded_rng::SeededRng;
use super::sim_etcd::{PREFIX, SimEtcd, commits};
use super::sim_store::{SimStore, State};
use crate::commit::coordinator::CommitCoordinator;

/// How long a client waits for an answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The time of a request that isn't delayed.
const LATENCY: Duration = Duration::from_millis(1);
/// How much too slow a slow clock is.
const SLOW_CLOCK: u32 = 50;
/// The longest time that a simulated thread waits without looking again.
const LONGEST_WAIT: Duration = Duration::from_millis(400);

pub(super) struct EtcdLink {
    etcd: Arc<SimEtcd>,
    daemon: u8,
    marker: MemoryMarker,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    faults: LinkFaults,
    watch: Option<SimWatch>,
    /// Requests that etcd carries out after the client has given up.
    late: Vec<Transaction>,
    /// Whether a commit had no answer in this step.
    is_unclear: bool,
    /// Whether the daemon's process stands still.
    is_paused: bool,
    /// Since when the daemon has a slow clock, as a planted fault.
    slow_since: Option<Duration>,
}

/// The rates of faults, each per thousand requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LinkFaults {
    is_cut: bool,
    /// Whether the watch reports nothing.
    is_silent: bool,
    lost: usize,
    unanswered: usize,
    late: usize,
    slow: usize,
}

struct SimWatch {
    prefix: Vec<u8>,
    next: EtcdRevision,
    watcher: Arc<dyn Watcher>,
}

impl EtcdLink {
    pub(super) fn new(etcd: &Arc<SimEtcd>, daemon: u8) -> Arc<Self> {
        let (marker, inner) = (MemoryMarker::default(), Mutex::default());
        Arc::new(Self { etcd: Arc::clone(etcd), daemon, marker, inner })
    }

    pub(super) fn is_paused(&self) -> bool {
        self.inner.lock().is_paused
    }

    /// Stops or continues the daemon's process.
    pub(super) fn set_paused(&self, is_paused: bool) {
        self.inner.lock().is_paused = is_paused;
    }

    /// Returns what the daemon acknowledged last.
    pub(super) fn acknowledged(&self) -> Option<Acknowledged> {
        *self.marker.0.lock()
    }

    /// Has the daemon rely on the present etcd, as `strongroom store accept` does.
    pub(super) fn accept(self: &Arc<Self>) -> Result<(), StoreError> {
        EtcdStore::accept_history(self.parts())
    }

    fn parts(self: &Arc<Self>) -> EtcdParts {
        EtcdParts {
            client: Arc::<Self>::clone(self),
            prefix: PREFIX.to_vec(),
            checkpoints: b"/checkpoints/".to_vec(),
            // Records are encrypted anyway. With plain keys the simulator can read which ones there are.
            cipher: Arc::new(PlainKeys),
            daemon: DaemonId([self.daemon; 16]),
            machine: format!("machine-{}", self.daemon),
            place: vec![self.daemon],
            marker: Box::new(self.marker.clone()),
        }
    }

    /// Slows the daemon's clock, and cuts its connection.
    pub(super) fn slow_clock(&self) {
        let now = self.now();
        let mut inner = self.inner.lock();
        inner.slow_since = Some(now);
        inner.faults.is_cut = true;
    }

    /// Reports the changes of etcd to the daemon.
    pub(super) fn report(&self) {
        let (watcher, events) = {
            let mut inner = self.inner.lock();
            if inner.faults.is_cut || inner.faults.is_silent {
                return;
            }
            let Some(watch) = &mut inner.watch else { return };
            let (events, next) =
                self.etcd.read(|content| (content.events(&watch.prefix, watch.next), content.revision() + 1));
            watch.next = next;
            let watcher = Arc::clone(&watch.watcher);
            if events.is_none() {
                inner.watch = None;
            }
            (watcher, events)
        };
        let Some(mut events) = events else { return watcher.on_compacted() };
        if events.is_empty() {
            return;
        }
        // Etcd can divide them anywhere.
        let rest = events.split_off(self.etcd.rng.lock().below(events.len() + 1));
        [events, rest].into_iter().filter(|part| !part.is_empty()).for_each(|part| watcher.on_events(part));
    }

    /// Carries out the requests whose client has given up.
    fn carry_out_late(&self) {
        let late = std::mem::take(&mut self.inner.lock().late);
        for transaction in late {
            // Nobody gets the answer.
            let _ = self.etcd.transact(&transaction);
        }
    }

    /// Loses or delays a request. Returns false if its client gives up.
    fn send(&self, transaction: &Transaction) -> bool {
        let mut inner = self.inner.lock();
        let LinkFaults { is_cut, lost, unanswered, late, slow, .. } = inner.faults;
        let mut rng = self.etcd.rng.lock();
        if is_cut || rng.chance(lost) {
            return false;
        }
        if rng.chance(late) {
            inner.late.push(transaction.clone());
            return false;
        }
        if rng.chance(unanswered) {
            let _ = self.etcd.transact(transaction);
            return false;
        }
        if rng.chance(slow) {
            self.etcd.clock.pass(Duration::from_millis(rng.below(1900) as u64));
        }
        true
    }

    fn give_up(&self, is_commit: bool) -> EtcdError {
        self.etcd.clock.pass(TIMEOUT);
        self.inner.lock().is_unclear |= is_commit;
        EtcdError::NoResponse("simulated".to_owned())
    }
}

impl EtcdClient for EtcdLink {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        self.etcd.clock.pass(LATENCY);
        if self.etcd.rng.lock().chance(300) {
            self.carry_out_late();
        }
        if !self.send(transaction) {
            return Err(self.give_up(commits(transaction)));
        }
        self.etcd.transact(transaction)
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        if self.inner.lock().faults.is_cut {
            return Err(self.give_up(false));
        }
        self.etcd.read(|content| content.page(prefix, after, at))
    }

    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch {
        self.inner.lock().watch = Some(SimWatch { prefix: prefix.to_vec(), next: from, watcher });
        // Reports to an ended watch are ignored.
        Box::new(())
    }

    fn now(&self) -> Duration {
        let now = self.etcd.clock.elapsed();
        let slow_since = self.inner.lock().slow_since.unwrap_or(now);
        slow_since + (now - slow_since) / SLOW_CLOCK
    }

    fn unix_time(&self) -> u64 {
        strongroom_node::Clock::now(&*self.etcd.clock)
    }

    fn wait_for_signal(&self, signal: &Signal, seen: u64, limit: Duration) {
        let deadline = self.etcd.clock.elapsed() + limit;
        let mut pause = LATENCY;
        while signal.count() == seen {
            let left = deadline.saturating_sub(self.etcd.clock.elapsed());
            if left.is_zero() {
                return;
            }
            self.etcd.clock.pass(pause.min(left));
            pause = LONGEST_WAIT.min(pause * 4);
            self.etcd.run_threads_once();
        }
    }
}

impl SimStore for EtcdLink {
    fn open(self: Arc<Self>) -> Result<Arc<dyn Store>, StoreError> {
        Ok(Arc::new(EtcdStore::open(self.parts())?))
    }

    fn trouble(&self, rng: &mut SeededRng) -> String {
        if rng.chance(100) {
            let is_full = !self.etcd.is_full();
            self.etcd.set_full(is_full);
            return format!("etcd is full: {is_full}");
        }
        if rng.chance(150) {
            self.etcd.compact();
            return "etcd deletes its history".to_owned();
        }
        let mut faults = LinkFaults::default();
        match rng.below(4) {
            0 => {}
            1 => faults.is_cut = true,
            2 => faults.is_silent = true,
            _ => {
                let mut rate = || if rng.chance(500) { rng.below(300) } else { 0 };
                (faults.lost, faults.unanswered, faults.late) = (rate(), rate(), rate());
                faults.slow = rate();
            }
        }
        self.inner.lock().faults = faults;
        format!("machine {}: {faults:?}", self.daemon)
    }

    fn recover(&self) {
        self.etcd.set_full(false);
        self.inner.lock().faults = LinkFaults::default();
    }

    fn restart(&self) {
        self.carry_out_late();
        let mut inner = self.inner.lock();
        (inner.watch, inner.slow_since, inner.is_paused) = (None, None, false);
    }

    fn takes_commits(&self) -> bool {
        self.is_calm() && !self.etcd.is_full()
    }

    fn is_broken(&self) -> bool {
        self.inner.lock().is_unclear
    }

    fn state(&self) -> (Revision, Arc<State>) {
        self.etcd.state()
    }

    fn at(&self, revision: Revision) -> Option<Arc<State>> {
        self.etcd.at(revision)
    }

    fn next_step(&self) {
        self.inner.lock().is_unclear = false;
    }

    fn follow(self: Arc<Self>, coordinator: &Arc<CommitCoordinator>) {
        coordinator.renew_read_lease();
        self.etcd.add_thread(&self, coordinator);
    }

    fn run_threads(&self) {
        self.carry_out_late();
        self.etcd.run_threads();
    }

    fn is_calm(&self) -> bool {
        let inner = self.inner.lock();
        inner.faults == LinkFaults::default() && !inner.is_paused && inner.slow_since.is_none()
    }
}
