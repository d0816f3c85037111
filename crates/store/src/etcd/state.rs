//! This daemon's view of the store in etcd, and the watcher that keeps the view up to date.
//!
//! The fields refer to these records in etcd:
//!
//! | record | purpose | details |
//! |---|---|---|
//! | head | holds the store's revision, and is the last write of each commit | `commits.rs` |
//! | fence | identifies a daemon's last commit | `commits.rs` |
//! | presence | holds the revision that a daemon has applied | `heartbeat.rs` |
//! | checkpoint, loss record | detect and report that etcd was restored from a snapshot | `history.rs` |
//!
//! A daemon serves requests only while it holds a *read lease* (see [`READ_LEASE`]). An *excluded* daemon is
//! one that the commits of other daemons have stopped waiting for.
//!
//! Every `Duration` that denotes a point in time is a reading of [`EtcdClient::now`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use strongroom_formats::v2::{Head, Presence};

use super::client::{EtcdClient, EtcdEvent, EtcdRecord, EtcdRevision, Signal, Watcher};
use super::keys::{KeyKind, Keys, decode};
use super::{DaemonId, READ_LEASE};
use crate::{Revision, StoreError, Write};

/// The state that the store's callers share with the thread that delivers watch events.
pub(super) struct State {
    keys: Arc<Keys>,
    own_id: DaemonId,
    inner: Mutex<Inner>,
    /// Wakes the threads that wait for a change of the state.
    pub(super) signal: Signal,
    /// The time at which this daemon's read lease ends, in milliseconds. Every request reads it, without the
    /// lock.
    lease_end_ms: AtomicU64,
}

/// The part of [`State`] that is protected by the lock.
#[derive(Default)]
pub(super) struct Inner {
    /// The last commit that the store's caller has loaded, made or received. The next commit is based on it.
    pub(super) head: Position,
    /// The revision of the newest commit that this daemon has seen, including those in `pending_commits`.
    pub(super) latest_commit: Revision,
    /// The commits that the watch has delivered, but the store's caller hasn't taken yet.
    pending_commits: VecDeque<EncryptedCommit>,
    /// Whether commits are missing from `pending_commits`, so that the caller must reload the store.
    pub(super) must_reload: bool,
    /// When a heartbeat first found a commit that the watch still hasn't delivered.
    pub(super) behind_since: Option<Duration>,
    /// The number of the current watch. Events from earlier watches are ignored.
    watch_generation: u64,
    /// The writes of the etcd transaction that the watch is currently delivering.
    partial: PartialCommit,

    /// The etcd revision that last modified this daemon's fence.
    pub(super) fence_revision: EtcdRevision,
    /// The etcd revision that last modified this daemon's presence.
    pub(super) presence_revision: EtcdRevision,
    /// The etcd revision that last wrote this daemon's checkpoint.
    pub(super) checkpoint_revision: EtcdRevision,
    /// The store's revision when the checkpoint was last written.
    pub(super) checkpointed_revision: Revision,
    /// The etcd revision that last modified the loss record.
    pub(super) loss_revision: EtcdRevision,
    /// The highest etcd revision in the response to any heartbeat.
    pub(super) latest_etcd_revision: EtcdRevision,
    /// The etcd revision at which this daemon opened the store.
    pub(super) start_revision: EtcdRevision,
    /// The ID of the etcd cluster.
    pub(super) cluster_id: u64,
    /// The random ID of a commit that got no response, so that its outcome is still unknown.
    pub(super) unresolved_commit: Option<[u8; 16]>,

    /// The other daemons that use the store.
    pub(super) peers: BTreeMap<DaemonId, Peer>,
    /// The last revision that all nodes of this daemon have applied.
    pub(super) applied: Revision,
    /// The last applied revision that this daemon has reported in its presence.
    pub(super) reported: Revision,
    /// Whether the other daemons wait for this daemon when they commit.
    pub(super) is_awaited: bool,
    /// The latest query that found the store's revision. The read lease is counted from it.
    pub(super) last_query: Option<HeadQuery>,
    /// The error that has stopped this daemon's use of the store.
    pub(super) stopped: Option<StoreError>,
    /// The encoded state of this daemon's nodes, which is published in its presence.
    pub(super) nodes: Vec<u8>,
    /// Whether the other daemons need a new presence, because `nodes` has changed or a daemon has started.
    pub(super) must_publish: bool,

    /// When the next regular heartbeat is scheduled.
    pub(super) next_heartbeat: Duration,
    /// When a heartbeat must next rewrite the presence, even if nothing has changed.
    pub(super) next_presence_write: Duration,
    /// After a failed heartbeat, the earliest time at which this daemon tries to report again.
    pub(super) retry_at: Duration,
    /// When etcd's responses started to be older than earlier responses.
    pub(super) stale_since: Option<Duration>,
    /// The oldest logout that may still be missing on daemons that it didn't wait for.
    pub(super) unsynced_logout: Option<UnsyncedLogout>,
    /// Whether etcd is full, so that no daemon can write its presence.
    pub(super) is_full: bool,
}

/// A revision of the store, together with the etcd revision that committed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) revision: Revision,
    pub(super) etcd_revision: EtcdRevision,
}

/// A request to etcd that has found the store's latest `revision`. Once this daemon has applied that
/// revision, its read lease runs from `sent_at`.
#[derive(Clone, Copy)]
pub(super) struct HeadQuery {
    pub(super) sent_at: Duration,
    pub(super) revision: Revision,
}

/// A logout that didn't wait for all daemons. Daemons that haven't applied it by `exclude_at` are excluded.
pub(super) struct UnsyncedLogout {
    pub(super) revision: Revision,
    pub(super) exclude_at: Duration,
}

/// A commit of another daemon, whose keys are still in the encrypted form that etcd stores.
pub(super) struct EncryptedCommit {
    pub(super) position: Position,
    /// `None` for a large commit, whose writes aren't part of its transaction (see `large_commits.rs`).
    pub(super) writes: Option<Vec<Write>>,
}

/// The events of one etcd transaction that the watch has delivered so far.
#[derive(Default)]
struct PartialCommit {
    etcd_revision: EtcdRevision,
    writes: Vec<Write>,
    is_large: bool,
}

/// What this daemon knows about another daemon.
#[derive(Clone)]
pub(super) struct Peer {
    pub(super) presence: Presence,
    /// The etcd revision that wrote `presence`.
    pub(super) mod_revision: EtcdRevision,
    /// When this daemon last saw a new presence of the peer.
    pub(super) last_seen: Duration,
    /// When this daemon learned that the peer is excluded.
    pub(super) excluded_since: Option<Duration>,
}

impl State {
    pub(super) fn new(keys: Arc<Keys>, own_id: DaemonId) -> Self {
        Self {
            keys,
            own_id,
            inner: Mutex::default(),
            signal: Signal::default(),
            lease_end_ms: AtomicU64::new(0),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Returns whether this daemon holds a read lease at `now`.
    pub(super) fn has_lease(&self, now: Duration) -> bool {
        now.as_millis() < u128::from(self.lease_end_ms.load(Ordering::Acquire))
    }

    /// Extends the read lease if this daemon has applied the revision that its last query found. Revokes the
    /// lease if the store has stopped.
    pub(super) fn update_lease(&self, inner: &Inner) {
        if inner.stopped.is_some() {
            self.lease_end_ms.store(0, Ordering::Release);
        } else if let Some(query) = inner.last_query
            && inner.applied >= query.revision
        {
            let end_ms = u64::try_from((query.sent_at + READ_LEASE).as_millis()).unwrap_or(u64::MAX);
            self.lease_end_ms.store(end_ms, Ordering::Release);
        }
    }

    /// Permanently stops this daemon's use of the store. Logs `message`, and returns it as an error.
    pub(super) fn stop(&self, inner: &mut Inner, message: String) -> StoreError {
        tracing::error!("{message}");
        let error = StoreError::Stopped(message);
        inner.stopped = Some(error.clone());

        self.update_lease(inner);
        self.signal.notify();
        error
    }

    /// Stops this daemon's use of the store for a regular shutdown, without logging an error. This revokes
    /// the read lease, and makes later commits fail.
    pub(super) fn close(&self, inner: &mut Inner) {
        inner.stopped = Some(StoreError::Poisoned);
        self.update_lease(inner);
    }

    /// Updates the peers from `records`, which must include the presences of all daemons.
    pub(super) fn update_peers(&self, inner: &mut Inner, records: &[EtcdRecord], now: Duration) {
        let mut present_ids = Vec::new();
        for record in records {
            if let KeyKind::Presence(id) = self.keys.kind(&record.key) {
                present_ids.push(id);
                self.update_peer(inner, id, Some(&record.value), record.mod_revision, now);
            }
        }

        inner.peers.retain(|id, _| present_ids.contains(id));
    }

    /// Records a new presence of the daemon `id`. A `value` of `None` means that the presence was deleted.
    /// This daemon's own presence is ignored, and so is a presence that isn't newer than the known one.
    fn update_peer(
        &self,
        inner: &mut Inner,
        id: DaemonId,
        value: Option<&[u8]>,
        mod_revision: EtcdRevision,
        now: Duration,
    ) {
        let previous = inner.peers.get(&id);
        if id == self.own_id || previous.is_some_and(|peer| peer.mod_revision >= mod_revision) {
            return;
        }
        let Some(value) = value else {
            inner.peers.remove(&id);
            return;
        };

        // Ignore an unreadable presence, which comes from an incompatible version. Commits need not wait for
        // such a daemon, because it can't read them either.
        let Ok(presence) = decode::<Presence>(value) else { return };
        let excluded_since = if presence.is_excluded {
            Some(previous.and_then(|peer| peer.excluded_since).unwrap_or(now))
        } else {
            None
        };

        // A daemon that has just started needs a fresh presence from this daemon, to compare the clocks.
        let has_started = previous.is_none_or(|peer| peer.presence.start != presence.start);
        inner.must_publish |= has_started;
        inner.peers.insert(id, Peer { presence, mod_revision, last_seen: now, excluded_since });
    }

    /// Applies events from the watch with the number `generation`.
    fn apply_events(&self, generation: u64, events: Vec<EtcdEvent>, now: Duration) {
        let mut inner = self.lock();
        if inner.watch_generation != generation {
            return;
        }

        for EtcdEvent { key, value, mod_revision } in events {
            // A new transaction starts, so drop any writes that are left from the previous one. Writes are
            // left only if that transaction had no head, because it merely moved a large commit's writes to
            // their final keys. The caller gets those writes by reloading after the large commit.
            if inner.partial.etcd_revision != mod_revision {
                inner.partial = PartialCommit { etcd_revision: mod_revision, ..PartialCommit::default() };
            }

            match self.keys.kind(&key) {
                KeyKind::Record(_) => inner.partial.writes.push(Write { key, value }),
                KeyKind::LargeCommit => inner.partial.is_large |= value.is_some(),
                KeyKind::Head => inner.finish_partial_commit(value.as_deref(), mod_revision),
                KeyKind::Presence(id) => {
                    self.update_peer(&mut inner, id, value.as_deref(), mod_revision, now)
                }
                KeyKind::Other => {}
            }
        }

        drop(inner);
        self.signal.notify();
    }
}

impl Inner {
    /// Resets the commit tracking after the store was loaded at `head`. Returns the number for the new watch.
    pub(super) fn reset(&mut self, head: Position) -> u64 {
        self.head = head;
        self.latest_commit = head.revision;
        self.pending_commits.clear();
        self.partial = PartialCommit::default();
        self.must_reload = false;
        self.behind_since = None;

        self.watch_generation += 1;
        self.watch_generation
    }

    /// Records a successful commit of this daemon.
    pub(super) fn record_own_commit(&mut self, position: Position) {
        self.head = position;
        self.latest_commit = self.latest_commit.max(position.revision);
        self.fence_revision = position.etcd_revision;

        // Drop this commit from the queue, in case the watch delivered it before the transaction's response
        // arrived. The caller must not apply it twice.
        while self.pending_commits.front().is_some_and(|commit| commit.position.revision <= position.revision)
        {
            self.pending_commits.pop_front();
        }
    }

    /// Returns whether the store's caller has commits to take, or must reload.
    pub(super) fn has_events(&self) -> bool {
        self.must_reload || !self.pending_commits.is_empty()
    }

    /// Takes the commits that the watch has delivered. Returns `None` if the caller must reload instead,
    /// because commits are missing, or one of them is a large commit.
    pub(super) fn take_pending_commits(&mut self) -> Option<VecDeque<EncryptedCommit>> {
        if self.must_reload || self.pending_commits.iter().any(|commit| commit.writes.is_none()) {
            return None;
        }

        let commits = std::mem::take(&mut self.pending_commits);
        if let Some(last) = commits.back() {
            self.head = last.position;
        }
        Some(commits)
    }

    /// Returns whether this daemon should write its presence immediately, instead of at the next regular
    /// interval.
    pub(super) fn must_report(&self, now: Duration) -> bool {
        let has_unreported_commits = self.reported < self.applied && !self.peers.is_empty();
        let is_needed = self.must_publish || !self.is_awaited || has_unreported_commits;
        is_needed && now >= self.retry_at && self.may_report()
    }

    /// Returns whether this daemon may write its presence. It must first have applied all commits that it has
    /// seen, because a new presence makes other daemons wait for it again.
    pub(super) fn may_report(&self) -> bool {
        self.applied >= self.latest_commit
    }

    /// Returns whether the watch has yet to deliver the commits up to `revision`.
    pub(super) fn is_behind(&self, revision: Revision) -> bool {
        self.latest_commit < revision
    }

    /// Completes the partial commit when the watch delivers its head record, which is a commit's last write.
    fn finish_partial_commit(&mut self, head_value: Option<&[u8]>, etcd_revision: EtcdRevision) {
        let PartialCommit { writes, is_large, .. } = std::mem::take(&mut self.partial);
        let head = head_value.and_then(|value| decode::<Head>(value).ok());

        match head {
            // This daemon has made, loaded or received the commit already.
            Some(head) if head.revision <= self.latest_commit => {}
            Some(head) if head.base == self.latest_commit => {
                self.latest_commit = head.revision;
                let position = Position { revision: head.revision, etcd_revision };
                let writes = if is_large { None } else { Some(writes) };
                self.pending_commits.push_back(EncryptedCommit { position, writes });
            }
            // There is a gap before the commit, or the head was deleted or is unreadable.
            _ => self.must_reload = true,
        }
        self.behind_since = None;
    }
}

/// Passes the events of one watch to the [`State`].
pub(super) struct StateWatcher {
    pub(super) state: Arc<State>,
    /// The number that [`Inner::reset`] returned for this watch.
    pub(super) generation: u64,
    pub(super) client: Arc<dyn EtcdClient>,
}

impl Watcher for StateWatcher {
    fn on_events(&self, events: Vec<EtcdEvent>) {
        self.state.apply_events(self.generation, events, self.client.now());
    }

    fn on_compacted(&self) {
        let mut inner = self.state.lock();
        if inner.watch_generation == self.generation {
            inner.must_reload = true;
            drop(inner);
            self.state.signal.notify();
        }
    }
}
