//! Heartbeats, with which a daemon renews its read lease and reports its progress to the other daemons.
//!
//! Every second, a daemon queries etcd for the store's latest revision. If the daemon has applied that
//! revision, it holds a *read lease*: it may serve requests for [`READ_LEASE`], counted from the moment at
//! which it sent the query. After a commit, a daemon can therefore serve the older state for at most that
//! long.
//!
//! A heartbeat can also write the daemon's *presence*, a record that contains the revision that the daemon
//! has applied. A committing daemon waits until all presences show its commit, or the leases have expired. It
//! marks a daemon that is too slow as *excluded*, so that later commits don't wait for it (`sync.rs`).
//!
//! Each heartbeat also checks two other records of this daemon. The *checkpoint* reveals that etcd was
//! restored from a snapshot (`history.rs`). The *fence* reveals that another process uses this daemon's ID
//! (`commits.rs`).

use std::time::Duration;

use strongroom_formats::v2::{Fence, Presence};

use super::client::*;
use super::keys::{decode, encode};
use super::state::{HeadQuery, Inner};
use super::{EtcdStore, READ_LEASE};
use crate::Revision;

/// The interval at which a daemon asks etcd for the latest revision.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a daemon rewrites its presence even if it has nothing new to report.
pub(super) const PRESENCE_INTERVAL: Duration = Duration::from_secs(5);
/// A daemon that hasn't written its presence for this long counts as dead, even if no commit has waited for
/// it.
pub(super) const PRESENCE_TIMEOUT: Duration = PRESENCE_INTERVAL.saturating_mul(3);
/// How far the clocks of two machines may drift apart during one [`READ_LEASE`].
const MAX_CLOCK_DRIFT: Duration = Duration::from_millis(250);
/// The time after which another daemon's read lease has certainly expired, allowing for clock drift.
pub(super) const LEASE_EXPIRY: Duration = READ_LEASE.saturating_add(MAX_CLOCK_DRIFT);
/// How long the daemon assumes a stale read when etcd reports lower revisions than before. If the revisions
/// stay lower for longer, the daemon concludes that etcd was restored from a snapshot.
///
/// Reads are requested as linearizable, but the store doesn't depend on every server version honoring that.
const STALE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long etcd's watch may take to deliver a commit before the daemon reloads the whole store instead.
const WATCH_TIMEOUT: Duration = Duration::from_secs(2);

/// The message of a daemon that stops because etcd's revisions went backward, although its checkpoint is
/// intact. The daemon can't continue, because its watch and its transaction conditions rely on those
/// revisions.
pub(super) const ROLLBACK_MESSAGE: &str = "etcd has lost records of this daemon, probably because it was restored from a recent \
     snapshot. Run `strongroom down` and `strongroom up`, which checks whether any change is missing";

/// When to send a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    Now,
    /// Only if the heartbeat interval has passed, or this daemon has something new to report.
    IfScheduled,
}

/// A heartbeat that is about to be sent.
struct Heartbeat {
    known: KnownRevisions,
    /// Whether the heartbeat writes the presence, in addition to reading the latest revision.
    writes_presence: bool,
    /// Whether the heartbeat has cleared [`Inner::must_publish`], which must be set again if the write fails.
    took_must_publish: bool,
}

/// The revisions that this daemon knew before it sent a heartbeat. The response is compared with these
/// values, because other threads can advance the fields of the same names in [`Inner`] meanwhile.
#[derive(Clone, Copy)]
struct KnownRevisions {
    latest_commit: Revision,
    applied: Revision,
    checkpointed_revision: Revision,
    checkpoint_revision: EtcdRevision,
    fence_revision: EtcdRevision,
    presence_revision: EtcdRevision,
    latest_etcd_revision: EtcdRevision,
}

impl EtcdStore {
    /// Sends a heartbeat, and updates the read lease from the response. A failure only schedules a retry.
    pub(super) fn send_heartbeat(&self, timing: Timing) {
        let sent_at = self.client.now();
        let Some(heartbeat) = self.state.lock().prepare_heartbeat(timing, sent_at) else { return };

        let mut result = if heartbeat.writes_presence {
            self.write_presence(heartbeat.known)
        } else {
            self.read_only_heartbeat()
        };
        let succeeded = result.as_ref().is_ok_and(|response| response.succeeded);
        if !succeeded {
            self.schedule_retry(&heartbeat, sent_at);
        }

        // A full etcd rejects the heartbeat's write, so fall back to only reading. That is enough to renew
        // the read lease, because a full etcd also rejects all commits.
        let is_full = matches!(result, Err(EtcdError::Full));
        self.record_full(is_full);
        if is_full {
            result = self.read_only_heartbeat();
        }

        let response = match result {
            Ok(response) => response,
            Err(error) => {
                tracing::debug!("etcd: {error}");
                return;
            }
        };
        if !self.is_usable(&response, heartbeat.known) {
            return;
        }

        if heartbeat.writes_presence && succeeded {
            self.record_presence_written(&response, heartbeat.known);
        }
        self.process_response(&response, sent_at, heartbeat.known);
        self.exclude_peers_missing_logout();
    }

    /// Returns whether `response` shows that the other daemons wait for this daemon when they commit.
    pub(super) fn is_awaited(&self, response: &TxnResponse) -> bool {
        let Some(record) = response.record(&self.keys.own_presence) else { return false };
        decode::<Presence>(&record.value).is_ok_and(|own| !own.is_excluded && own.start == self.start_id)
    }

    /// Returns a new presence for this daemon, which reports `applied` as its last applied revision.
    pub(super) fn presence(&self, applied: Revision) -> Presence {
        Presence {
            start: self.start_id,
            applied,
            is_excluded: false,
            is_starting: false,
            clock: self.client.unix_time(),
            place: self.place.clone(),
            nodes: self.state.lock().nodes.clone(),
        }
    }

    fn read_only_heartbeat(&self) -> Result<TxnResponse, EtcdError> {
        self.client.transact(&Transaction { then: self.heartbeat_reads(), ..Transaction::default() })
    }

    /// Writes a new presence, and performs the heartbeat's reads in the same transaction.
    fn write_presence(&self, known: KnownRevisions) -> Result<TxnResponse, EtcdError> {
        let response = self.client.transact(&self.presence_transaction(known, known.presence_revision))?;

        // Don't retry unless etcd has a newer presence than the known one. An older presence indicates a
        // restored snapshot, and overwriting it would hide that.
        let current_revision = response.mod_revision(&self.keys.own_presence);
        if response.succeeded || current_revision <= known.presence_revision {
            return Ok(response);
        }

        // The presence is newer than expected: another daemon has excluded this one, or the response to an
        // earlier write was lost. Retry against the current presence.
        self.client.transact(&self.presence_transaction(known, current_revision))
    }

    /// Returns the reads that every heartbeat performs.
    fn heartbeat_reads(&self) -> Vec<Operation> {
        let mut reads = vec![
            Operation::Get(self.keys.head.clone()),
            Operation::Get(self.keys.fence.clone()),
            Operation::GetAll(self.keys.presence_prefix.clone()),
        ];
        reads.extend(self.history_reads());
        reads
    }

    /// Returns a heartbeat that replaces this daemon's presence, provided that etcd last modified the
    /// presence at `expected_revision`.
    fn presence_transaction(&self, known: KnownRevisions, expected_revision: EtcdRevision) -> Transaction {
        let key = self.keys.own_presence.clone();
        let mut writes = vec![Operation::Put(key.clone(), encode(&self.presence(known.applied)))];
        if known.needs_checkpoint() {
            writes.push(self.put_checkpoint());
        }

        let reads = self.heartbeat_reads();
        Transaction {
            // The condition keeps a delayed request from overwriting a presence that was written after it.
            when: vec![(key, expected_revision)],
            not_before: vec![(self.checkpoint_key.clone(), known.checkpoint_revision)],
            then: [writes, reads.clone()].concat(),
            otherwise: reads,
        }
    }

    /// Schedules an early retry of a failed heartbeat, so that a short outage doesn't cost the read lease.
    fn schedule_retry(&self, heartbeat: &Heartbeat, sent_at: Duration) {
        let mut inner = self.state.lock();
        inner.retry_at = self.client.now() + HEARTBEAT_INTERVAL / 4;
        inner.next_heartbeat = inner.retry_at;
        inner.next_presence_write = sent_at;
        inner.must_publish |= heartbeat.took_must_publish;
    }

    /// Records whether etcd is full.
    fn record_full(&self, is_full: bool) {
        let now = self.client.now();
        let mut inner = self.state.lock();

        // No daemon could write its presence while etcd was full. Restart their timeouts, so that they don't
        // count as dead.
        if inner.is_full && !is_full {
            for peer in inner.peers.values_mut() {
                peer.last_seen = now;
            }
        }
        inner.is_full = is_full;
    }

    /// Returns whether a heartbeat's response can be used. It can't if etcd may be missing changes that this
    /// daemon has acknowledged, or if another process has taken over this daemon's ID. A confirmed loss or
    /// takeover also stops the store.
    fn is_usable(&self, response: &TxnResponse, known: KnownRevisions) -> bool {
        // Check for a restored snapshot first. Its fence record can date from an earlier start of this
        // daemon, so the check below would wrongly report that another process has taken over this daemon's
        // ID.
        if !matches!(self.continues_history(response, known.checkpoint_revision), Ok(true)) {
            return false;
        }

        // Accept a missing fence here. It indicates an older state of etcd, which `process_response` handles.
        let Some(fence) = response.record(&self.keys.fence) else { return true };
        let is_own_fence = decode::<Fence>(&fence.value).is_ok_and(|fence| fence.start == self.start_id);
        is_own_fence || self.verify_fence(Some(fence)).is_ok()
    }

    /// Records that etcd has stored a presence that reports `known.applied` to the other daemons.
    fn record_presence_written(&self, response: &TxnResponse, known: KnownRevisions) {
        {
            let mut inner = self.state.lock();
            inner.reported = inner.reported.max(known.applied);
        }

        if known.needs_checkpoint()
            && let Err(error) = self.record_checkpoint(response.revision, known.applied)
        {
            tracing::warn!("{error}");
        }
    }

    /// Updates the state and the read lease from the response to a heartbeat that was sent at `sent_at`.
    fn process_response(&self, response: &TxnResponse, sent_at: Duration, known: KnownRevisions) {
        let now = self.client.now();
        let revision = self.head_revision(response).unwrap_or(0);
        let presence_revision = response.mod_revision(&self.keys.own_presence);
        let is_stale = revision < known.latest_commit.max(known.applied)
            || response.revision < known.latest_etcd_revision
            || response.mod_revision(&self.keys.fence) < known.fence_revision
            || presence_revision < known.presence_revision;

        let mut inner = self.state.lock();
        if is_stale {
            let since = *inner.stale_since.get_or_insert(now);
            if now >= since + STALE_RESPONSE_TIMEOUT {
                self.state.stop(&mut inner, ROLLBACK_MESSAGE.to_owned());
            }
            return;
        }

        inner.stale_since = None;
        inner.loss_revision = response.mod_revision(&self.keys.loss);
        inner.latest_etcd_revision = inner.latest_etcd_revision.max(response.revision);
        inner.presence_revision = presence_revision;
        self.state.update_peers(&mut inner, &response.records, now);

        // Renew the lease only if the other daemons wait for this one. Otherwise they could acknowledge a
        // commit while this daemon still serves the older state.
        inner.is_awaited = self.is_awaited(response);
        if inner.is_awaited {
            inner.last_query = Some(HeadQuery { sent_at, revision });
            self.state.update_lease(&inner);
        }

        // A watch can stall indefinitely without reporting an error, so fall back to a reload.
        if inner.is_behind(revision) {
            let since = *inner.behind_since.get_or_insert(now);
            inner.must_reload |= now >= since + WATCH_TIMEOUT;
        }

        drop(inner);
        self.state.signal.notify();
    }
}

impl Inner {
    /// Decides whether to send a heartbeat at `now`. If so, schedules the next one, and returns what to send.
    fn prepare_heartbeat(&mut self, timing: Timing, now: Duration) -> Option<Heartbeat> {
        let must_report = self.must_report(now);
        let is_scheduled = timing == Timing::Now || must_report || now >= self.next_heartbeat;
        if self.stopped.is_some() || !is_scheduled {
            return None;
        }
        self.next_heartbeat = now + HEARTBEAT_INTERVAL;

        let writes_presence = must_report || (now >= self.next_presence_write && self.may_report());
        let mut took_must_publish = false;
        if writes_presence {
            took_must_publish = std::mem::take(&mut self.must_publish);
            self.next_presence_write = now + PRESENCE_INTERVAL;
        }

        let known = KnownRevisions {
            latest_commit: self.latest_commit,
            applied: self.applied,
            checkpointed_revision: self.checkpointed_revision,
            checkpoint_revision: self.checkpoint_revision,
            fence_revision: self.fence_revision,
            presence_revision: self.presence_revision,
            latest_etcd_revision: self.latest_etcd_revision,
        };
        Some(Heartbeat { known, writes_presence, took_must_publish })
    }
}

impl KnownRevisions {
    /// Returns whether the checkpoint must be rewritten, because the new presence acknowledges commits that
    /// the last checkpoint doesn't cover.
    const fn needs_checkpoint(self) -> bool {
        self.applied > self.checkpointed_revision
    }
}
