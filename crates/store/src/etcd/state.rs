//! What this daemon knows of the store in etcd, and the watch that brings news.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use strongroom_formats::v2::{self, Presence};

use super::client::{EtcdEvent, EtcdRecord, EtcdRevision, Signal, Watcher};
use super::keys::{Keys, Kind, decode};
use super::{CURRENT_FOR, DaemonId};
use crate::{Revision, StoreError};

/// The state of the store, as far as this daemon knows it.
pub(super) struct State {
    keys: Arc<Keys>,
    own: DaemonId,
    inner: Mutex<Inner>,
    /// Wakes those that wait for other daemons.
    pub(super) signal: Signal,
    /// Until when the caller's state is certainly current, in milliseconds of the client's time.
    current_until: AtomicU64,
}

#[derive(Default)]
pub(super) struct Inner {
    /// The last commit that the caller knows.
    pub(super) head: Position,
    /// The revision of the last commit that is known here.
    pub(super) known: Revision,
    /// Commits that the caller doesn't know yet.
    pub(super) news: VecDeque<EncryptedCommit>,
    /// Whether some commits are missing in `news`.
    pub(super) must_reload: bool,
    /// Since when etcd has a commit that the watch hasn't reported.
    pub(super) behind_since: Option<Duration>,
    /// The number of the present watch. Reports of earlier ones don't count.
    watch: u64,
    /// The changes of a revision of etcd that isn't reported completely.
    partial: Partial,
    /// The revision of etcd that changed this daemon's fence last, and its presence.
    pub(super) fence: EtcdRevision,
    pub(super) presence: EtcdRevision,
    /// The revision of etcd that wrote this daemon's checkpoint last, and the store's revision at that time.
    pub(super) checkpoint: EtcdRevision,
    pub(super) checkpointed: Revision,
    /// The revision of etcd that changed the record of a loss last.
    pub(super) loss: EtcdRevision,
    /// The last revision of etcd that an answer had.
    pub(super) newest: EtcdRevision,
    /// The revision of etcd in which this daemon began.
    pub(super) began: EtcdRevision,
    /// The id of the etcd cluster.
    pub(super) cluster: u64,
    /// What a commit without an answer writes into the fence. It's unknown whether it was made.
    pub(super) unclear: Option<[u8; 16]>,
    pub(super) others: BTreeMap<DaemonId, Seen>,
    /// The last revision that all nodes of this daemon have, and the last that the others know of.
    pub(super) applied: Revision,
    pub(super) told: Revision,
    /// Whether the others wait for this daemon.
    pub(super) is_awaited: bool,
    /// When etcd was last asked for its revision, and the answer.
    pub(super) asked: Option<(Duration, Revision)>,
    pub(super) stopped: Option<StoreError>,
    /// The state of this daemon's nodes, and whether the others have to learn it.
    pub(super) nodes: Vec<u8>,
    pub(super) has_new_nodes: bool,
    pub(super) next_pulse: Duration,
    pub(super) next_write: Duration,
    /// When this daemon tries again to tell the others something, after that failed.
    pub(super) retry: Duration,
    /// Since when etcd's answers are older than earlier ones.
    pub(super) older_since: Option<Duration>,
    /// A logout that didn't wait for all daemons, and when those that still lack it are marked as out.
    pub(super) unawaited: Option<(Revision, Duration)>,
    /// Whether etcd is full, so that no daemon can write its presence.
    pub(super) is_full: bool,
}

/// A revision of the store, and the revision of etcd that wrote it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) revision: Revision,
    pub(super) changed: EtcdRevision,
}

/// The encrypted key of a record, and its new value; `None` if it was deleted.
pub(super) type EncryptedWrite = (Vec<u8>, Option<Vec<u8>>);

/// A commit with the keys as etcd has them.
pub(super) struct EncryptedCommit {
    pub(super) position: Position,
    /// `None` for a large commit, whose writes are elsewhere.
    pub(super) writes: Option<Vec<EncryptedWrite>>,
}

#[derive(Default)]
struct Partial {
    changed: EtcdRevision,
    writes: Vec<EncryptedWrite>,
    is_large: bool,
}

/// Another daemon, as it was last seen.
pub(super) struct Seen {
    pub(super) changed: EtcdRevision,
    pub(super) presence: Presence,
    /// When it last wrote that, as far as this daemon knows.
    pub(super) written: Duration,
    /// When this daemon learned that the others have stopped waiting for it.
    pub(super) out_since: Option<Duration>,
}

impl State {
    pub(super) fn new(keys: Arc<Keys>, own: DaemonId) -> Self {
        let (inner, signal) = (Mutex::default(), Signal::default());
        Self { keys, own, inner, signal, current_until: AtomicU64::new(0) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub(super) fn is_current(&self, now: Duration) -> bool {
        now.as_millis() < u128::from(self.current_until.load(Ordering::Acquire))
    }

    /// Extends the time for which the caller's state is current, if it has what etcd had when it was asked.
    pub(super) fn update_current(&self, inner: &Inner) {
        let until = match inner.asked {
            _ if inner.stopped.is_some() => 0,
            Some((asked, revision)) if inner.applied >= revision => (asked + CURRENT_FOR).as_millis(),
            _ => return,
        };
        self.current_until.store(u64::try_from(until).unwrap_or(u64::MAX), Ordering::Release);
    }

    /// Stops this daemon's use of the store for good.
    pub(super) fn stop(&self, inner: &mut Inner, why: String) -> StoreError {
        tracing::error!("{why}");
        let error = StoreError::Stopped(why);
        inner.stopped = Some(error.clone());
        self.update_current(inner);
        self.signal.notify();
        error
    }

    /// Ends this daemon's use of the store because it closes.
    pub(super) fn stop_quietly(&self, inner: &mut Inner) {
        inner.stopped = Some(StoreError::Poisoned);
        self.update_current(inner);
    }

    /// Begins anew with what was loaded at a revision of etcd. Returns the number for the watch from there on.
    pub(super) fn begin(&self, inner: &mut Inner, head: Position) -> u64 {
        inner.head = head;
        inner.known = head.revision;
        inner.news.clear();
        inner.partial = Partial::default();
        inner.must_reload = false;
        inner.behind_since = None;
        inner.watch += 1;
        inner.watch
    }

    /// Records a commit of this daemon.
    pub(super) fn committed(&self, inner: &mut Inner, position: Position) {
        inner.head = position;
        inner.known = inner.known.max(position.revision);
        // The watch may have been faster than the answer.
        while inner.news.front().is_some_and(|commit| commit.position.revision <= position.revision) {
            inner.news.pop_front();
        }
    }

    /// Records the present state of other daemons. `records` has those of all daemons.
    pub(super) fn note_daemons(&self, inner: &mut Inner, records: &[EtcdRecord], now: Duration) {
        let mut present = Vec::new();
        for record in records {
            if let Kind::Daemon(id) = self.keys.kind(&record.key) {
                present.push(id);
                self.note_daemon(inner, id, Some(&record.value), record.changed, now);
            }
        }
        inner.others.retain(|id, _| present.contains(id));
    }

    fn note_daemon(
        &self,
        inner: &mut Inner,
        id: DaemonId,
        value: Option<&[u8]>,
        changed: EtcdRevision,
        now: Duration,
    ) {
        let known = inner.others.get(&id);
        if id == self.own || known.is_some_and(|seen| seen.changed >= changed) {
            return;
        }
        let Some(value) = value else {
            inner.others.remove(&id);
            return;
        };
        // A daemon of another version that this one can't read isn't waited for: it can't read this one's commits either.
        let Ok(presence) = decode::<Presence>(value) else { return };
        let out_since = match known.and_then(|seen| seen.out_since) {
            _ if !presence.is_out => None,
            Some(since) => Some(since),
            None => Some(now),
        };
        // A daemon that has started compares the clocks.
        let has_started = known.is_none_or(|seen| seen.presence.start != presence.start);
        inner.has_new_nodes |= has_started;
        inner.others.insert(id, Seen { changed, presence, written: now, out_since });
    }

    fn changed(&self, watch: u64, events: Vec<EtcdEvent>, now: Duration) {
        let mut inner = self.lock();
        if inner.watch != watch {
            return;
        }
        for EtcdEvent { key, value, changed } in events {
            if inner.partial.changed != changed {
                // Writes without a new head complete a large commit, and are known.
                inner.partial = Partial { changed, ..Partial::default() };
            }
            match self.keys.kind(&key) {
                Kind::Record(encrypted) => inner.partial.writes.push((encrypted.to_vec(), value)),
                Kind::Large => inner.partial.is_large |= value.is_some(),
                Kind::Head => self.note_head(&mut inner, value.as_deref(), changed),
                Kind::Daemon(id) => {
                    self.note_daemon(&mut inner, id, value.as_deref(), changed, now);
                }
                Kind::Other => {}
            }
        }
        drop(inner);
        self.signal.notify();
    }

    /// Completes a commit. Its head is the last record that it writes.
    fn note_head(&self, inner: &mut Inner, value: Option<&[u8]>, changed: EtcdRevision) {
        let Partial { writes, is_large, .. } = std::mem::take(&mut inner.partial);
        let head = value.and_then(|value| decode::<v2::Head>(value).ok());
        match head {
            Some(head) if head.revision <= inner.known => {}
            Some(head) if head.base == inner.known => {
                inner.known = head.revision;
                let position = Position { revision: head.revision, changed };
                inner.news.push_back(EncryptedCommit { position, writes: (!is_large).then_some(writes) });
            }
            _ => inner.must_reload = true,
        }
        inner.behind_since = None;
    }
}

impl Inner {
    /// Returns whether the others must learn something of this daemon.
    pub(super) fn must_tell(&self, now: Duration) -> bool {
        now >= self.retry
            && self.may_tell()
            && (self.has_new_nodes
                || !self.is_awaited
                || (self.told < self.applied && !self.others.is_empty()))
    }

    /// Returns whether this daemon has all commits that it knows. Before that, the others needn't wait for it.
    pub(super) fn may_tell(&self) -> bool {
        self.applied >= self.known
    }

    /// Returns whether etcd has a commit that the watch hasn't reported.
    pub(super) fn is_behind(&self, revision: Revision) -> bool {
        self.known < revision
    }
}

/// Passes the changes of one watch to the state.
pub(super) struct Reporter {
    pub(super) state: Arc<State>,
    pub(super) watch: u64,
    pub(super) client: Arc<dyn super::EtcdClient>,
}

impl Watcher for Reporter {
    fn changed(&self, events: Vec<EtcdEvent>) {
        self.state.changed(self.watch, events, self.client.now());
    }

    fn lost(&self) {
        let mut inner = self.state.lock();
        if inner.watch == self.watch {
            inner.must_reload = true;
            drop(inner);
            self.state.signal.notify();
        }
    }
}
