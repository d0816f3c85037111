//! Decides which machine runs the node behind an HSM, when several machines share the API's records through
//! etcd. One of those machines is the *leader*, which runs the tasks that only one machine should run.

use std::collections::BTreeMap;

use strongroom_store::{RecordsError, StoreError};

use super::ResourceManager;
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Entry, save};

impl ResourceManager {
    /// Returns the ID of this machine, or `None` if the records aren't shared with other machines.
    pub(super) fn own_machine(&self) -> Option<String> {
        self.records.shared().map(|shared| shared.daemon().to_string())
    }

    /// Returns whether this machine must create and remove the node of an HSM. The leader takes over if the
    /// HSM's own machine is unreachable.
    pub(super) fn is_responsible(&self, hsm: &HsmRecord) -> bool {
        let Some(shared) = self.records.shared() else { return true };
        if hsm.machine == Some(shared.daemon().to_string()) {
            return true;
        }

        if !shared.leads() {
            return false;
        }
        let is_assigned_machine_reachable =
            shared.others().iter().any(|peer| peer.is_reachable && hsm.machine == Some(peer.id.to_string()));
        !is_assigned_machine_reachable
    }

    /// Assigns the HSMs that have no machine to this machine. Such HSMs were created before the records were
    /// shared.
    pub(super) fn adopt_hsms(&self) -> Result<(), RecordsError> {
        let Some(this_machine) = self.own_machine() else { return Ok(()) };

        // The daemon is starting, and must not wait until other machines have seen this change. Unlike
        // `change`, `change_unsynced` doesn't wait.
        let saved = self.records.change_unsynced(|resources| {
            let mut adopted = Vec::new();
            for record in resources.clusters.values() {
                if record.hsms.iter().all(|hsm| hsm.machine.is_some()) {
                    continue;
                }

                let mut record = record.clone();
                for hsm in &mut record.hsms {
                    hsm.machine.get_or_insert_with(|| this_machine.clone());
                }
                adopted.push(Entry::Cluster(Box::new(record)));
            }
            save(resources, adopted)
        })?;
        saved.map_err(|error| StoreError::Etcd(error.message).into())
    }

    /// Chooses the reachable machine with the fewest of the cluster's HSMs, so that the cluster survives the
    /// failure of a machine. This machine wins a tie. Returns `None` if the records aren't shared.
    pub(super) fn choose_machine(&self, cluster: &ClusterRecord) -> Option<String> {
        let shared = self.records.shared()?;
        let this_machine = shared.daemon().to_string();

        let peers = shared.others().into_iter().filter(|peer| peer.is_reachable);
        let mut hsm_counts: BTreeMap<_, _> = peers.map(|peer| (peer.id.to_string(), 0)).collect();
        hsm_counts.insert(this_machine.clone(), 0);
        for machine in cluster.hsms.iter().filter_map(|hsm| hsm.machine.as_ref()) {
            if let Some(count) = hsm_counts.get_mut(machine) {
                *count += 1;
            }
        }

        hsm_counts
            .into_iter()
            .min_by_key(|(machine, count)| (*count, *machine != this_machine))
            .map(|(machine, _)| machine)
    }
}
