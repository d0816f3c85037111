//! The operations on clusters that exist.

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupReason;

use super::config::MAX_HSMS_OF_CLUSTER;
use super::reconcile::is_recently_deleted;
use super::records::{ClusterRecord, Owner};
use super::stored::{Resources, save_cluster};
use super::{ResourceManager, pages};
use crate::errors;
use crate::shapes::*;

/// The greatest number of clusters in a page, as in the API's model
/// (<https://github.com/boto/botocore>, botocore/data/cloudhsmv2/2017-04-28/service-2.json).
const PAGE: u32 = 25;

impl Resources {
    /// Returns a cluster of the caller that isn't deleted.
    pub(super) fn cluster(&self, caller: &Caller, id: &ClusterId) -> Result<&ClusterRecord, Exception> {
        let own = self
            .clusters
            .get(id.as_str())
            .filter(|record| record.owner == Owner::of(caller) && record.state != ClusterState::Deleted);
        own.ok_or_else(|| {
            errors::not_found(format!(
                "The resource '{id}' was not found. In region {} of your account, there is no cluster {id}",
                caller.region
            ))
        })
    }
}

impl ResourceManager {
    /// Lists the caller's clusters.
    ///
    /// # Errors
    ///
    /// The exception for the caller.
    pub fn describe_clusters(
        &self,
        caller: &Caller,
        input: DescribeClustersInput,
    ) -> Result<Page<Cluster>, Exception> {
        self.with(caller, |resources, now| {
            let owner = Owner::of(caller);
            let ClusterFilters { cluster_ids, vpc_ids, states } = &input.filters;
            // Deleted clusters are listed only on request: by their state, or for a while by their ID.
            let wants_deleted = states.as_ref().is_some_and(|states| states.contains(&ClusterState::Deleted));
            let is_listed = |record: &ClusterRecord| {
                record.state != ClusterState::Deleted
                    || wants_deleted
                    || (cluster_ids.is_some() && is_recently_deleted(record, now))
            };

            let own = resources.clusters.values().filter(|record| record.owner == owner && is_listed(record));
            let one_of = |wanted: &Option<Vec<String>>, value: &str| {
                wanted.as_ref().is_none_or(|wanted| wanted.iter().any(|one| one == value))
            };
            let clusters = own
                .filter(|record| one_of(cluster_ids, record.id.as_str()) && one_of(vpc_ids, &record.vpc))
                .map(|record| self.cluster_view(record))
                .filter(|cluster| states.as_ref().is_none_or(|states| states.contains(&cluster.state)))
                .collect();
            let size = pages::size(input.max_results, PAGE);
            Ok(pages::page(clusters, true, input.next_token.as_ref(), size, |cluster: &Cluster| Position {
                created: cluster.create_timestamp.unwrap_or(Timestamp::from_millis(0)),
                id: cluster.cluster_id.as_str().to_owned(),
            }))
        })
    }

    /// Installs the customer's certificates in a cluster.
    pub(crate) fn initialize_cluster(
        &self,
        caller: &Caller,
        input: InitializeClusterInput,
    ) -> Result<InitializeClusterOutput, Exception> {
        // If another machine is faster, the certificates stay installed, and a second attempt would find the
        // wrong state.
        let mut installed: Option<InitializeClusterOutput> = None;
        let result = self.with(caller, |resources, now| {
            if let Some(output) = &installed {
                return Ok(output.clone());
            }
            let record = resources.cluster(caller, &input.cluster_id)?.clone();
            if record.state != ClusterState::Uninitialized {
                return Err(wrong_state(&record, "be initialized", "UNINITIALIZED"));
            }
            if !record.hsms.iter().any(|hsm| hsm.state == HsmState::Active) {
                return Err(errors::invalid(format!(
                    "cluster {} has no ACTIVE HSM: call CreateHsm, wait until the HSM is ACTIVE, and sign the ClusterCsr of \
                     DescribeClusters",
                    record.id
                )));
            }
            let (signed, anchor) = (input.signed_cert.as_str(), input.trust_anchor.as_str());
            self.plane.initialize(record.id.as_str(), signed, anchor)?;
            let begun = self.initializing(record, signed.to_owned(), now);
            let output =
                InitializeClusterOutput { state: begun.state, state_message: begun.message().map(str::to_owned) };
            // If this fails, `step` finds the certificate and continues.
            let saved = save_cluster(resources, begun);
            installed = resources.has_lost().then(|| output.clone());
            saved.map(|()| output)
        });
        installed.map_or(result, Ok)
    }

    /// Returns a cluster after its certificate was installed.
    pub(super) fn initializing(
        &self,
        record: ClusterRecord,
        certificate: String,
        now: Timestamp,
    ) -> ClusterRecord {
        ClusterRecord {
            state: ClusterState::InitializeInProgress,
            until: Some(self.end_of(now)),
            certificate: Some(certificate),
            ..record
        }
    }

    /// Changes a cluster's retention of backups or its HSM type. A change of the type makes a backup first,
    /// while other calls are answered. What was checked before is checked again after it.
    pub(crate) fn modify_cluster(
        &self,
        caller: &Caller,
        input: ModifyClusterInput,
    ) -> Result<Cluster, Exception> {
        let changes_type = self.with(caller, |resources, _| {
            let (record, target) = self.check_modify(resources, caller, &input)?;
            Ok(target.map(|_| record.id))
        })?;
        if let Some(id) = changes_type.filter(|id| self.plane.nodes(id.as_str()).is_some()) {
            // Backups have no reason of their own for this.
            self.plane.back_up(id.as_str(), BackupReason::NodeAdded)?;
        }
        self.with(caller, |resources, now| {
            let (mut record, target) = self.check_modify(resources, caller, &input)?;
            if let Some(policy) = input.backup_retention_policy {
                record.retention = policy.value;
            }
            if let Some(target) = target {
                let is_back = record.rollback.is_some_and(|(former, _)| former == target);
                record.state =
                    if is_back { ClusterState::RollbackInProgress } else { ClusterState::ModifyInProgress };
                record.target = Some(target);
                record.until = Some(self.end_of(now));
            }
            let cluster = self.cluster_view(&record);
            save_cluster(resources, record)?;
            // A new retention period applies at once.
            self.progress.lock().swept = None;
            Ok(cluster)
        })
    }

    /// Returns the cluster that a ModifyCluster is for, and the new HSM type if it changes.
    fn check_modify(
        &self,
        resources: &Resources,
        caller: &Caller,
        input: &ModifyClusterInput,
    ) -> Result<(ClusterRecord, Option<HsmType>), Exception> {
        let record = resources.cluster(caller, &input.cluster_id)?.clone();
        if input.hsm_type.is_none() && input.backup_retention_policy.is_none() {
            return Err(errors::invalid(
                "there is nothing to modify: give HsmType, BackupRetentionPolicy or both",
            ));
        }

        let target = input.hsm_type.filter(|target| *target != record.kind.hsm);
        let is_new = matches!(record.state, ClusterState::Uninitialized | ClusterState::Initialized);
        let only_sets_first_retention = is_new && input.hsm_type.is_none();
        if record.state != ClusterState::Active && !only_sets_first_retention {
            return Err(wrong_state(&record, "be modified", "ACTIVE"));
        }
        target.iter().try_for_each(|target| check_type_change(&record, *target))?;
        Ok((record, target))
    }

    /// Deletes a cluster that has no HSMs.
    pub(crate) fn delete_cluster(
        &self,
        caller: &Caller,
        input: DeleteClusterInput,
    ) -> Result<Cluster, Exception> {
        self.with(caller, |resources, now| {
            let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
            if record.is_in_motion() {
                return Err(errors::invalid(format!(
                    "cluster {} is {}: wait until that has finished, then delete it",
                    record.id, record.state
                )));
            }
            if !record.hsms.is_empty() {
                return Err(errors::invalid(format!(
                    "cluster {} has {} HSMs: call DeleteHsm for each first",
                    record.id,
                    record.hsms.len()
                )));
            }
            record.state = ClusterState::DeleteInProgress;
            record.until = Some(self.end_of(now));
            let cluster = self.cluster_view(&record);
            save_cluster(resources, record)?;
            Ok(cluster)
        })
    }
}

/// Checks that a cluster can change its HSM type.
fn check_type_change(record: &ClusterRecord, target: HsmType) -> Result<(), Exception> {
    let may_go_back = record.rollback.is_some_and(|(former, _)| former == target);
    if target == HsmType::Hsm1Medium && !may_go_back {
        return Err(errors::invalid(format!(
            "cluster {} has {} and can't change to {target}: that is possible only within 24 hours after the opposite change",
            record.id, record.kind.hsm
        )));
    }
    if record.hsms.len() >= MAX_HSMS_OF_CLUSTER {
        return Err(errors::invalid(format!(
            "cluster {} has {} HSMs, one too many for a change of HsmType: delete an HSM first",
            record.id,
            record.hsms.len()
        )));
    }
    if let Some(hsm) = record.hsms.iter().find(|hsm| hsm.state != HsmState::Active) {
        return Err(errors::invalid(format!(
            "{} of cluster {} is {}: wait until it's ACTIVE or gone",
            hsm.id, record.id, hsm.state
        )));
    }
    Ok(())
}

/// Returns the error for an operation that a cluster's state doesn't allow.
pub(super) fn wrong_state(record: &ClusterRecord, what: &str, wanted: &str) -> Exception {
    errors::invalid(format!(
        "cluster {} is {}: it can {what} only in state {wanted}",
        record.id, record.state
    ))
}
