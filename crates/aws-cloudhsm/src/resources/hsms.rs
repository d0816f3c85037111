//! CreateHsm and DeleteHsm. They only write what is to happen: [`super::work`] makes and removes the nodes.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use strongroom_aws::{Caller, Exception};
use strongroom_model::Quirk;

use super::ResourceManager;
use super::clusters::wrong_state;
use super::config::MAX_HSMS_OF_CLUSTER;
use super::random_ids::{hex_id, id};
use super::records::{ClusterRecord, HsmRecord, Owner};
use super::stored::{Attempt, Resources, save_cluster};
use super::views::hsm_view;
use crate::errors;
use crate::shapes::*;

/// How long a call waits until another machine has recorded that a cluster was activated.
const ACTIVATION: Duration = Duration::from_secs(10);

impl ResourceManager {
    /// Begins to create an HSM.
    pub(crate) fn create_hsm(&self, caller: &Caller, input: CreateHsmInput) -> Result<Hsm, Exception> {
        self.wait_for_activation(caller, &input.cluster_id)?;
        self.with(caller, |resources, now| self.add_hsm(resources, now, caller, &input))
    }

    /// Begins to delete an HSM.
    pub(crate) fn delete_hsm(&self, caller: &Caller, input: DeleteHsmInput) -> Result<HsmId, Exception> {
        self.with(caller, |resources, now| {
            let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
            let working_on = self.progress.lock().working_on.clone();
            let hsm = chosen(&record, &input)?.clone();
            if !matches!(
                record.state,
                ClusterState::Active | ClusterState::Initialized | ClusterState::Uninitialized
            ) {
                return Err(wrong_state(&record, "lose an HSM", "ACTIVE, INITIALIZED or UNINITIALIZED"));
            }
            if hsm.state == HsmState::DeleteInProgress {
                return Err(errors::invalid(format!("{} is already being deleted", hsm.id)));
            }
            // An HSM with a message couldn't be created. Deleting it ends the retries.
            let is_retried = hsm.message.is_some() && working_on.as_deref() != Some(hsm.id.as_str());
            if hsm.state == HsmState::CreateInProgress && hsm.node.is_none() && !is_retried {
                return Err(errors::invalid(format!(
                    "{} is CREATE_IN_PROGRESS: wait until it's ACTIVE, then delete it",
                    hsm.id
                )));
            }
            // A node that is being made now belongs to another HSM.
            let is_idle = working_on.is_none();
            let unclaimed = || self.unclaimed_node(&record).filter(|_| is_idle).map(|node| node.node);
            let node = hsm.node.or_else(unclaimed);
            if let Some(hsm) = record.hsm_mut(&hsm.id) {
                hsm.node = node;
                hsm.state = HsmState::DeleteInProgress;
                hsm.until = Some(self.end_of(now));
                hsm.message = None;
            }
            save_cluster(resources, record)?;
            Ok(hsm.id)
        })
    }

    /// Has the activation of a cluster recorded, if it has just happened. The caller needn't wait until the
    /// background thread notices it.
    fn wait_for_activation(&self, caller: &Caller, id: &ClusterId) -> Result<(), Exception> {
        let was_just_activated =
            || self.with(caller, |resources, _| Ok(self.was_just_activated(resources.cluster(caller, id)?)));
        if was_just_activated()? {
            self.reconcile();
            let deadline = Instant::now() + ACTIVATION;
            while self.records.shared().is_some() && was_just_activated()? && Instant::now() < deadline {
                // Another machine makes the first backup.
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(())
    }

    /// Checks a request for an HSM, and adds the HSM to its cluster's record.
    fn add_hsm(
        &self,
        resources: &mut Attempt<'_>,
        now: Timestamp,
        caller: &Caller,
        input: &CreateHsmInput,
    ) -> Result<Hsm, Exception> {
        let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
        match record.state {
            ClusterState::Active => {}
            ClusterState::Uninitialized | ClusterState::Initialized if record.hsms.is_empty() => {}
            // This is AWS's message.
            ClusterState::Uninitialized | ClusterState::InitializeInProgress | ClusterState::Initialized
                if !record.hsms.is_empty() =>
            {
                return Err(errors::invalid(format!(
                    "Cluster '{}' already contains an HSM but has not yet been fully activated",
                    record.id
                )));
            }
            _ => return Err(wrong_state(&record, "get an HSM", "ACTIVE, or UNINITIALIZED without HSMs")),
        }
        let zone = input.availability_zone.clone();
        let Some(subnet) = record.subnets.get(&zone).cloned() else {
            let known: Vec<_> = record.subnets.keys().map(AvailabilityZone::as_str).collect();
            return Err(errors::invalid(format!(
                "cluster {} has no subnet in {zone}: choose {}",
                record.id,
                known.join(", ")
            )));
        };
        let requested =
            input.ip_address.as_ref().map(|address| free_address(resources, address)).transpose()?;
        if record.hsms.len() >= MAX_HSMS_OF_CLUSTER {
            return Err(errors::invalid(format!(
                "cluster {} has {MAX_HSMS_OF_CLUSTER} HSMs, the maximum: delete one first",
                record.id
            )));
        }
        let owner = Owner::of(caller);
        let own = resources.clusters.values().filter(|record| record.owner == owner);
        if own.map(|record| record.hsms.len()).sum::<usize>() >= self.config.hsms_per_account as usize {
            return Err(self.config.limit("HSMs", self.config.hsms_per_account));
        }

        // The caller can correct this, so they learn it now and not from the HSM's StateMessage.
        let has_nodes = self.plane.nodes(record.id.as_str()).is_some();
        if record.state != ClusterState::Uninitialized && !has_nodes {
            self.newest_image(&record)?;
        }
        let own = self.own_machine();
        let machine = match requested {
            // The address is one of this machine.
            Some(_) => own.clone(),
            None => self.machine_for(&record),
        };
        let address = if machine == own {
            let unmade = record.hsms.iter().filter(|hsm| hsm.node.is_none() && hsm.machine == own);
            let promised: Vec<_> = unmade.filter_map(|hsm| hsm.address).collect();
            Some(self.plane.find_address(record.id.as_str(), requested, &promised)?)
        } else {
            // The other machine chooses it.
            None
        };

        let hsm = HsmRecord {
            id: id("hsm")?,
            zone,
            subnet,
            eni: hex_id("eni")?,
            address,
            node: None,
            machine,
            state: HsmState::CreateInProgress,
            until: Some(self.end_of(now)),
            message: None,
        };
        let mut view = hsm_view(&record, &hsm, None);
        if record.has(Quirk::LateHsmAddress) && requested.is_none() {
            view = Hsm { eni_id: None, eni_ip: None, ..view };
        }

        record.hsms.push(hsm);
        save_cluster(resources, record)?;
        Ok(view)
    }
}

/// Checks that no other HSM has the requested address.
fn free_address(resources: &Resources, wanted: &IpAddress) -> Result<Ipv4Addr, Exception> {
    let address: Ipv4Addr = wanted.as_str().parse().map_err(|_| {
        errors::invalid(format!(
            "{wanted} isn't an IPv4 address: use four numbers from 0 to 255 without leading zeros"
        ))
    })?;
    let all = resources.clusters.values().flat_map(|record| &record.hsms);
    if let Some(other) = all.into_iter().find(|hsm| hsm.address == Some(address)) {
        return Err(errors::invalid(format!(
            "{} has the address {address}: choose another, or leave IpAddress out",
            other.id
        )));
    }
    Ok(address)
}

fn chosen<'a>(record: &'a ClusterRecord, input: &DeleteHsmInput) -> Result<&'a HsmRecord, Exception> {
    let DeleteHsmInput { hsm_id, eni_id, eni_ip, .. } = input;
    let (what, found) = match (hsm_id, eni_id, eni_ip) {
        (Some(id), None, None) => (id.to_string(), record.hsms.iter().find(|hsm| hsm.id == *id)),
        (None, Some(eni), None) => (eni.to_string(), record.hsms.iter().find(|hsm| hsm.eni == *eni)),
        (None, None, Some(ip)) => {
            let has =
                |hsm: &&HsmRecord| hsm.address.is_some_and(|address| address.to_string() == ip.as_str());
            (ip.to_string(), record.hsms.iter().find(has))
        }
        _ => {
            return Err(errors::invalid("give exactly one of HsmId, EniId and EniIp to select the HSM"));
        }
    };
    found.ok_or_else(|| errors::not_found(format!("cluster {} has no HSM {what}", record.id)))
}
