//! The commit coordinator, which orders a cluster's changes, makes them durable, and replicates them to every
//! node.
//!
//! Each change waits in the [`Queue`] as a [`Draft`]. One of the waiting threads, the *leader*, checks the
//! drafts in order, encrypts them with the *sealer*, and writes them with one flush. While the store is busy,
//! the coordinator holds no lock that a reader needs.
//!
//! A logout is a change too. It writes a record that revokes a client's *tickets* (its proofs of login), and
//! that record is deleted once those tickets have expired.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_model::{Error, NodeId, Profile, ReturnCode};
use strongroom_node::Clock;
use strongroom_node::state::{
    Change, CommitError, MaskingKeys, RecordKey, Replica, Revision, Update, Written,
};
use strongroom_store::etcd::DaemonId;
use strongroom_store::{Store, StoreError};
use strongroom_wire::Member;

use super::batch::{Batch, BatchBase, SealedBatch};
use super::draft::Draft;
use super::handle_allocator::HandleAllocator;
use super::queue::{CommitResult, Queue};
use super::slow_commits::SlowCommits;
use crate::machines::remote_nodes::RemoteNodes;
use crate::records::load::Content;
use crate::records::meta::{Meta, OpenMeta};
use crate::records::registers::Registers;
use crate::records::sealer::{Fingerprint, RecordSealer};
use crate::records::stale::StaleRecords;
use crate::replication::history::History;
use crate::replication::link::ReplicationLink;
use crate::replication::transport::Transport;

/// The minimum interval between two sweeps for expired logouts, in seconds.
const SWEEP_INTERVAL_SECONDS: u64 = 60;
/// The maximum number of expired logouts that one sweep deletes.
const MAX_SWEPT_RECORDS: usize = 1000;
/// The minimum interval between two log messages about failed commits.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How many times a change is attempted while it keeps conflicting with other commits.
pub(crate) const MAX_COMMIT_ATTEMPTS: usize = 200;

/// Commits the changes of one cluster. Each node uses it through its
/// [`NodeClusterHandle`](crate::replication::cluster_handle::NodeClusterHandle).
///
/// Only the holder of `leader_state` may write `sealer`, `masking`, `committed`, `stale_records` and
/// `registers`. The lock order is `committed`, `stale_records`, `registers`. None of these three is locked
/// for writing while the store is busy.
pub(crate) struct CommitCoordinator {
    cluster_name: String,
    store: RwLock<Arc<dyn Store>>,
    /// Starts at 1, and increases whenever the cluster moves to another store. Results that are cached for
    /// one store carry this number.
    pub(crate) store_number: AtomicU64,
    /// Whether other daemons can use the store too. It is cached here because every request reads it.
    is_shared: AtomicBool,
    sealer: RwLock<Arc<RecordSealer>>,
    /// The keys that encrypt key material and tickets. The nodes share them.
    pub(crate) masking: Arc<MaskingKeys>,
    clock: Arc<dyn Clock>,
    pub(crate) transport: Arc<dyn Transport>,

    /// The committed state of the replicated records.
    pub(crate) committed: RwLock<Replica>,
    /// The outdated versions of records that individual nodes still have.
    pub(crate) stale_records: RwLock<StaleRecords>,
    /// The committed values of the cluster's counters and node lists.
    pub(crate) registers: RwLock<Registers>,
    /// Locked while a batch is committed and replicated, and while a node is connected or disconnected.
    /// Readers don't need this lock.
    pub(crate) leader_state: Mutex<LeaderState>,
    queue: Queue,

    pub(crate) roster: RwLock<Roster>,
    addresses: RwLock<Box<AddressLookup>>,
    /// The number of connected nodes of this daemon.
    pub(crate) connected_node_count: AtomicUsize,
    /// The last revision that is known to have reached every node, on all machines, that may serve requests.
    pub(crate) synced_revision: AtomicU64,
    /// The last revision that may have changed anything other than logouts. It is updated before `committed`,
    /// so a thread that has seen a revision in `committed` never reads an older bound here.
    pub(crate) last_non_logout_revision: AtomicU64,
    /// The version of the list of nodes in `roster`. Clients fetch the list again when it changes.
    epoch: AtomicU64,

    pub(crate) handle_allocator: Mutex<HandleAllocator>,
    pub(crate) remote_nodes: RemoteNodes,
    pub(crate) slow_commits: SlowCommits,
    pub(crate) commit_hook: OnceLock<CommitHook>,
}

/// A function that returns the addresses of one of this daemon's nodes.
type AddressLookup = dyn Fn(NodeId) -> Member + Send + Sync;

/// A function that receives the writes of each batch before they are committed. Its error fails the commit.
type CommitHook = Box<dyn Fn(&[Written]) -> Result<(), Error> + Send + Sync>;

/// The inputs for creating a [`CommitCoordinator`].
pub(crate) struct CoordinatorParts {
    pub(crate) open_meta: OpenMeta,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) sealer: RecordSealer,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) content: Content,
}

/// The state that only the committing thread uses. That thread is usually the leader of the [`Queue`].
pub(crate) struct LeaderState {
    pub(crate) history: History,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) open_meta: OpenMeta,
    /// When expired logouts are next deleted, in seconds since 1970.
    next_sweep: u64,
    last_failure_logged: Option<Instant>,
}

/// The cluster's nodes, and the links to those that run in this daemon.
#[derive(Default)]
pub(crate) struct Roster {
    /// All nodes with their addresses, whether they are running or not.
    pub(crate) members: Vec<Member>,
    /// The links to the running nodes of this daemon.
    pub(crate) links: Vec<Arc<ReplicationLink>>,
}

impl CommitCoordinator {
    pub(crate) fn new(parts: CoordinatorParts) -> Self {
        let Content { revision, records, fingerprint, registers, stale_records } = parts.content;

        Self {
            cluster_name: parts.open_meta.meta.name.clone(),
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
                last_failure_logged: None,
            }),
            committed: RwLock::new(Replica::load(revision, records)),
            stale_records: RwLock::new(stale_records),
            registers: RwLock::new(registers),
            queue: Queue::default(),
            roster: RwLock::default(),
            addresses: RwLock::new(Box::new(|node| Member { node, socket: String::new(), address: None })),
            connected_node_count: AtomicUsize::new(0),
            synced_revision: AtomicU64::new(revision),
            last_non_logout_revision: AtomicU64::new(revision),
            epoch: AtomicU64::new(0),
            handle_allocator: Mutex::default(),
            remote_nodes: RemoteNodes::default(),
            slow_commits: SlowCommits::default(),
            commit_hook: OnceLock::new(),
        }
    }

    pub(crate) fn cluster_name(&self) -> &str {
        &self.cluster_name
    }

    /// Returns the current store, which changes if the cluster is migrated.
    pub(crate) fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.store.read())
    }

    /// Returns the current sealer, which changes if the masking key is rotated.
    pub(crate) fn sealer(&self) -> Arc<RecordSealer> {
        Arc::clone(&self.sealer.read())
    }

    /// Returns whether other daemons can use the store too.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Acquire)
    }

    /// Returns this daemon's ID in a shared store, or `None` if the store is local.
    pub(crate) fn daemon_id(&self) -> Option<DaemonId> {
        self.store().shared().map(|shared| shared.daemon())
    }

    /// Calls `inspect` with the committed state.
    pub(crate) fn read<T>(&self, inspect: impl FnOnce(&Replica) -> T) -> T {
        inspect(&self.committed.read())
    }

    /// Switches to the masking keys in `meta`, and to the sealer that is derived from them. The caller must
    /// hold `leader_state`.
    pub(crate) fn adopt_masking_keys(&self, meta: &Meta) -> Result<(), Error> {
        self.masking.adopt(&meta.masking, &meta.previous)?;
        *self.sealer.write() = Arc::new(meta.sealer()?);
        self.remote_nodes.invalidate();
        Ok(())
    }

    /// Switches to `store`, which must be a copy of the current store. The caller must hold `leader_state`.
    pub(crate) fn replace_store(&self, store: &Arc<dyn Store>) {
        *self.store.write() = Arc::clone(store);
        self.store_number.fetch_add(1, Ordering::AcqRel);
        self.remote_nodes.clear();
        self.is_shared.store(store.shared().is_some(), Ordering::Release);
    }

    /// Returns all nodes with their addresses, and the membership epoch of that list.
    pub(crate) fn members(&self) -> (Vec<Member>, u64) {
        let roster = self.roster.read();
        (roster.members.clone(), self.epoch())
    }

    /// Returns the membership epoch, which changes whenever clients must fetch the list of nodes again.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Sets the function that provides the addresses of this daemon's nodes.
    pub(crate) fn set_addresses(&self, addresses: Box<AddressLookup>) {
        *self.addresses.write() = addresses;
        self.publish_members();
    }

    /// Returns the TCP address of a node of this daemon, if it has one.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        (self.addresses.read())(node).address
    }

    /// Rebuilds `roster.members`, the list of nodes that clients receive, from the committed registers.
    pub(crate) fn publish_members(&self) {
        let daemon = self.daemon_id();
        let (members, epoch) = {
            let local_addresses = self.addresses.read();
            let registers = self.registers.read();
            let own_nodes = registers.nodes_of(daemon);

            let members = registers.members.nodes.iter().map(|&node| match registers.machine_of(node) {
                // A node on another machine has no socket here, so clients can reach it only over TCP.
                Some((_, machine)) if !own_nodes.contains(&node) => {
                    let address = machine.nodes.get(&node).cloned().flatten();
                    Member { node, socket: String::new(), address }
                }
                _ => local_addresses(node),
            });
            (members.collect(), registers.members.epoch)
        };

        let mut roster = self.roster.write();
        roster.members = members;
        self.epoch.store(epoch, Ordering::Release);
    }

    /// Commits a change, and applies it to all connected nodes. A change without writes isn't committed, and
    /// returns the current revision.
    pub(crate) fn commit(&self, change: Change) -> CommitResult {
        if change.writes.is_empty() {
            return Ok(self.read(Replica::revision));
        }
        self.submit(Draft::from_change(change).map_err(CommitError::Failed)?)
    }

    /// Commits a draft without retrying. A conflict is reported as `CKR_DEVICE_ERROR`.
    pub(crate) fn commit_draft(&self, draft: Draft) -> Result<(), Error> {
        match self.submit(draft) {
            Ok(_) => Ok(()),
            Err(CommitError::Failed(error)) => Err(error),
            Err(CommitError::Conflict) => Err(ReturnCode::DEVICE_ERROR.into()),
        }
    }

    /// Commits the change that `build` returns. After a conflict, `build` is called again.
    pub(crate) fn commit_with_retries<E: From<Error>>(
        &self,
        mut build: impl FnMut() -> Result<Change, E>,
    ) -> Result<(), E> {
        for _ in 0..MAX_COMMIT_ATTEMPTS {
            match self.commit(build()?) {
                Ok(_) => return Ok(()),
                Err(CommitError::Failed(error)) => return Err(error.into()),
                Err(CommitError::Conflict) => {}
            }
        }
        Err(contention_error().into())
    }

    /// Commits the draft that `build` derives from the current registers. If a register that the draft writes
    /// has changed meanwhile, `build` is called again.
    pub(crate) fn change_registers<E: From<Error>>(
        &self,
        mut build: impl FnMut(&Registers) -> Result<Draft, E>,
    ) -> Result<(), E> {
        self.change_registers_returning(|registers| Ok((build(registers)?, ())))
    }

    /// Like [`Self::change_registers`], but `build` also produces a value. Returns the value from the attempt
    /// that was committed.
    pub(crate) fn change_registers_returning<T, E: From<Error>>(
        &self,
        mut build: impl FnMut(&Registers) -> Result<(Draft, T), E>,
    ) -> Result<T, E> {
        for _ in 0..MAX_COMMIT_ATTEMPTS {
            // Pass a copy instead of holding the lock, because `build` may lock `committed`, which comes
            // first in the lock order.
            let registers = self.registers.read().clone();
            let (draft, result) = build(&registers)?;

            match self.submit(draft.expecting_versions(&registers.versions)) {
                Ok(_) => return Ok(result),
                Err(CommitError::Failed(error)) => return Err(error.into()),
                Err(CommitError::Conflict) => {}
            }
        }
        Err(contention_error().into())
    }

    /// Queues a draft, and waits until it is durable and has reached the nodes.
    fn submit(&self, draft: Draft) -> CommitResult {
        let store = self.store();
        let is_only_logout = draft.is_only_logout();

        let started_at = Instant::now();
        let result = self.queue.submit(draft, store.batch_limit(), |drafts| self.commit_batch(drafts));
        let store_time = started_at.elapsed();

        // A logout doesn't wait for all machines here. Its node calls `sync_logout` instead, which waits only
        // for the machines that may serve the revoked ticket.
        if let Ok(revision) = result
            && !is_only_logout
        {
            self.sync(revision);
        }

        self.slow_commits.record(started_at, store_time);
        result
    }

    /// Waits until every node that may serve requests has applied `revision`. If the latest changes are all
    /// logouts, this doesn't wait for other machines to apply them.
    pub(crate) fn sync(&self, revision: Revision) {
        if self.is_shared() {
            self.sync_including_logouts(revision.min(self.last_non_logout_revision.load(Ordering::Acquire)));
        } else {
            self.sync_including_logouts(revision);
        }
    }

    /// Waits until every node that may serve requests has all changes up to `revision`.
    pub(crate) fn sync_including_logouts(&self, revision: Revision) {
        if self.synced_revision.load(Ordering::Acquire) >= revision {
            return;
        }

        match self.store().shared() {
            Some(shared) => shared.sync(revision),
            // The committing thread holds this lock until it has replicated the revision to the local nodes,
            // so acquiring the lock once is enough.
            None => drop(self.leader_state.lock()),
        }
        self.synced_revision.fetch_max(revision, Ordering::AcqRel);
    }

    /// Commits `drafts` with one write to the store, and returns a result for each draft.
    pub(crate) fn commit_batch(&self, mut drafts: Vec<Draft>) -> Vec<CommitResult> {
        let leader_state = &mut *self.leader_state.lock();
        let store = self.store();
        let mut conflicts = 0;

        loop {
            // Re-encrypt the drafts' key material if necessary. The masking key, which encrypts that
            // material, may have been rotated since a node built a draft.
            let masking_keys = self.masking.ring();
            for draft in &mut drafts {
                draft.remask(&masking_keys);
            }
            let (results, batch) = self.seal_batch(leader_state, &drafts);
            let Some(batch) = batch else { return results };

            if let Some(hook) = self.commit_hook.get()
                && let Err(error) = hook(&batch.writes)
            {
                return self.fail_batch(leader_state, results, &error);
            }

            let Err(store_error) = store.commit(batch.base, &batch.changes) else {
                self.apply(leader_state, batch);
                return results;
            };

            // If another daemon has committed first, apply its changes, and check the drafts against the new
            // state.
            let error = if let StoreError::Conflict { revision, .. } = store_error
                && let Some(shared) = store.shared()
            {
                conflicts += 1;
                match self.catch_up_with_others(leader_state, shared, revision) {
                    Ok(()) if conflicts < MAX_COMMIT_ATTEMPTS => continue,
                    Ok(()) => contention_error(),
                    Err(error) => error,
                }
            } else {
                Error::from(store_error)
            };
            return self.fail_batch(leader_state, results, &error);
        }
    }

    /// Checks `drafts` in order, and encrypts the records of those that don't conflict. Returns the result
    /// that each draft will have if the commit succeeds, and the batch, which is `None` if all drafts
    /// conflict.
    fn seal_batch(
        &self,
        leader_state: &mut LeaderState,
        drafts: &[Draft],
    ) -> (Vec<CommitResult>, Option<SealedBatch>) {
        let committed = self.committed.read();
        let stale_records = self.stale_records.read();
        let disconnected =
            if committed.profile() == Profile::CloudHsm { self.disconnected_nodes() } else { Vec::new() };
        let registers = self.registers.read();

        let base = BatchBase {
            sealer: &self.sealer(),
            committed: &committed,
            internal_versions: &registers.versions,
            stale_records: &stale_records,
            disconnected: &disconnected,
        };
        let mut batch = Batch::new(base, leader_state.fingerprint.clone());
        let results = drafts.iter().map(|draft| batch.add(draft).ok_or(CommitError::Conflict)).collect();

        // Expired logouts are deleted as part of a regular batch, so they need no commit of their own.
        let now = self.clock.now();
        if leader_state.next_sweep <= now {
            leader_state.next_sweep = now + SWEEP_INTERVAL_SECONDS;
            batch.delete_expired(
                committed.expired_revocations(now).map(RecordKey::Revocation).take(MAX_SWEPT_RECORDS),
            );
        }
        (results, batch.seal())
    }

    /// Replaces each successful result with `error`, and logs the failure unless another one was logged
    /// recently.
    fn fail_batch(
        &self,
        leader_state: &mut LeaderState,
        mut results: Vec<CommitResult>,
        error: &Error,
    ) -> Vec<CommitResult> {
        if leader_state.last_failure_logged.is_none_or(|last| last.elapsed() >= FAILURE_LOG_INTERVAL) {
            leader_state.last_failure_logged = Some(Instant::now());
            tracing::error!("cluster {}: nothing was committed: {error}", self.cluster_name);
        }

        for result in results.iter_mut().filter(|result| result.is_ok()) {
            *result = Err(CommitError::Failed(error.clone()));
        }
        results
    }

    /// Applies a durable batch to the committed state, and replicates it to the nodes.
    pub(crate) fn apply(&self, leader_state: &mut LeaderState, batch: SealedBatch) {
        let revision = batch.revision;
        if !batch.has_only_logouts() {
            self.last_non_logout_revision.store(revision, Ordering::Release);
        }
        leader_state.fingerprint = batch.fingerprint;

        let update = Update { base: Some(batch.base), to: revision, writes: batch.writes };
        {
            let mut committed = self.committed.write();
            let mut stale_records = self.stale_records.write();
            let mut registers = self.registers.write();

            committed.update(&update);
            for write in &batch.internal_writes {
                let result = registers.apply(write);
                debug_assert!(result.is_ok(), "it was read before");
            }
            for (node, key, stale_record) in batch.stale_changes {
                stale_records.set(node, key, stale_record);
            }
        }

        let written_keys = update.writes.iter().map(|write| &write.key);
        leader_state.history.push(revision, written_keys.chain(&batch.per_node_keys).cloned().collect());

        // All nodes can share one update, unless they must receive different versions of some records.
        let common_update = if batch.per_node_keys.is_empty() { Some(Arc::new(update)) } else { None };
        self.replicate(leader_state, revision, common_update.as_ref());

        // With a local store, all nodes now have the revision. With a shared store, `sync` must still wait
        // for the other daemons, so only report this daemon's progress to them.
        match self.store().shared() {
            Some(shared) => shared.set_applied(revision),
            None => self.synced_revision.store(revision, Ordering::Release),
        }
    }
}

/// Returns the error for a change that has conflicted [`MAX_COMMIT_ATTEMPTS`] times.
pub(crate) fn contention_error() -> Error {
    Error::new(
        ReturnCode::FUNCTION_FAILED,
        "other machines keep changing the cluster, and nothing was changed: try again later",
    )
}
