//! Follows the commits of other daemons, if the store is in etcd.
//!
//! A thread waits for them, applies them to the nodes here, and tells the others. The queue's leader does the same when its own
//! commit loses against another.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use strongroom_model::{Error, ReturnCode};
use strongroom_node::state::{Replica, Revision, Written};
use strongroom_store::{Commit, Events, SharedStore};

use crate::ClusterError;
use crate::commit::batch::{Note, Sealed};
use crate::commit::coordinator::{CommitCoordinator, LeaderState};
use crate::records::keys::{self, META, STATE};
use crate::records::load::{Content, Reader};
use crate::records::sealer::{Fingerprint, split};
use crate::records::stale::StaleRecords;
use crate::replication::history::History;

/// How long a thread waits for news before it looks at its own nodes.
const NEWS_TIMEOUT: Duration = Duration::from_millis(250);
/// The pause after a failure to follow etcd.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long the queue's leader waits for a commit that etcd has. After half of that, it loads everything.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);

/// The thread that follows other daemons. Dropping this ends it, and leaves the cluster.
pub(crate) struct Follower {
    coordinator: Arc<CommitCoordinator>,
    ends: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Follower {
    /// Starts the thread if other daemons can use the store. When this returns, the nodes answer.
    pub(crate) fn start(coordinator: &Arc<CommitCoordinator>) -> Result<Option<Self>, ClusterError> {
        let store = coordinator.store();
        let Some(shared) = store.shared() else { return Ok(None) };
        coordinator.follow(true);
        shared.compare_clocks()?;
        let (ends, of) = (Arc::new(AtomicBool::new(false)), Arc::downgrade(coordinator));
        let stop = Arc::clone(&ends);
        let thread =
            std::thread::Builder::new().name("etcd".to_owned()).spawn(move || run(&of, &stop)).map_err(
                |error| Error::new(ReturnCode::HOST_MEMORY, format!("no thread can be started: {error}")),
            )?;
        Ok(Some(Self { coordinator: Arc::clone(coordinator), ends, thread: Some(thread) }))
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        if let Some(shared) = self.coordinator.store().shared() {
            shared.leave();
        }
    }
}

fn run(coordinator: &Weak<CommitCoordinator>, ends: &AtomicBool) {
    while !ends.load(Ordering::Acquire) {
        let Some(coordinator) = coordinator.upgrade() else { return };
        if let Some(shared) = coordinator.store().shared() {
            shared.wait(NEWS_TIMEOUT);
        }
        if !coordinator.follow(false) {
            // Not at once again, because etcd may not answer for a long time.
            std::thread::sleep(RETRY_PAUSE);
        }
    }
}

impl CommitCoordinator {
    /// Applies what other daemons have committed, and tells them. `at_once` asks etcd whether that is everything. Returns false if
    /// a commit can't be read now.
    pub(crate) fn follow(&self, at_once: bool) -> bool {
        let store = self.store();
        let Some(shared) = store.shared() else { return true };
        let mut has_all = true;
        if at_once {
            shared.heartbeat(true);
        }
        if shared.has_events() {
            let mut leader_state = self.leader_state.lock();
            if let Err(error) = self.take_news(&mut leader_state, shared) {
                tracing::debug!("cluster {}: {error}", self.cluster());
                has_all = false;
            }
        }
        self.exchange_states(shared);
        shared.heartbeat(false);
        has_all
    }

    /// Returns whether the committed state here may lack commits of other daemons. Called for each request.
    pub(crate) fn is_stale(&self) -> bool {
        self.is_shared() && self.store().shared().is_some_and(|shared| !shared.is_current())
    }

    /// Applies the commits of other daemons up to a revision that etcd has.
    pub(crate) fn catch_up_with_others(
        &self,
        leader_state: &mut LeaderState,
        shared: &dyn SharedStore,
        until: Revision,
    ) -> Result<(), Error> {
        let mut waited = Duration::ZERO;
        loop {
            self.take_news(leader_state, shared)?;
            if self.read(Replica::revision) >= until {
                return Ok(());
            }
            if waited >= CATCH_UP_TIMEOUT {
                return Err(Error::new(
                    ReturnCode::DEVICE_ERROR,
                    "etcd doesn't report the changes of other machines: nothing was changed; try again",
                ));
            }
            if waited == CATCH_UP_TIMEOUT / 2 {
                self.reload(leader_state, shared)?;
            }
            shared.wait_for(until, CATCH_UP_TIMEOUT / 8);
            waited += CATCH_UP_TIMEOUT / 8;
        }
    }

    fn take_news(&self, leader_state: &mut LeaderState, shared: &dyn SharedStore) -> Result<(), Error> {
        let is_complete = match shared.take_events()? {
            Events::Commits(commits) => commits.into_iter().all(|commit| self.receive(leader_state, commit)),
            Events::Reload => false,
        };
        if is_complete { Ok(()) } else { self.reload(leader_state, shared) }
    }

    /// Applies a commit of another daemon. Returns false if that doesn't lead to the state that the other daemon had.
    fn receive(&self, leader_state: &mut LeaderState, commit: Commit) -> bool {
        let sealed = {
            let (master, stale_records) = (self.master.read(), self.stale_records.read());
            let registers = self.registers.read();
            if commit.revision <= master.revision() {
                return true;
            }
            let meta = commit.writes.iter().find(|write| write.key == META);
            if let Some(value) = meta.and_then(|write| write.value.as_ref()) {
                leader_state.open_meta.follow(value);
                if self.adopt(&leader_state.open_meta.meta).is_err() {
                    return false;
                }
            }
            let sealed = self.read_commit(&leader_state.fingerprint, &master, &registers.versions, commit);
            sealed.map(|mut sealed| {
                // For the other daemon, nodes were disconnected that are connected here. They keep their stale records.
                let written = sealed.writes.iter().map(|write| &write.key);
                let stale: Vec<_> = written
                    .filter(|key| stale_records.iter().any(|(_, stale)| stale == *key))
                    .cloned()
                    .collect();
                sealed.replicated.extend(stale);
                sealed
            })
        };
        match sealed {
            Ok(sealed) => {
                let is_published = sealed.notes.iter().any(|note| note.key.starts_with(b"m/m"));
                self.apply(leader_state, sealed);
                if is_published {
                    self.disconnect_removed();
                    self.publish();
                }
                true
            }
            Err(error) => {
                tracing::warn!(
                    "cluster {}: a change of another machine is incomplete: {error}",
                    self.cluster()
                );
                false
            }
        }
    }

    fn read_commit(
        &self,
        fingerprint: &Fingerprint,
        master: &Replica,
        versions: &std::collections::HashMap<Vec<u8>, Revision>,
        commit: Commit,
    ) -> Result<Sealed, ClusterError> {
        let reader = Reader { name: self.cluster(), sealer: &self.sealer() };
        let mut sealed = Sealed::empty(master.revision(), commit.revision, fingerprint.clone());
        let mut state = None;
        for write in commit.writes {
            let (key, value) = (write.key, write.value);
            if key == STATE {
                state = value.map(|value| reader.open::<Fingerprint>(STATE, &value)).transpose()?;
                continue;
            }
            let node_key = keys::decode(&key);
            let old = match &node_key {
                Some(node_key) => master.version(node_key),
                None => versions.get(&key).copied(),
            };
            if let Some(old) = old {
                sealed.fingerprint.remove(reader.sealer.mark(&key, old));
            }
            let version;
            if let Some(node_key) = node_key {
                let record = value.map(|value| reader.record(&key, &value)).transpose()?;
                version = record.as_ref().map(|(version, ..)| *version);
                let record = record.map(|(.., record)| record);
                sealed.writes.push(Written {
                    key: node_key,
                    version: version.unwrap_or(commit.revision),
                    record,
                });
            } else if let Some((node, stale)) = keys::decode_stale(&key) {
                let mut stale_records = StaleRecords::default();
                version =
                    value.map(|value| reader.stale_record(&key, &value, &mut stale_records)).transpose()?;
                sealed.stale_changes.push((node, stale.clone(), stale_records.get(node, &stale).cloned()));
                // Each node gets its own version.
                sealed.replicated.push(stale);
                sealed.notes.push(Note { key: key.clone(), version, content: None });
            } else if key == META {
                // This daemon may lack the root key. The fingerprint vouches for the version.
                version = value.and_then(|value| Some(split(&value).ok()?.1));
                sealed.notes.push(Note { key: key.clone(), version, content: None });
            } else {
                let opened = value.map(|value| reader.unseal(&key, &value)).transpose()?;
                version = opened.as_ref().map(|opened| opened.version);
                let content = opened.map(|opened| (opened.format, opened.plain));
                sealed.notes.push(Note { key: key.clone(), version, content });
            }
            if let Some(version) = version {
                sealed.fingerprint.add(reader.sealer.mark(&key, version));
            }
        }
        match state {
            Some((version, state)) if version == commit.revision && state == sealed.fingerprint => Ok(sealed),
            _ => Err(ClusterError::Refused(format!("revision {} lacks records", commit.revision))),
        }
    }

    /// Loads everything, because some commits are no longer known.
    fn reload(&self, leader_state: &mut LeaderState, shared: &dyn SharedStore) -> Result<(), Error> {
        let store = self.store();
        let snapshot = store.load()?;
        if snapshot.records.is_empty() {
            return Err(Error::new(ReturnCode::DEVICE_ERROR, "another machine has removed the cluster"));
        }
        if let Some((_, value)) = snapshot.records.iter().find(|(key, _)| key == META)
            && snapshot.revision > self.read(Replica::revision)
        {
            leader_state.open_meta.follow(value);
            self.adopt(&leader_state.open_meta.meta)?;
        }
        let members = self.registers.read().members.clone();
        let content = Content::read(&snapshot, self.cluster(), &self.sealer(), members)
            .map_err(|error| Error::new(ReturnCode::DEVICE_ERROR, error.to_string()))?;
        if content.revision > self.read(Replica::revision) {
            let Content { revision, records, fingerprint, registers, stale_records } = content;
            tracing::info!("cluster {}: loaded all changes up to revision {revision}", self.cluster());
            leader_state.fingerprint = fingerprint;
            leader_state.history = History::new(revision);
            self.last_change.store(revision, Ordering::Release);
            *self.master.write() = Replica::load(revision, records);
            *self.stale_records.write() = stale_records;
            *self.registers.write() = registers;
            self.disconnect_removed();
            self.publish();
            self.spread(leader_state, revision, None);
        }
        shared.set_applied(self.read(Replica::revision));
        Ok(())
    }

    /// Disconnects the nodes here that another daemon has removed from the cluster.
    fn disconnect_removed(&self) {
        let members = self.registers.read().members.nodes.clone();
        let links = self.roster.read().links.clone();
        links.iter().filter(|link| !members.contains(&link.id())).for_each(|link| link.set_stopped());
    }
}
