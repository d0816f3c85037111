//! Stopping a cluster that is being removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::BackupReason;

use super::{ClusterService, REMOVAL_GRACE, RunningNode, ServiceError};

impl ClusterService {
    /// Stops accepting calls, waits for those that were accepted, calls `last`, and removes the nodes with
    /// their addresses. If `last` fails, the cluster serves as before.
    pub(crate) fn shut_down<E: From<ServiceError>>(
        &self,
        last: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        self.shut_down_within(REMOVAL_GRACE, last)
    }

    /// Calls `end`. If that ends the cluster, the audit logs say that the daemon's owner has deleted it.
    pub(crate) fn deleting<T>(self: Arc<Self>, end: impl FnOnce() -> T) -> T {
        self.is_being_deleted.store(true, Ordering::Release);
        // The store must be closed when `end` deletes its files.
        let service = Arc::downgrade(&self);
        drop(self);
        let outcome = end();
        if let Some(service) = service.upgrade() {
            service.is_being_deleted.store(false, Ordering::Release);
        }
        outcome
    }

    /// Ends the cluster here, because another machine has removed it.
    pub(crate) fn shut_down_now(&self) -> Result<(), ServiceError> {
        self.shut_down_within(Duration::ZERO, || Ok(()))
    }

    fn shut_down_within<E: From<ServiceError>>(
        &self,
        grace: Duration,
        last: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let mut change_lock = self.change_lock()?;
        self.stop();
        let left = self.wait(Instant::now() + grace);
        if left > 0 {
            // The last backup may lack what these calls still change, so no client may see them acknowledged.
            self.sever();
            tracing::warn!(
                "cluster {}: {left} connections were still busy after {} s and were closed",
                self.cluster.name(),
                grace.as_secs()
            );
        }
        if let Err(error) = last() {
            self.open_again();
            return Err(error);
        }
        change_lock.is_removed = true;
        self.publish_quirks(false);
        if self.is_being_deleted.load(Ordering::Acquire) {
            self.record(&OwnerAction::DeleteCluster);
        }
        let node_entries = std::mem::take(&mut *self.node_entries.lock());
        for (id, node_entry) in node_entries {
            if let Some(RunningNode { node, .. }) = node_entry.running {
                self.logs.end(self.cluster.name(), &node);
            }
            self.addresses.free(self.cluster.name(), id);
        }
        // The logs of stopped nodes are still open, and Windows moves no folder with an open file.
        self.logs.settle();
        self.logs.forget(self.cluster.name(), false);
        Ok(())
    }

    /// Makes the last backup, for the `last` of [`Self::shut_down`].
    pub(crate) fn back_up_last(&self, backups: &Backups) -> Result<(), ServiceError> {
        self.make_backup(backups, BackupReason::NodeRemoved).map(drop)
    }

    /// Closes all connections. Calls that aren't answered yet never will be.
    fn sever(&self) {
        let node_entries = self.node_entries.lock();
        let running = node_entries.values().filter_map(|node_entry| node_entry.running.as_ref());
        running.for_each(|running| running.listener.connections().sever());
    }

    /// Starts listening on all nodes again.
    fn open_again(&self) {
        let ids: Vec<_> = self.node_entries.lock().keys().copied().collect();
        for id in ids {
            if let Err(problem) = self.listen_again(id) {
                tracing::error!("{} can't listen any more: {problem}", self.name_of(id));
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
        let last = || {
            drop(closed);
            let answer = asking.join().unwrap();
            assert!(answer.is_none(), "what the last backup may lack was acknowledged: {answer:?}");
            Ok(())
        };
        service.shut_down_within::<ServiceError>(Duration::ZERO, last).unwrap();
    }
}
