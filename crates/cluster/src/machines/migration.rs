//! Moves a running cluster to another store, such as from the home directory into etcd. The nodes keep
//! serving requests during the move, but changes wait until it is complete.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_model::NodeId;
use strongroom_node::state::Replica;
use strongroom_store::{SharedStore, Snapshot, Store, Write};

use super::follower::Follower;
use crate::commit::draft::Draft;
use crate::records::keys::{self, BACKUP, META, RESTORING};
use crate::records::load::find_value;
use crate::records::meta::OpenMeta;
use crate::records::registers::Machine;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// Moves the cluster to the store `target`.
    ///
    /// `before_last_commit` is called when only the final commit to `target` remains. If the process dies
    /// before that commit, the copy is incomplete, and [`Cluster::open`] returns [`ClusterError::Empty`] for
    /// it.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Exists`] if `target` contains another cluster, [`ClusterError::Rejected`] if another
    /// machine still has nodes or `before_last_commit` fails, or the error of either store. The cluster then
    /// stays in its current store.
    pub fn move_to(
        &self,
        target: Arc<dyn Store>,
        roots: &[&SealingKey],
        before_last_commit: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), ClusterError> {
        let coordinator = &self.coordinator;
        let own_nodes = self.own_nodes();
        if let Some(shared) = target.shared() {
            self.register_machine(shared, &own_nodes)?;
        }

        let _control = self.nodes.lock();
        {
            let mut leader_state = coordinator.leader_state.lock();
            let source = coordinator.store();
            if let Some(shared) = source.shared() {
                coordinator.catch_up_with_others(&mut leader_state, shared, 0)?;
                self.check_no_remote_nodes(&own_nodes)?;
            }

            copy_records(&source.load()?, &*target, roots, before_last_commit)?;
            coordinator.replace_store(&target);
            if let Some(shared) = target.shared() {
                shared.set_applied(coordinator.read(Replica::revision));
            }
        }

        // Dropping the old follower makes this daemon leave the old store, which is no longer in use.
        let follower = Follower::start(coordinator)?;
        let old_follower = std::mem::replace(&mut *self.follower.lock(), follower);
        drop(old_follower);

        if target.shared().is_none() {
            self.delete_etcd_registers()?;
        }
        coordinator.publish_members();
        Ok(())
    }

    /// Returns whether `snapshot` contains a complete cluster, rather than nothing or an interrupted copy.
    pub fn is_complete(snapshot: &Snapshot) -> bool {
        !snapshot.records.is_empty() && find_value(snapshot, RESTORING).is_none()
    }

    /// Returns whether the records in `found` can be overwritten with a copy of `cluster`, because they are
    /// at most the remains of an earlier copy of that cluster. `roots` are the current and the previous root
    /// keys.
    pub fn is_left_over(found: &Snapshot, cluster: &Snapshot, roots: &[&SealingKey]) -> bool {
        let Some(found_meta) = find_value(found, META) else { return true };
        if find_value(cluster, META) == Some(found_meta) {
            return true;
        }

        // A key rotation after an interrupted copy changes the meta record, but not the serial number in it.
        !Self::is_complete(found)
            && read_serial(found, roots).is_some_and(|serial| read_serial(cluster, roots) == Some(serial))
    }

    /// Commits this machine's register to the current store. The copy then includes the register from the
    /// start, so other machines never see the cluster's nodes without their machine.
    fn register_machine(&self, target: &dyn SharedStore, own_nodes: &[NodeId]) -> Result<(), ClusterError> {
        let nodes = own_nodes.iter().map(|node| (*node, self.coordinator.address_of(*node))).collect();
        let machine = Machine { name: target.machine().to_owned(), nodes };

        let draft = Draft::set_register(&keys::encode_machine(target.daemon()), &machine)?;
        Ok(self.coordinator.commit_draft(draft)?)
    }

    fn check_no_remote_nodes(&self, own_nodes: &[NodeId]) -> Result<(), ClusterError> {
        let Some(remote) = self.members().into_iter().find(|node| !own_nodes.contains(node)) else {
            return Ok(());
        };
        Err(ClusterError::Rejected(format!(
            "node {} of cluster {} runs on another machine: remove the nodes of other machines with `strongroom node \
             remove`, then try again",
            remote.0,
            self.name()
        )))
    }

    /// Deletes the registers that only a cluster in etcd has, because earlier versions of Strongroom don't
    /// know them.
    fn delete_etcd_registers(&self) -> Result<(), ClusterError> {
        let versions = self.coordinator.registers.read().versions.clone();
        for key in versions.keys() {
            if key == BACKUP || keys::decode_machine(key).is_some() {
                self.coordinator.commit_draft(Draft::delete_register(key))?;
            }
        }
        Ok(())
    }
}

/// Returns the serial number in the meta record of `snapshot`, if one of the keys in `roots` decrypts that
/// record.
fn read_serial(snapshot: &Snapshot, roots: &[&SealingKey]) -> Option<String> {
    Some(OpenMeta::open(roots, find_value(snapshot, META)?).ok()?.meta.serial)
}

/// Copies all records of `snapshot` into `target`, and verifies the copy by reading it back.
fn copy_records(
    snapshot: &Snapshot,
    target: &dyn Store,
    roots: &[&SealingKey],
    before_last_commit: impl FnOnce() -> io::Result<()>,
) -> Result<(), ClusterError> {
    let existing = target.load()?;
    if !Cluster::is_left_over(&existing, snapshot, roots) {
        return Err(ClusterError::Exists);
    }

    // Mark the target as incomplete, and delete the records of an interrupted copy that won't be overwritten.
    let copied_keys: BTreeSet<_> = snapshot.records.iter().map(|(key, _)| key).collect();
    let mut first_commit = vec![Write { key: RESTORING.to_owned(), value: Some(vec![1]) }];
    for (key, _) in &existing.records {
        if !copied_keys.contains(key) && key != RESTORING {
            first_commit.push(Write { key: key.clone(), value: None });
        }
    }
    target.copy(existing.revision, first_commit, 0)?;

    let writes = snapshot.records.iter().cloned().map(|(key, value)| Write { key, value: Some(value) });
    for batch in target.batch_limit().split(writes) {
        target.copy(0, batch, 0)?;
    }

    before_last_commit().map_err(|error| ClusterError::Rejected(error.to_string()))?;
    target.copy(0, vec![Write { key: RESTORING.to_owned(), value: None }], snapshot.revision)?;

    if target.load()? != *snapshot {
        let message = "the new store doesn't return what was written: nothing was changed";
        return Err(ClusterError::Rejected(message.to_owned()));
    }
    Ok(())
}
