//! Applies the commits that other daemons make to a store in etcd.
//!
//! A background thread waits for those commits, applies them to this daemon's nodes, and reports the applied
//! revision to the other daemons. A committing thread also applies them when its own commit conflicts with
//! another daemon's.
//!
//! The background thread also sends *heartbeats* to etcd, which renew this daemon's *read lease*: the time
//! for which the daemon may serve requests from its own state.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use strongroom_model::{Error, ReturnCode};
use strongroom_node::state::{Replica, Revision};
use strongroom_store::{Commit, Events, SharedStore};

use super::remote_commit::CommitDecoder;
use crate::ClusterError;
use crate::commit::coordinator::{CommitCoordinator, LeaderState};
use crate::records::keys::{self, META};
use crate::records::load::{Content, RecordReader, find_value};
use crate::replication::history::History;

/// How long the thread waits for events before it checks whether the state of the local nodes has changed.
const EVENTS_TIMEOUT: Duration = Duration::from_millis(250);
/// The delay after a failure to read other daemons' commits. It avoids a busy loop during an outage of etcd.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long a thread waits for etcd to deliver a commit that is known to exist. After half of this time, the
/// thread reloads the whole store.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);
/// The interval at which that thread checks for the commit. It must divide half of the timeout.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(500);

/// The thread that applies other daemons' commits. Dropping the follower stops the thread and deregisters
/// this daemon from the store, so that the commits of other daemons no longer wait for it.
pub(crate) struct Follower {
    coordinator: Arc<CommitCoordinator>,
    should_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Follower {
    /// Starts the thread, or returns `None` if the store is local. The first heartbeat is sent before this
    /// returns, so that the nodes can serve requests immediately.
    pub(crate) fn start(coordinator: &Arc<CommitCoordinator>) -> Result<Option<Self>, ClusterError> {
        let store = coordinator.store();
        let Some(shared) = store.shared() else { return Ok(None) };
        coordinator.renew_read_lease();
        shared.compare_clocks()?;

        let should_stop = Arc::new(AtomicBool::new(false));
        let spawned = thread::Builder::new().name("etcd".to_owned()).spawn({
            let coordinator = Arc::downgrade(coordinator);
            let should_stop = Arc::clone(&should_stop);
            move || run(&coordinator, &should_stop)
        });
        let thread = spawned.map_err(|error| {
            Error::new(ReturnCode::HOST_MEMORY, format!("no thread can be started: {error}"))
        })?;
        Ok(Some(Self { coordinator: Arc::clone(coordinator), should_stop, thread: Some(thread) }))
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }

        if let Some(shared) = self.coordinator.store().shared() {
            shared.leave();
        }
    }
}

fn run(coordinator: &Weak<CommitCoordinator>, should_stop: &AtomicBool) {
    while !should_stop.load(Ordering::Acquire) {
        let Some(coordinator) = coordinator.upgrade() else { return };
        if let Some(shared) = coordinator.store().shared() {
            shared.wait(EVENTS_TIMEOUT);
        }

        if !coordinator.follow() {
            thread::sleep(RETRY_DELAY);
        }
    }
}

impl CommitCoordinator {
    /// Applies what other daemons have committed, and sends a heartbeat if one is scheduled. Returns `false`
    /// if some commits couldn't be read.
    pub(crate) fn follow(&self) -> bool {
        self.store().shared().is_none_or(|shared| self.follow_store(shared))
    }

    /// Tries to renew the read lease right away, by querying etcd's latest revision and applying the commits
    /// that have arrived. [`Self::has_lost_read_lease`] shows the result.
    pub(crate) fn renew_read_lease(&self) {
        if let Some(shared) = self.store().shared() {
            shared.heartbeat_now();
            self.follow_store(shared);
        }
    }

    /// Does the work of [`Self::follow`] for a store that is known to be shared.
    fn follow_store(&self, shared: &dyn SharedStore) -> bool {
        let mut is_up_to_date = true;
        if shared.has_events() {
            let mut leader_state = self.leader_state.lock();
            if let Err(error) = self.apply_events(&mut leader_state, shared) {
                tracing::debug!("cluster {}: {error}", self.cluster_name());
                is_up_to_date = false;
            }
        }

        self.exchange_node_states(shared);
        shared.heartbeat_if_scheduled();
        is_up_to_date
    }

    /// Returns whether this daemon has no read lease, so that its state may be missing commits of other
    /// daemons. A local store needs no lease. Every request calls this method, so it must be fast.
    pub(crate) fn has_lost_read_lease(&self) -> bool {
        self.is_shared() && self.store().shared().is_some_and(|shared| !shared.is_current())
    }

    /// Applies the commits of other daemons until the state has reached `target`, a revision that etcd is
    /// known to have.
    pub(crate) fn catch_up_with_others(
        &self,
        leader_state: &mut LeaderState,
        shared: &dyn SharedStore,
        target: Revision,
    ) -> Result<(), Error> {
        let mut waited = Duration::ZERO;

        loop {
            self.apply_events(leader_state, shared)?;
            if self.read(Replica::revision) >= target {
                return Ok(());
            }

            if waited >= CATCH_UP_TIMEOUT {
                return Err(Error::new(
                    ReturnCode::DEVICE_ERROR,
                    "etcd isn't reporting the changes made by other machines: nothing was changed; try again",
                ));
            }
            if waited == CATCH_UP_TIMEOUT / 2 {
                self.reload(leader_state, shared)?;
            }

            shared.wait_for(target, CATCH_UP_INTERVAL);
            waited += CATCH_UP_INTERVAL;
        }
    }

    /// Applies the commits that the store has received. Reloads the whole store if any of them can't be
    /// applied.
    fn apply_events(&self, leader_state: &mut LeaderState, shared: &dyn SharedStore) -> Result<(), Error> {
        let Events::Commits(commits) = shared.take_events()? else {
            return self.reload(leader_state, shared);
        };

        for commit in commits {
            if !self.apply_remote_commit(leader_state, commit) {
                return self.reload(leader_state, shared);
            }
        }
        Ok(())
    }

    /// Applies a commit of another daemon, unless it has been applied already. Returns `false` if the commit
    /// can't be decrypted, or if the resulting state would differ from the other daemon's.
    fn apply_remote_commit(&self, leader_state: &mut LeaderState, commit: Commit) -> bool {
        let decoded = {
            let committed = self.committed.read();
            let stale_records = self.stale_records.read();
            let registers = self.registers.read();
            if commit.revision <= committed.revision() {
                return true;
            }

            // Adopt a new meta record first, because it holds the masking key. If the other daemon has
            // rotated that key, the rest of the commit is encrypted under the new one.
            let meta_write = commit.writes.iter().find(|write| write.key == META);
            if let Some(value) = meta_write.and_then(|write| write.value.as_ref())
                && self.adopt_remote_meta(leader_state, value).is_err()
            {
                return false;
            }

            let decoder = CommitDecoder {
                reader: RecordReader { cluster_name: self.cluster_name(), sealer: &self.sealer() },
                committed: &committed,
                stale_records: &stale_records,
                registers: &registers,
            };
            decoder.decode(commit, leader_state.fingerprint.clone())
        };

        let batch = match decoded {
            Ok(batch) => batch,
            Err(error) => {
                let cluster = self.cluster_name();
                tracing::warn!("cluster {cluster}: a change of another machine is incomplete: {error}");
                return false;
            }
        };

        let may_change_members =
            batch.internal_writes.iter().any(|write| keys::may_affect_members(&write.key));
        self.apply(leader_state, batch);
        if may_change_members {
            self.disconnect_removed_nodes();
            self.publish_members();
        }
        true
    }

    /// Switches to a meta record that another daemon has written, and to the masking keys in it.
    fn adopt_remote_meta(&self, leader_state: &mut LeaderState, stored: &[u8]) -> Result<(), Error> {
        leader_state.open_meta.update_from_store(stored);
        self.adopt_masking_keys(&leader_state.open_meta.meta)
    }

    /// Loads the whole store, and replaces the committed state if the store's state is newer.
    fn reload(&self, leader_state: &mut LeaderState, shared: &dyn SharedStore) -> Result<(), Error> {
        let snapshot = self.store().load()?;
        if snapshot.records.is_empty() {
            return Err(Error::new(ReturnCode::DEVICE_ERROR, "another machine has removed the cluster"));
        }

        if let Some(stored_meta) = find_value(&snapshot, META)
            && snapshot.revision > self.read(Replica::revision)
        {
            self.adopt_remote_meta(leader_state, stored_meta)?;
        }

        let members = self.registers.read().members.clone();
        let content = Content::read(&snapshot, self.cluster_name(), &self.sealer(), members)
            .map_err(|error| Error::new(ReturnCode::DEVICE_ERROR, error.to_string()))?;
        if content.revision > self.read(Replica::revision) {
            self.replace_state(leader_state, content);
        }

        shared.set_applied(self.read(Replica::revision));
        Ok(())
    }

    /// Replaces the committed state with `content`, and sends the complete new state to the local nodes.
    fn replace_state(&self, leader_state: &mut LeaderState, content: Content) {
        let Content { revision, records, fingerprint, registers, stale_records } = content;
        tracing::info!("cluster {}: loaded all changes up to revision {revision}", self.cluster_name());

        leader_state.fingerprint = fingerprint;
        leader_state.history = History::new(revision);
        self.last_non_logout_revision.store(revision, Ordering::Release);
        *self.committed.write() = Replica::load(revision, records);
        *self.stale_records.write() = stale_records;
        *self.registers.write() = registers;

        self.disconnect_removed_nodes();
        self.publish_members();
        let common_update = None;
        self.replicate(leader_state, revision, common_update);
    }

    /// Disconnects the local nodes that another daemon has removed from the cluster.
    fn disconnect_removed_nodes(&self) {
        let members = self.registers.read().members.nodes.clone();
        let links = self.roster.read().links.clone();

        for link in links {
            if !members.contains(&link.id()) {
                link.set_stopped();
            }
        }
    }
}
