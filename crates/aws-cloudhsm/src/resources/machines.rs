//! Several machines: which of them makes the node of an HSM.

use std::collections::BTreeMap;

use strongroom_store::{RecordsError, StoreError};

use super::ResourceManager;
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Entry, save};

impl ResourceManager {
    /// Returns the id of this machine, or `None` if there are no others.
    pub(super) fn own_machine(&self) -> Option<String> {
        self.records.shared().map(|shared| shared.daemon().to_string())
    }

    /// Returns whether this machine makes and removes the node of an HSM. If the HSM's own machine doesn't
    /// answer, another does it.
    pub(super) fn is_responsible(&self, hsm: &HsmRecord) -> bool {
        let Some(shared) = self.records.shared() else { return true };
        let machine = hsm.machine.as_deref();
        let answers = |id: String| machine == Some(id.as_str());
        answers(shared.daemon().to_string())
            || (shared.leads()
                && !shared.others().iter().any(|other| other.is_reachable && answers(other.id.to_string())))
    }

    /// Makes this machine responsible for the HSMs that it had before there were several.
    pub(super) fn adopt_hsms(&self) -> Result<(), RecordsError> {
        let Some(own) = self.own_machine() else { return Ok(()) };
        // The start doesn't wait for other machines.
        let saved = self.records.change_unsettled(|resources| {
            let lacks = |record: &&ClusterRecord| record.hsms.iter().any(|hsm| hsm.machine.is_none());
            let mut adopted: Vec<_> = resources.clusters.values().filter(lacks).cloned().collect();
            let hsms = adopted.iter_mut().flat_map(|record| &mut record.hsms);
            hsms.filter(|hsm| hsm.machine.is_none()).for_each(|hsm| hsm.machine = Some(own.clone()));
            let adopted = adopted.into_iter().map(|record| Entry::Cluster(Box::new(record))).collect();
            save(resources, adopted)
        })?;
        saved.map_err(|error| StoreError::Etcd(error.message).into())
    }

    /// Chooses the machine for a new HSM: the one with the fewest of the cluster, so that the others go on if
    /// a machine fails.
    pub(super) fn machine_for(&self, cluster: &ClusterRecord) -> Option<String> {
        let shared = self.records.shared()?;
        let own = shared.daemon().to_string();
        let others = shared.others().into_iter().filter(|other| other.is_reachable);
        let mut counts: BTreeMap<_, _> = others.map(|other| (other.id.to_string(), 0)).collect();
        counts.insert(own.clone(), 0);
        for machine in cluster.hsms.iter().filter_map(|hsm| hsm.machine.as_ref()) {
            counts.entry(machine.clone()).and_modify(|count| *count += 1);
        }
        counts
            .into_iter()
            .min_by_key(|(machine, count)| (*count, *machine != own))
            .map(|(machine, _)| machine)
    }
}
