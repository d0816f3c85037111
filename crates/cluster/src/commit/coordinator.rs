//! Commits a cluster's changes: orders them, makes them durable, and sends them to every node.
//!
//! The changes that wait in the [`Queue`] are checked one after the other, and written together with one flush. No lock
//! that a reader needs is held while the store is busy.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_model::{Error, NodeId, Profile, ReturnCode};
use strongroom_node::Clock;
use strongroom_node::state::{Change, CommitError, MaskingKeys, RecordKey, Replica, Revision, Update};
use strongroom_store::{Store, StoreError};
use strongroom_wire::Member;

use crate::admin::external_state::CommitHook;
use crate::commit::batch::{Batch, BatchBase, Note, Sealed};
use crate::commit::draft::Draft;
use crate::commit::handle_allocator::HandleAllocator;
use crate::commit::queue::{CommitResult, Queue};
use crate::commit::slow_commits::SlowCommits;
use crate::machines::remote_nodes::OtherMachines;
use crate::records::load::Content;
use crate::records::meta::{Meta, OpenMeta};
use crate::records::registers::Registers;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::StaleRecords;
use crate::replication::history::History;
use crate::replication::link::ReplicationLink;
use crate::replication::transport::Transport;

/// The interval at which expired logouts are deleted, in seconds, and how many are deleted at a time.
const SWEEP_EVERY: u64 = 60;
const SWEEP_MOST: usize = 1000;
/// The shortest interval between log messages about a failing store.
const COMPLAIN_EVERY: Duration = Duration::from_secs(10);
/// How often changes are checked and committed again, because other daemons commit theirs.
pub(crate) const COMMIT_ATTEMPTS: usize = 200;

/// Commits the changes of one cluster. Nodes use it through their
/// [`NodeClusterHandle`](crate::replication::cluster_handle::NodeClusterHandle).
pub(crate) struct CommitCoordinator {
    cluster: String,
    store: RwLock<Arc<dyn Store>>,
    /// Counts the stores that the cluster has had, from 1.
    pub(crate) store_number: AtomicU64,
    /// Whether other daemons use the store, too.
    pub(crate) is_shared: AtomicBool,
    /// Only the holder of `leader_state` replaces it, and the masking keys.
    sealer: RwLock<Arc<RecordSealer>>,
    pub(crate) masking: Arc<MaskingKeys>,
    clock: Arc<dyn Clock>,
    pub(crate) transport: Arc<dyn Transport>,
    /// The committed state. Only the holder of `leader_state` writes it, and never while the store is busy.
    pub(crate) master: RwLock<Replica>,
    /// The stale records of all nodes. Written like `master`.
    pub(crate) stale_records: RwLock<StaleRecords>,
    /// Written like `master`, and locked after it.
    pub(crate) registers: RwLock<Registers>,
    /// Locked while a batch is committed and sent to the nodes, and while a node is connected or disconnected. Readers
    /// don't need it.
    pub(crate) leader_state: Mutex<LeaderState>,
    queue: Queue,
    pub(crate) roster: RwLock<Roster>,
    /// Returns the addresses of a node of this daemon.
    addresses: RwLock<Box<Addresses>>,
    /// The number of connected nodes of this daemon.
    pub(crate) connected: AtomicUsize,
    /// The last revision that every node has, on all machines. Nodes that may not answer don't count.
    pub(crate) settled: AtomicU64,
    /// The last revision that may have changed something other than logouts. Written before `master`.
    pub(crate) last_change: AtomicU64,
    /// The epoch of the list of nodes.
    epoch: AtomicU64,
    pub(crate) handle_allocator: Mutex<HandleAllocator>,
    pub(crate) other_machines: OtherMachines,
    pub(crate) slow_commits: SlowCommits,
    pub(crate) commit_hook: OnceLock<CommitHook>,
}

type Addresses = dyn Fn(NodeId) -> Member + Send + Sync;

/// The initial values of a [`CommitCoordinator`].
pub(crate) struct CoordinatorParts {
    pub(crate) open_meta: OpenMeta,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) sealer: RecordSealer,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) content: Content,
}

/// The state that only the queue's leader uses.
pub(crate) struct LeaderState {
    pub(crate) history: History,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) open_meta: OpenMeta,
    next_sweep: u64,
    complained: Option<Instant>,
}

/// The nodes of the cluster.
#[derive(Default)]
pub(crate) struct Roster {
    /// All nodes, running or not.
    pub(crate) members: Vec<Member>,
    /// The links to the running nodes of this daemon.
    pub(crate) links: Vec<Arc<ReplicationLink>>,
}

impl CommitCoordinator {
    pub(crate) fn new(parts: CoordinatorParts) -> Self {
        let Content { revision, records, fingerprint, registers, stale_records } = parts.content;
        Self {
            cluster: parts.open_meta.meta.name.clone(),
            is_shared: AtomicBool::new(parts.store.shared().is_some()),
            store: RwLock::new(parts.store),
            store_number: AtomicU64::new(1),
            sealer: RwLock::new(Arc::new(parts.sealer)),
            masking: parts.masking,
            clock: parts.clock,
            transport: parts.transport,
            leader_state: Mutex::new(LeaderState {
                history: History::new(revision),
                fingerprint,
                open_meta: parts.open_meta,
                next_sweep: 0,
                complained: None,
            }),
            master: RwLock::new(Replica::load(revision, records)),
            stale_records: RwLock::new(stale_records),
            registers: RwLock::new(registers),
            queue: Queue::default(),
            roster: RwLock::default(),
            addresses: RwLock::new(Box::new(|node| Member { node, socket: String::new(), address: None })),
            connected: AtomicUsize::new(0),
            settled: AtomicU64::new(revision),
            last_change: AtomicU64::new(revision),
            epoch: AtomicU64::new(0),
            handle_allocator: Mutex::default(),
            other_machines: OtherMachines::default(),
            slow_commits: SlowCommits::default(),
            commit_hook: OnceLock::new(),
        }
    }

    /// Returns the cluster's name.
    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Returns the store.
    pub(crate) fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.store.read())
    }

    /// Returns the sealer of records.
    pub(crate) fn sealer(&self) -> Arc<RecordSealer> {
        Arc::clone(&self.sealer.read())
    }

    /// Uses the masking keys of a first record from now on. The caller holds `leader_state`.
    pub(crate) fn adopt(&self, meta: &Meta) -> Result<(), Error> {
        self.masking.adopt(&meta.masking, &meta.former)?;
        *self.sealer.write() = Arc::new(meta.sealer()?);
        self.other_machines.exchange_again();
        Ok(())
    }

    /// Replaces the store by a copy of it. The caller holds `leader_state`.
    pub(crate) fn replace_store(&self, store: &Arc<dyn Store>) {
        *self.store.write() = Arc::clone(store);
        self.store_number.fetch_add(1, Ordering::AcqRel);
        self.other_machines.forget();
        self.is_shared.store(store.shared().is_some(), Ordering::Release);
    }

    /// Returns whether other daemons use the store, too.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Acquire)
    }

    /// Commits a change that no node requested.
    pub(crate) fn write(&self, draft: Draft) -> Result<(), Error> {
        match self.submit(draft) {
            Ok(_) => Ok(()),
            Err(CommitError::Failed(error)) => Err(error),
            Err(CommitError::Conflict) => Err(ReturnCode::DEVICE_ERROR.into()),
        }
    }

    /// Commits a change of records that only the cluster uses. `decide` gets their present values. It's called again if another
    /// daemon changes them meanwhile.
    pub(crate) fn change_registers<T, E: From<Error>>(
        &self,
        mut decide: impl FnMut(&Registers) -> Result<(Draft, T), E>,
    ) -> Result<T, E> {
        for _ in 0..COMMIT_ATTEMPTS {
            // A copy, because `decide` may lock the committed state.
            let registers = self.registers.read().clone();
            let (draft, result) = decide(&registers)?;
            match self.submit(draft.given(&registers.versions)) {
                Ok(_) => return Ok(result),
                Err(CommitError::Failed(error)) => return Err(error.into()),
                Err(CommitError::Conflict) => {}
            }
        }
        Err(busy().into())
    }

    /// Commits the change that `decide` returns. It's called again if another change comes between.
    pub(crate) fn change<E: From<Error>>(
        &self,
        mut decide: impl FnMut() -> Result<Change, E>,
    ) -> Result<(), E> {
        for _ in 0..COMMIT_ATTEMPTS {
            match self.commit(decide()?) {
                Ok(_) => return Ok(()),
                Err(CommitError::Failed(error)) => return Err(error.into()),
                Err(CommitError::Conflict) => {}
            }
        }
        Err(busy().into())
    }

    /// Commits a node's change, and applies it to all connected nodes.
    pub(crate) fn commit(&self, change: Change) -> CommitResult {
        if change.writes.is_empty() {
            return Ok(self.read(Replica::revision));
        }
        self.submit(Draft::of(change).map_err(CommitError::Failed)?)
    }

    /// Returns the nodes, and the epoch of their list.
    pub(crate) fn members(&self) -> (Vec<Member>, u64) {
        let roster = self.roster.read();
        (roster.members.clone(), self.epoch())
    }

    /// Returns the epoch of the list of nodes.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Sets how the addresses of this daemon's nodes are found.
    pub(crate) fn set_addresses(&self, addresses: Box<Addresses>) {
        *self.addresses.write() = addresses;
        self.publish();
    }

    /// Returns the TCP address of a node of this daemon, if it has one.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        (self.addresses.read())(node).address
    }

    /// Updates the list of nodes that clients get.
    pub(crate) fn publish(&self) {
        let daemon = self.store().shared().map(|shared| shared.daemon());
        let (members, epoch) = {
            let (addresses, registers) = (self.addresses.read(), self.registers.read());
            let own = registers.nodes_of(daemon);
            let member = |node: &NodeId| match registers.machine_of(*node) {
                Some((_, machine)) if !own.contains(node) => {
                    let address = machine.nodes.get(node).cloned().flatten();
                    Member { node: *node, socket: String::new(), address }
                }
                _ => addresses(*node),
            };
            (registers.members.nodes.iter().map(member).collect(), registers.members.epoch)
        };
        let mut roster = self.roster.write();
        roster.members = members;
        self.epoch.store(epoch, Ordering::Release);
    }

    /// Calls `look` with the committed state.
    pub(crate) fn read<T>(&self, look: impl FnOnce(&Replica) -> T) -> T {
        look(&self.master.read())
    }

    fn submit(&self, draft: Draft) -> CommitResult {
        let (store, is_only_logout) = (self.store(), draft.is_only_logout());
        let begun = Instant::now();
        let result = self.queue.submit(draft, store.batch_limit(), |drafts| self.carry_out(drafts));
        let for_store = begun.elapsed();
        // The node knows the ticket, and calls `settle_logout`.
        if let (Ok(revision), false) = (&result, is_only_logout) {
            self.settle(*revision);
        }
        self.slow_commits.note(begun, for_store);
        result
    }

    /// Waits until all nodes that may answer have a revision. On other machines, they may lack the logouts at its end.
    pub(crate) fn settle(&self, revision: Revision) {
        let last = if self.is_shared() { self.last_change.load(Ordering::Acquire) } else { revision };
        self.settle_everywhere(revision.min(last));
    }

    /// Waits until all nodes that may answer have a revision.
    pub(crate) fn settle_everywhere(&self, revision: Revision) {
        if self.settled.load(Ordering::Acquire) >= revision {
            return;
        }
        match self.store().shared() {
            Some(shared) => shared.sync(revision),
            // The leader sends it to the nodes with this lock.
            None => drop(self.leader_state.lock()),
        }
        self.settled.fetch_max(revision, Ordering::AcqRel);
    }

    /// Commits changes, and returns a result for each.
    pub(crate) fn carry_out(&self, mut drafts: Vec<Draft>) -> Vec<CommitResult> {
        let mut leader_state = self.leader_state.lock();
        let leader_state = &mut *leader_state;
        let store = self.store();
        let mut attempts = 0;
        loop {
            let ring = self.masking.ring();
            drafts.iter_mut().for_each(|draft| draft.remask(&ring));
            let (mut outcomes, sealed) = self.seal(leader_state, &drafts);
            let Some(sealed) = sealed else { return outcomes };
            let accepted = self.commit_hook.get().map_or(Ok(()), |hook| hook(&sealed.writes));
            let error = match (accepted.map(|()| store.commit(sealed.base, &sealed.changes)), store.shared())
            {
                (Ok(Ok(_)), _) => {
                    self.apply(leader_state, sealed);
                    return outcomes;
                }
                (Ok(Err(StoreError::Conflict { revision, .. })), Some(shared)) => {
                    attempts += 1;
                    match self.catch_up_with_others(leader_state, shared, revision) {
                        Ok(()) if attempts < COMMIT_ATTEMPTS => continue,
                        Ok(()) => busy(),
                        Err(error) => error,
                    }
                }
                (Ok(Err(error)), _) => Error::from(error),
                (Err(error), _) => error,
            };
            self.complain(leader_state, &error);
            for outcome in outcomes.iter_mut().filter(|outcome| outcome.is_ok()) {
                *outcome = Err(CommitError::Failed(error.clone()));
            }
            return outcomes;
        }
    }

    /// Checks changes one after the other, and encrypts their records.
    fn seal(&self, leader_state: &mut LeaderState, drafts: &[Draft]) -> (Vec<CommitResult>, Option<Sealed>) {
        let (master, stale_records) = (self.master.read(), self.stale_records.read());
        let disconnected =
            if master.profile() == Profile::CloudHsm { self.disconnected_nodes() } else { Vec::new() };
        let registers = self.registers.read();
        let batch_base = BatchBase {
            sealer: &self.sealer(),
            master: &master,
            notes: &registers.versions,
            stale_records: &stale_records,
            disconnected: &disconnected,
        };
        let mut batch = Batch::new(batch_base, leader_state.fingerprint.clone());
        let outcomes = drafts.iter().map(|draft| batch.add(draft).ok_or(CommitError::Conflict)).collect();
        let now = self.clock.now();
        if leader_state.next_sweep <= now {
            leader_state.next_sweep = now + SWEEP_EVERY;
            batch.sweep(master.expired_revocations(now).map(RecordKey::Revocation).take(SWEEP_MOST));
        }
        (outcomes, batch.seal())
    }

    /// Applies durable changes to the committed state, and sends them to the nodes.
    pub(crate) fn apply(&self, leader_state: &mut LeaderState, sealed: Sealed) {
        if !sealed.has_only_logouts() {
            self.last_change.store(sealed.to, Ordering::Release);
        }
        leader_state.fingerprint = sealed.fingerprint;
        let update = Update { base: Some(sealed.base), to: sealed.to, writes: sealed.writes };
        {
            let (mut master, mut stale_records) = (self.master.write(), self.stale_records.write());
            let mut registers = self.registers.write();
            master.update(&update);
            for Note { key, version, content } in &sealed.notes {
                registers.set_own(key, *version, content.as_ref().map(|(format, plain)| (*format, plain)));
            }
            sealed
                .stale_changes
                .into_iter()
                .for_each(|(node, key, stale_record)| stale_records.set(node, key, stale_record));
        }
        let written = update.writes.iter().map(|write| &write.key);
        leader_state.history.push(update.to, written.chain(&sealed.replicated).cloned().collect());
        // If the batch also replicates old records, each node needs its own update.
        let news = sealed.replicated.is_empty().then(|| Arc::new(update));
        self.spread(leader_state, sealed.to, news.as_ref());
        match self.store().shared() {
            Some(shared) => shared.set_applied(sealed.to),
            None => self.settled.store(sealed.to, Ordering::Release),
        }
    }

    pub(crate) fn complain(&self, leader_state: &mut LeaderState, error: &Error) {
        if leader_state.complained.is_none_or(|last| last.elapsed() >= COMPLAIN_EVERY) {
            leader_state.complained = Some(Instant::now());
            tracing::error!("cluster {}: nothing was committed: {error}", self.cluster);
        }
    }
}

pub(crate) fn busy() -> Error {
    Error::new(
        ReturnCode::FUNCTION_FAILED,
        "other machines keep changing the cluster, and nothing was changed: try again later",
    )
}
