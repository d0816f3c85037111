//! The operations `CreateHsm` and `DeleteHsm`. Both only record the requested change. [`super::work`] then
//! creates or removes the HSM's *node*, the emulated device, in the background.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use strongroom_aws::{Caller, Exception};
use strongroom_model::Quirk;

use super::ResourceManager;
use super::clusters::wrong_state;
use super::config::MAX_HSMS_PER_CLUSTER;
use super::random_ids::{random_hex_id, random_id};
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Attempt, Resources, save_cluster};
use super::views::hsm_view;
use crate::errors;
use crate::shapes::*;

/// How long `CreateHsm` waits for another machine to record that a cluster was activated.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between two checks during that wait.
const ACTIVATION_POLL_DELAY: Duration = Duration::from_millis(50);

impl ResourceManager {
    /// Starts the creation of an HSM.
    pub(crate) fn create_hsm(&self, caller: &Caller, input: CreateHsmInput) -> Result<Hsm, Exception> {
        self.record_activation(caller, &input.cluster_id)?;
        self.with_records(caller, |resources, now| self.add_hsm(resources, now, caller, &input))
    }

    /// Starts the deletion of an HSM.
    pub(crate) fn delete_hsm(&self, caller: &Caller, input: DeleteHsmInput) -> Result<HsmId, Exception> {
        self.with_records(caller, |resources, now| {
            let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
            let working_on = self.progress.lock().working_on.clone();
            let hsm = select_hsm(&record, &input)?.clone();
            check_can_delete(&record, &hsm, working_on.as_deref())?;

            // After a crash, the HSM can have a node that is missing from its record. Claim that node, so
            // that it's removed too. Don't claim one while background work is running, because that work may
            // just have created the node for another HSM.
            let node = match hsm.node {
                None if working_on.is_none() => self.unclaimed_node(&record).map(|placed| placed.node),
                node => node,
            };

            if let Some(hsm) = record.hsm_mut(&hsm.id) {
                hsm.node = node;
                hsm.state = HsmState::DeleteInProgress;
                hsm.until = Some(self.transition_end(now));
                hsm.message = None;
            }
            save_cluster(resources, record)?;
            Ok(hsm.id)
        })
    }

    /// Updates the record of a cluster that has just been activated (given its first officer). A caller can
    /// then add an HSM at once, without waiting for the background thread to notice the activation.
    fn record_activation(&self, caller: &Caller, id: &ClusterId) -> Result<(), Exception> {
        if !self.has_unrecorded_activation(caller, id)? {
            return Ok(());
        }
        self.reconcile();

        // If several machines share the records, only their leader records the activation, so wait for it.
        let deadline = Instant::now() + ACTIVATION_TIMEOUT;
        while self.records.shared().is_some()
            && self.has_unrecorded_activation(caller, id)?
            && Instant::now() < deadline
        {
            std::thread::sleep(ACTIVATION_POLL_DELAY);
        }
        Ok(())
    }

    fn has_unrecorded_activation(&self, caller: &Caller, id: &ClusterId) -> Result<bool, Exception> {
        self.with_records(caller, |resources, _| Ok(self.was_just_activated(resources.cluster(caller, id)?)))
    }

    /// Checks a `CreateHsm` request, and adds the HSM to its cluster's record.
    fn add_hsm(
        &self,
        resources: &mut Attempt<'_>,
        now: Timestamp,
        caller: &Caller,
        input: &CreateHsmInput,
    ) -> Result<Hsm, Exception> {
        let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
        check_can_add(&record)?;
        let subnet = subnet_in(&record, &input.availability_zone)?;
        let requested =
            input.ip_address.as_ref().map(|address| unused_address(resources, address)).transpose()?;
        self.check_quotas(resources, &record)?;

        // An initialized cluster without nodes will be restored from a backup, so check that it has one. The
        // caller can correct a missing backup, and should learn of it now rather than from `StateMessage`.
        let has_nodes = self.plane.nodes(record.id.as_str()).is_some();
        if record.state != ClusterState::Uninitialized && !has_nodes {
            self.newest_archive(&record)?;
        }

        let (machine, address) = self.place_hsm(&record, requested)?;
        let hsm = HsmRecord {
            id: random_id("hsm")?,
            zone: input.availability_zone.clone(),
            subnet,
            eni: random_hex_id("eni")?,
            address,
            node: None,
            machine,
            state: HsmState::CreateInProgress,
            until: Some(self.transition_end(now)),
            message: None,
        };

        let mut view = hsm_view(&record, &hsm, None);
        // The compatibility setting `LateHsmAddress` imitates AWS, whose response has no network interface
        // yet. It doesn't apply if the caller chose the address.
        if record.has_quirk(Quirk::LateHsmAddress) && requested.is_none() {
            view = Hsm { eni_id: None, eni_ip: None, ..view };
        }

        record.hsms.push(hsm);
        save_cluster(resources, record)?;
        Ok(view)
    }

    /// Checks that both the cluster and its account have capacity for one more HSM.
    fn check_quotas(&self, resources: &Resources, cluster: &ClusterRecord) -> Result<(), Exception> {
        if cluster.hsms.len() >= MAX_HSMS_PER_CLUSTER {
            return Err(errors::invalid(format!(
                "cluster {} has {MAX_HSMS_PER_CLUSTER} HSMs, the maximum: delete one first",
                cluster.id
            )));
        }

        let owned = resources.clusters.values().filter(|record| record.owner == cluster.owner);
        let hsm_count: usize = owned.map(|record| record.hsms.len()).sum();
        if hsm_count >= self.config.hsms_per_account as usize {
            return Err(self.config.quota_error("HSMs", self.config.hsms_per_account));
        }
        Ok(())
    }

    /// Chooses the machine and the address for a new HSM. The machine is `None` unless several machines share
    /// the records. The address is `None` for another machine, which chooses the address itself.
    fn place_hsm(
        &self,
        cluster: &ClusterRecord,
        requested: Option<Ipv4Addr>,
    ) -> Result<(Option<String>, Option<Ipv4Addr>), Exception> {
        // A requested address is assumed to belong to this machine, so the HSM must run here.
        let this_machine = self.own_machine();
        let machine = if requested.is_some() { this_machine.clone() } else { self.choose_machine(cluster) };
        if machine != this_machine {
            return Ok((machine, None));
        }

        let pending = cluster.hsms.iter().filter(|hsm| hsm.node.is_none() && hsm.machine == this_machine);
        let reserved: Vec<_> = pending.filter_map(|hsm| hsm.address).collect();
        let address = self.plane.find_address(cluster.id.as_str(), requested, &reserved)?;
        Ok((machine, Some(address)))
    }
}

/// Checks that a cluster's state allows another HSM. Before its activation, a cluster can have only one HSM.
fn check_can_add(cluster: &ClusterRecord) -> Result<(), Exception> {
    use ClusterState::{Active, InitializeInProgress, Initialized, Uninitialized};

    match cluster.state {
        Active => Ok(()),
        Uninitialized | Initialized if cluster.hsms.is_empty() => Ok(()),
        Uninitialized | InitializeInProgress | Initialized if !cluster.hsms.is_empty() => {
            // The wording of this message is AWS's.
            Err(errors::invalid(format!(
                "Cluster '{}' already contains an HSM but has not yet been fully activated",
                cluster.id
            )))
        }
        _ => Err(wrong_state(cluster, "get an HSM", "ACTIVE, or UNINITIALIZED without HSMs")),
    }
}

/// Checks that the states of an HSM and its cluster allow deleting the HSM. `working_on` is the ID of the HSM
/// or cluster on which background work is running.
fn check_can_delete(
    cluster: &ClusterRecord,
    hsm: &HsmRecord,
    working_on: Option<&str>,
) -> Result<(), Exception> {
    if !matches!(
        cluster.state,
        ClusterState::Active | ClusterState::Initialized | ClusterState::Uninitialized
    ) {
        return Err(wrong_state(cluster, "lose an HSM", "ACTIVE, INITIALIZED or UNINITIALIZED"));
    }
    if hsm.state == HsmState::DeleteInProgress {
        return Err(errors::invalid(format!("{} is already being deleted", hsm.id)));
    }

    // `hsm.message` is set if creating the HSM's node has failed. Such an HSM can be deleted between two
    // attempts, which ends the retries.
    let awaits_retry = hsm.message.is_some() && working_on != Some(hsm.id.as_str());
    if hsm.state == HsmState::CreateInProgress && hsm.node.is_none() && !awaits_retry {
        return Err(errors::invalid(format!(
            "{} is CREATE_IN_PROGRESS: wait until it's ACTIVE, then delete it",
            hsm.id
        )));
    }
    Ok(())
}

fn subnet_in(cluster: &ClusterRecord, zone: &AvailabilityZone) -> Result<SubnetId, Exception> {
    cluster.subnets.get(zone).cloned().ok_or_else(|| {
        let zones: Vec<_> = cluster.subnets.keys().map(AvailabilityZone::as_str).collect();
        errors::invalid(format!(
            "cluster {} has no subnet in {zone}: choose {}",
            cluster.id,
            zones.join(", ")
        ))
    })
}

/// Parses a requested address, and checks that no HSM of any cluster has that address.
fn unused_address(resources: &Resources, requested: &IpAddress) -> Result<Ipv4Addr, Exception> {
    let address: Ipv4Addr = requested.as_str().parse().map_err(|_| {
        errors::invalid(format!(
            "{requested} isn't an IPv4 address: use four numbers from 0 to 255 without leading zeros"
        ))
    })?;

    let mut hsms = resources.clusters.values().flat_map(|record| &record.hsms);
    if let Some(holder) = hsms.find(|hsm| hsm.address == Some(address)) {
        return Err(errors::invalid(format!(
            "{} has the address {address}: choose another, or omit IpAddress",
            holder.id
        )));
    }
    Ok(address)
}

/// Finds the HSM that a `DeleteHsm` request selects by its ID, its network interface or its address.
fn select_hsm<'a>(cluster: &'a ClusterRecord, input: &DeleteHsmInput) -> Result<&'a HsmRecord, Exception> {
    let mut hsms = cluster.hsms.iter();
    let (selector, found) = match (&input.hsm_id, &input.eni_id, &input.eni_ip) {
        (Some(id), None, None) => (id.as_str(), hsms.find(|hsm| hsm.id == *id)),
        (None, Some(eni), None) => (eni.as_str(), hsms.find(|hsm| hsm.eni == *eni)),
        (None, None, Some(ip)) => (
            ip.as_str(),
            hsms.find(|hsm| hsm.address.is_some_and(|address| address.to_string() == ip.as_str())),
        ),
        _ => return Err(errors::invalid("give exactly one of HsmId, EniId and EniIp to select the HSM")),
    };

    found.ok_or_else(|| errors::not_found(format!("cluster {} has no HSM {selector}", cluster.id)))
}
