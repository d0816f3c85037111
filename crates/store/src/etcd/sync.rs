//! Waits until the other daemons have applied a commit, or can no longer serve the state from before it.
//!
//! Each daemon reports the revision that it has applied in its *presence* record. It may serve requests only
//! while it holds a *read lease*, which it must renew every few seconds (see `heartbeat.rs`).
//!
//! A daemon that doesn't report a commit in time is marked as *excluded* in its presence. An excluded daemon
//! can't renew its read lease until it has written a new presence. So once [`LEASE_EXPIRY`] has passed, later
//! commits don't have to wait for that daemon.

use std::time::Duration;

use strongroom_formats::v2::Presence;

use super::client::*;
use super::heartbeat::LEASE_EXPIRY;
use super::keys::encode;
use super::state::{Inner, Peer, UnsyncedLogout};
use super::{DaemonId, EtcdStore, ProgramId};
use crate::Revision;

/// How long a commit waits for another daemon before it excludes that daemon.
const EXCLUSION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a logout waits for all daemons before it queries etcd for those that may serve the client.
/// Healthy daemons report a commit well within this time.
const LOGOUT_FAST_PATH_TIMEOUT: Duration = Duration::from_millis(50);

impl EtcdStore {
    /// Waits until no daemon can serve the client `program` from a state before its logout at `revision`.
    /// `issuer` is the daemon at which the program logged in.
    pub(super) fn sync_for_program(&self, revision: Revision, program: ProgramId, issuer: DaemonId) {
        let committed_at = self.client.now();
        if self.try_sync_until(revision, committed_at + LOGOUT_FAST_PATH_TIMEOUT) {
            return;
        }

        // Let a later heartbeat exclude the daemons that are skipped below, if they still lag by then.
        let logout = UnsyncedLogout { revision, exclude_at: committed_at + EXCLUSION_TIMEOUT };
        self.state.lock().unsynced_logout.get_or_insert(logout);

        // Don't wait for the daemons that don't list the program among their remote logins. Always wait for
        // `issuer`: the program logged in there, so that daemon serves it without listing it.
        let mut skipped = self.daemons_without_login(program, revision);
        skipped.retain(|id| *id != issuer);
        self.sync_except(&skipped, revision, committed_at);
    }

    /// Waits until all daemons that aren't excluded have applied `revision`, or until `deadline`. Returns
    /// `true` if no daemon, not even an excluded one, can still serve an older state.
    fn try_sync_until(&self, revision: Revision, deadline: Duration) -> bool {
        loop {
            let seen_count = self.state.signal.count();
            let now = self.client.now();

            let inner = self.state.lock();
            if now >= deadline
                || inner.lagging_peers(revision, now).all(|(_, peer)| peer.presence.is_excluded)
            {
                return inner.lagging_peers(revision, now).next().is_none();
            }
            drop(inner);

            self.wait_for_signal(seen_count, deadline - now);
        }
    }

    /// Waits until every daemon except those in `skipped` has applied `revision`, or has lost its read lease.
    /// `committed_at` is a time at which the revision had already been committed.
    pub(super) fn sync_except(&self, skipped: &[DaemonId], revision: Revision, committed_at: Duration) {
        let exclude_at = committed_at + EXCLUSION_TIMEOUT;
        let leases_expire_at = committed_at + LEASE_EXPIRY;
        let mut has_excluded = false;

        loop {
            let seen_count = self.state.signal.count();
            let now = self.client.now();
            let lagging = self.state.lock().copy_lagging_peers(revision, now, skipped);
            if lagging.is_empty() || now >= leases_expire_at {
                return;
            }

            if !has_excluded && now >= exclude_at {
                has_excluded = true;
                self.exclude(lagging);
                continue;
            }

            // No signal arrives when the lease of an excluded daemon expires, so wake up at that time too.
            let deadline = if has_excluded { leases_expire_at } else { exclude_at };
            let wake_at =
                lagging.iter().filter_map(|(_, peer)| peer.lease_expiry()).fold(deadline, Duration::min);
            self.wait_for_signal(seen_count, wake_at.saturating_sub(now));
        }
    }

    /// Excludes the daemons that a logout didn't wait for, if they still haven't applied it. Later commits
    /// then don't have to wait for those daemons.
    pub(super) fn exclude_peers_missing_logout(&self) {
        let now = self.client.now();
        let lagging = {
            let mut inner = self.state.lock();
            let Some(logout) = inner.unsynced_logout.take_if(|logout| now >= logout.exclude_at) else {
                return;
            };
            inner.copy_lagging_peers(logout.revision, now, &[])
        };
        self.exclude(lagging);
    }

    /// Marks each of `peers` as excluded in its presence, unless it is excluded already.
    fn exclude(&self, peers: Vec<(DaemonId, Peer)>) {
        for (id, peer) in peers {
            if peer.presence.is_excluded {
                continue;
            }

            let key = self.keys.presence(id);
            let transaction = Transaction {
                when: vec![(key.clone(), peer.mod_revision)],
                then: vec![
                    Operation::Put(key, encode(&Presence { is_excluded: true, ..peer.presence })),
                    Operation::GetAll(self.keys.presence_prefix.clone()),
                ],
                // If the peer has written a new presence meanwhile, read it. This daemon's watch may not have
                // delivered it yet.
                otherwise: vec![Operation::GetAll(self.keys.presence_prefix.clone())],
                ..Transaction::default()
            };

            // A failure can be ignored, because the commit then waits until the peer's lease has expired.
            let Ok(response) = self.client.transact(&transaction) else { continue };
            if response.succeeded {
                tracing::warn!(
                    "daemon {id} doesn't report whether it has the latest changes: commits no longer wait for it"
                );
            }

            let now = self.client.now();
            self.state.update_peers(&mut self.state.lock(), &response.records, now);
        }
    }
}

impl Inner {
    /// Returns the daemons that may still serve requests from a state before `revision`.
    fn lagging_peers(&self, revision: Revision, now: Duration) -> impl Iterator<Item = (&DaemonId, &Peer)> {
        self.peers.iter().filter(move |(_, peer)| peer.presence.applied < revision && peer.may_serve(now))
    }

    /// Returns a copy of [`Self::lagging_peers`] without the `skipped` daemons, for use after the lock is
    /// released.
    fn copy_lagging_peers(
        &self,
        revision: Revision,
        now: Duration,
        skipped: &[DaemonId],
    ) -> Vec<(DaemonId, Peer)> {
        self.lagging_peers(revision, now)
            .filter(|(id, _)| !skipped.contains(id))
            .map(|(id, peer)| (*id, peer.clone()))
            .collect()
    }
}

impl Peer {
    /// Returns whether the daemon may hold a read lease at `now`.
    fn may_serve(&self, now: Duration) -> bool {
        !self.presence.is_starting && self.lease_expiry().is_none_or(|expiry| now < expiry)
    }

    /// Returns when the read lease of an excluded daemon has certainly expired, or `None` if it isn't
    /// excluded.
    fn lease_expiry(&self) -> Option<Duration> {
        self.excluded_since.map(|since| since + LEASE_EXPIRY)
    }
}
