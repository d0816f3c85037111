//! Moves a running cluster to another store, such as from the data directory into etcd. The nodes keep
//! serving requests during the move, but changes wait until it is complete.
//!
//! The records are copied in their encrypted form. The target contains the marker [`RESTORING`] until the
//! last commit, so an interrupted copy can't be mistaken for a cluster.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_model::NodeId;
use strongroom_node::state::{Replica, Revision};
use strongroom_store::{SharedStore, Snapshot, Store, Write};

use super::follower::Follower;
use crate::commit::draft::Draft;
use crate::records::keys::{self, BACKUP, META, RESTORING};
use crate::records::load::find_value;
use crate::records::meta::OpenMeta;
use crate::records::registers::Machine;
use crate::{Cluster, ClusterError};

/// The revision of the target store until the last commit of a copy sets it to the source's revision.
const REVISION_WHILE_COPYING: Revision = 0;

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
        root_keys: &[&SealingKey],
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
                // Apply the commits that have already arrived. No revision is required, so nothing is
                // awaited.
                let min_revision = 0;
                coordinator.catch_up_with_others(&mut leader_state, shared, min_revision)?;
                self.check_no_remote_nodes(&own_nodes)?;
            }

            copy_records(&source.load()?, &*target, root_keys, before_last_commit)?;
            coordinator.replace_store(&target);
            if let Some(shared) = target.shared() {
                shared.set_applied(coordinator.read(Replica::revision));
            }
        }

        // Follow the new store. Dropping the old follower deregisters this daemon from the old store.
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

    /// Returns whether the `existing` content of a store may be overwritten with a copy of `source`. This is
    /// the case if the store holds no cluster, or only an earlier copy of the same cluster. `root_keys` are
    /// the current and the previous root keys.
    pub fn is_left_over(existing: &Snapshot, source: &Snapshot, root_keys: &[&SealingKey]) -> bool {
        // A store without a meta record holds no cluster. Equal meta records mean the same cluster, because
        // the record holds the serial number.
        let Some(existing_meta) = find_value(existing, META) else { return true };
        if find_value(source, META) == Some(existing_meta) {
            return true;
        }

        // A key rotation after an interrupted copy changes the source's meta record, so compare the serial
        // numbers inside the records.
        !Self::is_complete(existing)
            && read_serial(existing, root_keys)
                .is_some_and(|serial| read_serial(source, root_keys) == Some(serial))
    }

    /// Commits the record that assigns `own_nodes` to this machine. The record goes into the current store,
    /// so that the copy includes it, and other machines never see the nodes without their machine.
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

    /// Deletes the internal records that only a cluster in etcd needs, because earlier versions of Strongroom
    /// would reject a local store that has them.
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

/// Returns the serial number in the meta record of `snapshot`, if one of the keys in `root_keys` decrypts
/// that record.
fn read_serial(snapshot: &Snapshot, root_keys: &[&SealingKey]) -> Option<String> {
    Some(OpenMeta::open(root_keys, find_value(snapshot, META)?).ok()?.meta.serial)
}

/// Copies all records of `snapshot` into `target`, and verifies the copy by reading it back.
fn copy_records(
    snapshot: &Snapshot,
    target: &dyn Store,
    root_keys: &[&SealingKey],
    before_last_commit: impl FnOnce() -> io::Result<()>,
) -> Result<(), ClusterError> {
    let existing = target.load()?;
    if !Cluster::is_left_over(&existing, snapshot, root_keys) {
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
    target.copy(existing.revision, first_commit, REVISION_WHILE_COPYING)?;

    let writes = snapshot.records.iter().cloned().map(|(key, value)| Write { key, value: Some(value) });
    for batch in target.batch_limit().split(writes) {
        target.copy(REVISION_WHILE_COPYING, batch, REVISION_WHILE_COPYING)?;
    }

    before_last_commit().map_err(|error| ClusterError::Rejected(error.to_string()))?;
    let last_commit = vec![Write { key: RESTORING.to_owned(), value: None }];
    target.copy(REVISION_WHILE_COPYING, last_commit, snapshot.revision)?;

    if target.load()? != *snapshot {
        let message = "the new store doesn't return what was written: nothing was changed";
        return Err(ClusterError::Rejected(message.to_owned()));
    }
    Ok(())
}
