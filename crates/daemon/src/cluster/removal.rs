//! Shuts down a cluster that is being removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::BackupReason;

use super::{ClusterService, REMOVAL_GRACE, RunningNode, ServiceError};

impl ClusterService {
    /// Stops accepting calls, waits for the calls in progress, runs `last_step`, and then removes the nodes
    /// and frees their addresses. If `last_step` fails, the cluster serves its clients again.
    pub(crate) fn shut_down<E: From<ServiceError>>(
        &self,
        last_step: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        self.shut_down_within(REMOVAL_GRACE, last_step)
    }

    /// Runs `remove`. If `remove` shuts the cluster down, the audit logs record the shutdown as a deletion by
    /// the daemon's owner.
    pub(crate) fn audit_as_deletion<T>(self: Arc<Self>, remove: impl FnOnce() -> T) -> T {
        self.is_being_deleted.store(true, Ordering::Release);

        // Keep only a weak reference, because the store must be closed when `remove` deletes its files.
        let service = Arc::downgrade(&self);
        drop(self);
        let outcome = remove();

        if let Some(service) = service.upgrade() {
            service.is_being_deleted.store(false, Ordering::Release);
        }
        outcome
    }

    /// Shuts the cluster down without waiting for calls, because another machine has removed it.
    pub(crate) fn shut_down_now(&self) -> Result<(), ServiceError> {
        self.shut_down_within(Duration::ZERO, || Ok(()))
    }

    fn shut_down_within<E: From<ServiceError>>(
        &self,
        grace: Duration,
        last_step: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let mut change_lock = self.change_lock()?;

        self.drain(grace);
        if let Err(error) = last_step() {
            self.resume_listening();
            return Err(error);
        }

        change_lock.is_removed = true;
        self.update_quirks_file(None);
        if self.is_being_deleted.load(Ordering::Acquire) {
            self.record_action(&OwnerAction::DeleteCluster);
        }

        let node_entries = std::mem::take(&mut *self.node_entries.lock());
        for (id, node_entry) in node_entries {
            if let Some(RunningNode { node, .. }) = node_entry.running {
                self.logs.end(self.cluster.name(), &node);
            }
            self.addresses.free(self.cluster.name(), id);
        }

        // Close the logs that stopped nodes still have open, because Windows can't move a directory with an
        // open file.
        self.logs.sync();
        let delete_files = false;
        self.logs.remove_cluster(self.cluster.name(), delete_files);
        Ok(())
    }

    /// Stops accepting calls, waits up to `grace` for the calls in progress, and closes any remaining
    /// connections.
    fn drain(&self, grace: Duration) {
        self.stop();

        let busy = self.wait(Instant::now() + grace);
        if busy > 0 {
            // Close the connections, so that no client receives a response to these calls. Their changes may
            // be missing from the last backup, and so must not be acknowledged.
            self.close_connections();
            tracing::warn!(
                "cluster {}: {busy} connections were still busy after {} s and were closed",
                self.cluster.name(),
                grace.as_secs()
            );
        }
    }

    /// Creates the cluster's last backup. Call this only from the `last_step` of [`Self::shut_down`], which
    /// holds the change lock.
    pub(crate) fn create_last_backup(&self, backups: &Backups) -> Result<(), ServiceError> {
        self.create_backup(backups, BackupReason::NodeRemoved).map(drop)
    }

    /// Closes all connections. Calls in progress never get a response.
    fn close_connections(&self) {
        for running in self.node_entries.lock().values().filter_map(|entry| entry.running.as_ref()) {
            running.listener.connections().sever();
        }
    }

    /// Restarts the listeners of all nodes after a failed removal.
    fn resume_listening(&self) {
        for id in self.node_ids() {
            if let Err(problem) = self.listen_again(id) {
                tracing::error!("{} can't listen any more: {problem}", self.describe_node(id));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use parking_lot::Mutex;
    use strongroom_cluster::{Cluster, CreateOptions, SystemClock};
    use strongroom_crypto::password::HashCost;
    use strongroom_crypto::seal::SealingKey;
    use strongroom_daemon_audit::Logs;
    use strongroom_daemon_home::Home;
    use strongroom_model::{Blob, NodeId, Profile};
    use strongroom_store::{MemoryStore, Revision, Snapshot, Store, StoreError};
    use strongroom_wire::Request;

    use super::*;
    use crate::cluster::addresses::{Addresses, Network};
    use crate::cluster::test_client::Client;

    /// A store that commits when the test allows it.
    #[derive(Default)]
    struct Slow {
        memory: MemoryStore,
        gate: Mutex<()>,
    }

    impl Store for Slow {
        fn copy(
            &self,
            base: Revision,
            writes: Vec<strongroom_store::Write>,
            revision: Revision,
        ) -> Result<(), StoreError> {
            self.memory.copy(base, writes, revision)
        }

        fn load(&self) -> Result<Snapshot, StoreError> {
            self.memory.load()
        }

        fn commit(
            &self,
            base: Revision,
            changes: &[Vec<strongroom_store::Write>],
        ) -> Result<Revision, StoreError> {
            let _open = self.gate.lock();
            self.memory.commit(base, changes)
        }
    }

    #[test]
    fn a_call_that_is_cut_off_is_not_acknowledged_after_the_last_backup() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let (store, root) = (Arc::new(Slow::default()), SealingKey::generate());
        let options = CreateOptions {
            name: "default".to_owned(),
            label: None,
            nodes: 1,
            first_node: 0,
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            officer_password: None,
            officers: Default::default(),
            crypto_users: Vec::new(),
            uninitialized: true,
            password_reset: None,
            certificates: Default::default(),
        };
        let cluster = Cluster::create(
            Arc::<Slow>::clone(&store),
            &options,
            &root,
            Arc::new(SystemClock),
            HashCost::Fast,
        )
        .unwrap();
        let logs = Arc::new(Logs::new(&home, &root).unwrap());
        let addresses = Arc::new(Addresses::open(&home, Network::default()).unwrap());
        let service =
            ClusterService::start(&home, cluster, false, &Arc::default(), &logs, &addresses).unwrap();

        let mut client = Client::connect(&home.socket("default", NodeId(0)));
        let closed = store.gate.lock();
        let asking = thread::spawn(move || {
            client.ask(Request::InitToken { password: Blob::from(*b"password"), label: "t".to_owned() })
        });
        while service.status().nodes[0].requests == 0 {
            thread::sleep(Duration::from_millis(1));
        }
        let last_step = || {
            drop(closed);
            let answer = asking.join().unwrap();
            assert!(answer.is_none(), "what the last backup may lack was acknowledged: {answer:?}");
            Ok(())
        };
        service.shut_down_within::<ServiceError>(Duration::ZERO, last_step).unwrap();
    }
}
