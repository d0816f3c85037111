//! Moves a cluster to another store, while its nodes answer. Changes wait until that is complete.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_crypto::seal::SealingKey;
use strongroom_node::state::Replica;
use strongroom_store::{Snapshot, Store, Write};

use crate::commit::draft::Draft;
use crate::machines::follower::Follower;
use crate::records::keys::{self, BACKUP, BOOTS, HANDLES, META, RESTORING};
use crate::records::meta::OpenMeta;
use crate::records::registers::Machine;
use crate::{Cluster, ClusterError};

/// The numbers that are skipped after a loss: more than anybody assigns between two snapshots of etcd.
const SKIPPED_HANDLES: u64 = 1 << 32;
const SKIPPED_STARTS: u64 = 1000;

impl Cluster {
    /// Moves the cluster to `target`. `before_last` is called when only the last commit is missing there. If the process dies before
    /// that commit, the cluster in `target` is incomplete, and [`Cluster::open`] returns [`ClusterError::Empty`].
    ///
    /// # Errors
    ///
    /// [`ClusterError::Exists`] if the new store has another cluster; [`ClusterError::Refused`] if another machine serves nodes, and
    /// the new store is on this machine; errors of the stores. Then
    /// the cluster stays where it is.
    pub fn move_to(
        &self,
        target: Arc<dyn Store>,
        roots: &[&SealingKey],
        before_last: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), ClusterError> {
        let coordinator = &self.coordinator;
        let own = self.own_nodes();
        if let Some(shared) = target.shared() {
            // Other machines must find it in the new store from the beginning.
            let nodes = own.iter().map(|node| (*node, coordinator.address_of(*node))).collect();
            let machine = Machine { name: shared.machine().to_owned(), nodes };
            coordinator.write(Draft::note(&keys::encode_machine(shared.daemon()), &machine)?)?;
        }
        let _control = self.nodes.lock();
        {
            let mut leader_state = coordinator.leader_state.lock();
            let store = coordinator.store();
            if let Some(shared) = store.shared() {
                coordinator.catch_up_with_others(&mut leader_state, shared, 0)?;
                let members = coordinator.registers.read().members.nodes.clone();
                if let Some(other) = members.iter().find(|node| !own.contains(node)) {
                    return Err(ClusterError::Refused(format!(
                        "node {} of cluster {} runs on another machine: remove the nodes of other machines with `strongroom node \
                         remove`, then try again",
                        other.0,
                        self.name()
                    )));
                }
            }
            let snapshot = store.load()?;
            copy(&snapshot, &*target, roots, before_last)?;
            coordinator.replace_store(&target);
            if let Some(shared) = target.shared() {
                shared.set_applied(coordinator.read(Replica::revision));
            }
        }
        // The old one leaves the old store, which nothing uses any more.
        let follower = Follower::start(coordinator)?;
        let old = std::mem::replace(&mut *self.follower.lock(), follower);
        drop(old);
        if target.shared().is_none() {
            // Earlier versions know no such records.
            let versions = coordinator.registers.read().versions.clone();
            let is_of_etcd = |key: &&Vec<u8>| *key == BACKUP || keys::decode_machine(key).is_some();
            versions.keys().filter(is_of_etcd).try_for_each(|key| coordinator.write(Draft::deletion(key)))?;
        }
        coordinator.publish();
        Ok(())
    }

    /// Returns whether a store has a complete cluster.
    pub fn is_complete(snapshot: &Snapshot) -> bool {
        !snapshot.records.is_empty() && !snapshot.records.iter().any(|(key, _)| key == RESTORING)
    }

    /// Returns whether a store has nothing but what an earlier copy of this cluster left. `roots` are the
    /// present and former root keys.
    pub fn is_left_over(found: &Snapshot, cluster: &Snapshot, roots: &[&SealingKey]) -> bool {
        let meta = |snapshot: &Snapshot| {
            snapshot.records.iter().find(|(key, _)| key == META).map(|(_, value)| value.clone())
        };
        if meta(found).is_none_or(|found| meta(cluster) == Some(found)) {
            return true;
        }
        // A rotation of keys since an interrupted copy has changed the first record.
        let serial = |snapshot| Some(OpenMeta::open(roots, &meta(snapshot)?).ok()?.meta.serial);
        !Self::is_complete(found) && serial(found).is_some_and(|found| serial(cluster) == Some(found))
    }

    /// Claims a scheduled backup for this machine. Returns false if another one has made it within `interval` seconds. A cluster
    /// that only this machine can serve needs no claim.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn claim_backup(&self, now: u64, interval: u64) -> Result<bool, ClusterError> {
        let is_due = |last: u64| now.abs_diff(last) >= interval;
        if !self.is_shared() {
            return Ok(true);
        }
        if !is_due(self.coordinator.registers.read().backup) {
            return Ok(false);
        }
        self.coordinator.change_registers(|registers| {
            let is_due = is_due(registers.backup);
            let draft = if is_due { Draft::note(BACKUP, &now)? } else { Draft::default() };
            Ok((draft, is_due))
        })
    }

    /// Skips numbers that lost objects and nodes may have had, after somebody has accepted an older state.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn skip_numbers(&self) -> Result<(), ClusterError> {
        self.coordinator.change_registers(|registers| {
            let handles = registers.handles + SKIPPED_HANDLES;
            let draft =
                Draft::note(HANDLES, &handles)?.and_note(BOOTS, &(registers.boots + SKIPPED_STARTS))?;
            Ok::<_, ClusterError>((draft, ()))
        })?;
        *self.coordinator.handle_allocator.lock() = Default::default();
        Ok(())
    }

    /// Returns whether other machines can serve the cluster, because its store is in etcd.
    pub fn is_shared(&self) -> bool {
        self.coordinator.is_shared.load(Ordering::Acquire)
    }

    /// Returns whether another machine serves the cluster now.
    pub fn has_other_machines(&self) -> bool {
        let store = self.coordinator.store();
        store.shared().is_some_and(|shared| shared.others().iter().any(|other| other.is_reachable))
    }

    /// Returns why this machine must not go on with the cluster until somebody intervenes.
    pub fn stopped(&self) -> Option<String> {
        self.coordinator.store().shared()?.stopped().map(|error| error.to_string())
    }
}

/// Copies all records into a store.
fn copy(
    snapshot: &Snapshot,
    target: &dyn Store,
    roots: &[&SealingKey],
    before_last: impl FnOnce() -> Result<(), String>,
) -> Result<(), ClusterError> {
    let old = target.load()?;
    if !Cluster::is_left_over(&old, snapshot, roots) {
        return Err(ClusterError::Exists);
    }
    let mark = |value: Option<Vec<u8>>| Write { key: RESTORING.to_owned(), value };
    // What an interrupted copy left.
    let kept: BTreeSet<_> = snapshot.records.iter().map(|(key, _)| key).collect();
    let leftovers = old.records.iter().filter(|(key, _)| !kept.contains(key) && key != RESTORING);
    let leftovers = leftovers.map(|(key, _)| Write { key: key.clone(), value: None });
    target.copy(old.revision, [mark(Some(vec![1]))].into_iter().chain(leftovers).collect(), 0)?;

    let writes = snapshot.records.iter().cloned().map(|(key, value)| Write { key, value: Some(value) });
    target.batch_limit().split(writes).try_for_each(|batch| target.copy(0, batch, 0))?;
    before_last().map_err(ClusterError::Refused)?;
    target.copy(0, vec![mark(None)], snapshot.revision)?;
    if target.load()? == *snapshot {
        return Ok(());
    }
    Err(ClusterError::Refused(
        "the new store doesn't return what was written: nothing was changed".to_owned(),
    ))
}
