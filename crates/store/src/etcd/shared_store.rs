//! The [`SharedStore`] trait, through which a daemon coordinates with the other users of a store, and its
//! implementation for etcd.
//!
//! A daemon may serve requests only while it holds a *read lease*, which it renews with regular *heartbeats*
//! to etcd. It reports the revision that it has applied in a record of its own, its *presence*. A commit
//! waits for each daemon that has a presence, until that daemon has applied the commit or lost its lease.

use std::time::Duration;

use super::client::{Operation, Transaction};
use super::heartbeat::{PRESENCE_TIMEOUT, Timing};
use super::{DaemonId, EtcdStore, ProgramId, RemoteLogin};
use crate::{Revision, StoreError, Write};

/// The additional operations of a store that several daemons use.
///
/// Only one thread at a time may call [`Store::load`](crate::Store::load),
/// [`Store::commit`](crate::Store::commit) or [`Self::take_events`].
pub trait SharedStore: Send + Sync {
    /// Returns the ID of this daemon.
    fn daemon(&self) -> DaemonId;

    /// Returns the host name of this machine.
    fn machine(&self) -> &str;

    /// Returns whether [`Self::take_events`] has something to return.
    fn has_events(&self) -> bool;

    /// Returns what other daemons have committed since the last `load`, `commit` or `take_events`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if a record has a key that this store didn't write.
    fn take_events(&self) -> Result<Events, StoreError>;

    /// Waits until [`Self::take_events`] or [`Self::heartbeat_if_scheduled`] has work to do, or until
    /// `timeout` has passed.
    fn wait(&self, timeout: Duration);

    /// Waits until the commits up to `revision` have arrived from etcd, or until `timeout` has passed.
    fn wait_for(&self, revision: Revision, timeout: Duration);

    /// Records that this daemon has applied all changes up to `revision`.
    fn set_applied(&self, revision: Revision);

    /// Sends a heartbeat, which renews this daemon's read lease, and reports the applied revision to the
    /// other daemons if necessary.
    fn heartbeat_now(&self);

    /// Like [`Self::heartbeat_now`], but does nothing unless the heartbeat interval has passed, or this
    /// daemon has something new to report.
    fn heartbeat_if_scheduled(&self);

    /// Compares this machine's clock with the clocks of the other machines. Call this once, after the first
    /// heartbeat.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if this clock differs from all others by more than a minute.
    fn compare_clocks(&self) -> Result<(), StoreError>;

    /// Returns whether this daemon holds a read lease, which guarantees that it has applied every
    /// acknowledged commit. The check takes about 50 ns.
    fn is_current(&self) -> bool;

    /// Waits until every other daemon has applied `revision`, or has stopped serving from an older state.
    fn sync(&self, revision: Revision);

    /// Makes the logouts of a client `program` wait for this daemon. Call this before serving a program that
    /// has logged in at another daemon.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't respond.
    fn register_remote_login(&self, program: ProgramId) -> Result<RemoteLogin, StoreError>;

    /// Like [`Self::sync`], for a revision that logs out `program`. It waits fully for the `issuer`, at which
    /// the program logged in, and for the daemons that have registered it as a remote login. It waits only
    /// briefly for all other daemons.
    fn sync_logout(&self, revision: Revision, program: ProgramId, issuer: DaemonId);

    /// Returns the other daemons that use the store.
    fn others(&self) -> Vec<OtherDaemon>;

    /// Returns whether this daemon is the leader, which runs the tasks that only one daemon should run. The
    /// leader is the reachable daemon with the lowest ID. Two daemons can briefly both consider themselves
    /// the leader.
    fn leads(&self) -> bool {
        self.others().iter().all(|other| !other.is_reachable || other.id > self.daemon())
    }

    /// Publishes the encoded state of this daemon's nodes, which other daemons see as [`OtherDaemon::nodes`].
    fn set_nodes(&self, nodes: Vec<u8>);

    /// Stops serving from the store and deregisters this daemon, so that other daemons no longer wait for it.
    fn leave(&self);

    /// Returns the error if this daemon has stopped using the store, and needs an operator's intervention.
    fn stopped(&self) -> Option<StoreError>;
}

/// What other daemons have committed, as returned by [`SharedStore::take_events`].
#[derive(Debug)]
pub enum Events {
    /// The commits of other daemons, in order.
    Commits(Vec<Commit>),
    /// Some commits aren't available individually, so the caller must reload the whole store.
    Reload,
}

/// A commit of another daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The store's revision after the commit.
    pub revision: Revision,
    /// The last write of each record that the commit changed.
    pub writes: Vec<Write>,
}

/// Another daemon that uses the same store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherDaemon {
    /// The daemon's ID.
    pub id: DaemonId,
    /// Whether the daemon is sending heartbeats to etcd, so that commits wait for it.
    pub is_reachable: bool,
    /// The bytes that the daemon has published with [`SharedStore::set_nodes`].
    pub nodes: Vec<u8>,
}

impl SharedStore for EtcdStore {
    fn daemon(&self) -> DaemonId {
        self.daemon
    }

    fn machine(&self) -> &str {
        &self.machine
    }

    fn has_events(&self) -> bool {
        self.state.lock().has_events()
    }

    fn take_events(&self) -> Result<Events, StoreError> {
        let Some(pending) = self.state.lock().take_pending_commits() else { return Ok(Events::Reload) };

        let mut commits = Vec::with_capacity(pending.len());
        for commit in pending {
            let mut writes = Vec::new();
            // `writes` is always `Some` here, because a large commit causes a reload instead.
            for Write { key, value } in commit.writes.into_iter().flatten() {
                writes.push(Write { key: self.decrypt_key(&key)?, value });
            }
            commits.push(Commit { revision: commit.position.revision, writes });
        }
        Ok(Events::Commits(commits))
    }

    fn wait(&self, timeout: Duration) {
        let seen_count = self.state.signal.count();
        let now = self.client.now();

        let until_heartbeat = {
            let inner = self.state.lock();
            if inner.has_events() || inner.must_report(now) {
                return;
            }
            inner.next_heartbeat.saturating_sub(now)
        };
        self.wait_for_signal(seen_count, timeout.min(until_heartbeat));
    }

    fn wait_for(&self, revision: Revision, timeout: Duration) {
        let deadline = self.client.now() + timeout;
        loop {
            let seen_count = self.state.signal.count();
            let now = self.client.now();

            let inner = self.state.lock();
            if now >= deadline || inner.must_reload || !inner.is_behind(revision) {
                return;
            }
            drop(inner);

            self.wait_for_signal(seen_count, deadline - now);
        }
    }

    fn set_applied(&self, revision: Revision) {
        let mut inner = self.state.lock();
        inner.applied = inner.applied.max(revision);
        self.state.update_lease(&inner);
        let must_report = inner.must_report(self.client.now());
        drop(inner);

        // Wake the thread that sends the heartbeats.
        if must_report {
            self.state.signal.notify();
        }
    }

    fn heartbeat_now(&self) {
        self.send_heartbeat(Timing::Now);
    }

    fn heartbeat_if_scheduled(&self) {
        self.send_heartbeat(Timing::IfScheduled);
    }

    fn compare_clocks(&self) -> Result<(), StoreError> {
        self.check_clock_skew()
    }

    fn is_current(&self) -> bool {
        self.state.has_lease(self.client.now())
    }

    fn sync(&self, revision: Revision) {
        self.sync_except(&[], revision, self.client.now());
    }

    fn register_remote_login(&self, program: ProgramId) -> Result<RemoteLogin, StoreError> {
        self.add_remote_login(program)
    }

    fn sync_logout(&self, revision: Revision, program: ProgramId, issuer: DaemonId) {
        self.sync_for_program(revision, program, issuer);
    }

    fn others(&self) -> Vec<OtherDaemon> {
        let now = self.client.now();
        let inner = self.state.lock();

        let others = inner.peers.iter().map(|(id, peer)| {
            // A daemon that has stopped updating its presence counts as dead, unless etcd is full. In that
            // case even a live daemon can't write.
            let is_dead = !inner.is_full && now >= peer.last_seen + PRESENCE_TIMEOUT;
            let is_reachable = !peer.presence.is_excluded && !is_dead;
            OtherDaemon { id: *id, is_reachable, nodes: peer.presence.nodes.clone() }
        });
        others.collect()
    }

    fn set_nodes(&self, nodes: Vec<u8>) {
        let mut inner = self.state.lock();
        inner.nodes = nodes;
        inner.must_publish = true;
        drop(inner);

        self.state.signal.notify();
    }

    fn leave(&self) {
        // Stop serving requests before deregistering in etcd. Once this daemon is deregistered, other daemons
        // acknowledge commits without waiting for it, so it could otherwise serve outdated data.
        let mut inner = self.state.lock();
        let presence_revision = inner.presence_revision;
        self.state.close(&mut inner);
        drop(inner);

        let transaction = Transaction {
            when: vec![(self.keys.own_presence.clone(), presence_revision)],
            then: vec![
                Operation::Delete(self.keys.own_presence.clone()),
                Operation::Delete(self.keys.remote_logins(self.daemon)),
            ],
            ..Transaction::default()
        };

        // A failure can be ignored. The next commit of another daemon then waits for this daemon in vain, and
        // marks it as excluded, so that later commits don't wait.
        let _ = self.client.transact(&transaction);
    }

    fn stopped(&self) -> Option<StoreError> {
        self.state.lock().stopped.clone()
    }
}
