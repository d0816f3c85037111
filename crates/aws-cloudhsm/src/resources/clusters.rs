//! The operations `DescribeClusters`, `InitializeCluster`, `ModifyCluster` and `DeleteCluster`.

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupReason;

use super::ResourceManager;
use super::config::MAX_HSMS_PER_CLUSTER;
use super::pages::{SortOrder, page, page_size, passes_filter};
use super::reconcile::is_recently_deleted;
use super::records::{ClusterRecord, Owner};
use super::stored::{Resources, save_cluster};
use crate::errors;
use crate::shapes::*;

/// The maximum number of clusters in a page, as in the API's model
/// (<https://github.com/boto/botocore>, botocore/data/cloudhsmv2/2017-04-28/service-2.json).
const MAX_PAGE_SIZE: u32 = 25;

impl Resources {
    /// Finds one of the caller's clusters. A deleted cluster isn't found.
    pub(super) fn cluster(&self, caller: &Caller, id: &ClusterId) -> Result<&ClusterRecord, Exception> {
        match self.clusters.get(id.as_str()) {
            Some(record) if record.owner == Owner::from(caller) && record.state != ClusterState::Deleted => {
                Ok(record)
            }
            _ => Err(errors::not_found(format!(
                "The resource '{id}' was not found. In region {} of your account, there is no cluster {id}",
                caller.region
            ))),
        }
    }

    /// Returns an owner's clusters, without the deleted clusters.
    pub(super) fn live_clusters(&self, owner: &Owner) -> impl Iterator<Item = &ClusterRecord> {
        self.clusters
            .values()
            .filter(move |record| record.owner == *owner && record.state != ClusterState::Deleted)
    }
}

impl ResourceManager {
    /// Lists the caller's clusters, oldest first.
    ///
    /// # Errors
    ///
    /// Fails if the caller's region isn't available, or if the records can't be brought up to date.
    pub fn describe_clusters(
        &self,
        caller: &Caller,
        input: DescribeClustersInput,
    ) -> Result<Page<Cluster>, Exception> {
        self.with_records(caller, |resources, now| {
            let owner = Owner::from(caller);
            let mut clusters = Vec::new();
            for record in resources.clusters.values() {
                if record.owner != owner || !passes_filters(record, &input.filters, now) {
                    continue;
                }

                // Filter by the state in the response, not in the record, because `DEGRADED` is never stored.
                let cluster = self.cluster_view(record);
                if passes_filter(&input.filters.states, Some(&cluster.state)) {
                    clusters.push((Position { created: record.created, id: record.id.to_string() }, cluster));
                }
            }

            let size = page_size(input.max_results, MAX_PAGE_SIZE);
            Ok(page(clusters, SortOrder::Ascending, input.next_token.as_ref(), size))
        })
    }

    /// Installs the signed cluster certificate and the customer's trust anchor in a cluster.
    pub(crate) fn initialize_cluster(
        &self,
        caller: &Caller,
        input: InitializeClusterInput,
    ) -> Result<InitializeClusterOutput, Exception> {
        // The closure is retried if another machine commits first. By then the certificates are installed, so
        // a retry would be rejected because of the cluster's new state. This variable keeps the first
        // attempt's output, which is returned instead.
        let mut installed: Option<InitializeClusterOutput> = None;

        let result = self.with_records(caller, |resources, now| {
            if let Some(output) = &installed {
                return Ok(output.clone());
            }

            let record = resources.cluster(caller, &input.cluster_id)?.clone();
            check_can_initialize(&record)?;
            let certificate = input.signed_cert.as_str();
            self.plane.initialize(record.id.as_str(), certificate, input.trust_anchor.as_str())?;

            let record = self.start_initialization(record, certificate.to_owned(), now);
            let output = InitializeClusterOutput {
                state: record.state,
                state_message: record.state_message().map(str::to_owned),
            };

            // `has_lost` means that another machine committed first, so this closure will be retried. After
            // any other failure to save, `next_transition` finds the installed certificate and updates the
            // record.
            let saved = save_cluster(resources, record);
            if resources.has_lost() {
                installed = Some(output.clone());
            }
            saved.map(|()| output)
        });
        installed.map_or(result, Ok)
    }

    /// Returns `record` in the state `INITIALIZE_IN_PROGRESS`, without saving it. `certificate` must already
    /// be installed in the cluster.
    pub(super) fn start_initialization(
        &self,
        record: ClusterRecord,
        certificate: String,
        now: Timestamp,
    ) -> ClusterRecord {
        ClusterRecord {
            state: ClusterState::InitializeInProgress,
            until: Some(self.transition_end(now)),
            certificate: Some(certificate),
            ..record
        }
    }

    /// Changes a cluster's backup retention or its HSM type.
    ///
    /// The cluster is backed up before its type changes. The records are unlocked during the backup, so the
    /// request is checked both before and after.
    pub(crate) fn modify_cluster(
        &self,
        caller: &Caller,
        input: ModifyClusterInput,
    ) -> Result<Cluster, Exception> {
        let changes_type = self.with_records(caller, |resources, _| {
            let (_, new_type) = check_modification(resources, caller, &input)?;
            Ok(new_type.is_some())
        })?;
        let id = input.cluster_id.as_str();
        if changes_type && self.plane.nodes(id).is_some() {
            // `BackupReason` has no variant for a change of the HSM type, so `NodeAdded` stands in for it.
            self.plane.back_up(id, BackupReason::NodeAdded)?;
        }

        self.with_records(caller, |resources, now| {
            let (mut record, new_type) = check_modification(resources, caller, &input)?;
            if let Some(policy) = input.backup_retention_policy {
                record.retention = policy.value;
            }
            if let Some(new_type) = new_type {
                record.state = if record.can_roll_back_to(new_type) {
                    ClusterState::RollbackInProgress
                } else {
                    ClusterState::ModifyInProgress
                };
                record.target = Some(new_type);
                record.until = Some(self.transition_end(now));
            }

            let cluster = self.cluster_view(&record);
            save_cluster(resources, record)?;

            // Force a sweep for expired backups in the next call, so that a new retention period applies at
            // once.
            self.progress.lock().last_sweep = None;
            Ok(cluster)
        })
    }

    /// Starts the deletion of a cluster, which must have no HSMs.
    pub(crate) fn delete_cluster(
        &self,
        caller: &Caller,
        input: DeleteClusterInput,
    ) -> Result<Cluster, Exception> {
        self.with_records(caller, |resources, now| {
            let mut record = resources.cluster(caller, &input.cluster_id)?.clone();
            if record.is_in_transition() {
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
            record.until = Some(self.transition_end(now));
            let cluster = self.cluster_view(&record);
            save_cluster(resources, record)?;
            Ok(cluster)
        })
    }
}

/// Returns whether a cluster passes the ID and VPC filters. A deleted cluster must also be requested
/// explicitly.
fn passes_filters(record: &ClusterRecord, filters: &ClusterFilters, now: Timestamp) -> bool {
    let ClusterFilters { cluster_ids, vpc_ids, states } = filters;

    // A deleted cluster is listed only on request: by its state, or by its ID for a while after the deletion.
    if record.state == ClusterState::Deleted {
        let is_requested_by_state =
            states.as_ref().is_some_and(|states| states.contains(&ClusterState::Deleted));
        let is_requested_by_id = cluster_ids.is_some() && is_recently_deleted(record, now);
        if !is_requested_by_state && !is_requested_by_id {
            return false;
        }
    }

    passes_filter(cluster_ids, Some(record.id.as_str())) && passes_filter(vpc_ids, Some(&record.vpc))
}

fn check_can_initialize(record: &ClusterRecord) -> Result<(), Exception> {
    if record.state != ClusterState::Uninitialized {
        return Err(wrong_state(record, "be initialized", "UNINITIALIZED"));
    }

    if !record.has_active_hsm() {
        return Err(errors::invalid(format!(
            "cluster {} has no ACTIVE HSM: call CreateHsm, wait until the HSM is ACTIVE, and sign the ClusterCsr of \
             DescribeClusters",
            record.id
        )));
    }
    Ok(())
}

/// Checks a `ModifyCluster` request. Returns the cluster's record, and the new HSM type if the type changes.
fn check_modification(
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

    // A cluster must be active to be modified, except that its retention can change before the activation.
    let awaits_activation = matches!(record.state, ClusterState::Uninitialized | ClusterState::Initialized);
    let is_early_retention_change = awaits_activation && input.hsm_type.is_none();
    if record.state != ClusterState::Active && !is_early_retention_change {
        return Err(wrong_state(&record, "be modified", "ACTIVE"));
    }

    let new_type = input.hsm_type.filter(|hsm_type| *hsm_type != record.kind.hsm);
    if let Some(new_type) = new_type {
        check_type_change(&record, new_type)?;
    }
    Ok((record, new_type))
}

/// Checks that a cluster can change its HSM type to `target`.
fn check_type_change(record: &ClusterRecord, target: HsmType) -> Result<(), Exception> {
    if target == HsmType::Hsm1Medium && !record.can_roll_back_to(target) {
        return Err(errors::invalid(format!(
            "cluster {} has {} and can't change to {target}: that is possible only within 24 hours after the opposite change",
            record.id, record.kind.hsm
        )));
    }

    if record.hsms.len() >= MAX_HSMS_PER_CLUSTER {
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

/// Returns the error for an operation that the cluster's state forbids. `action` is a phrase such as "be
/// modified", and `required` lists the states that allow the action.
pub(super) fn wrong_state(record: &ClusterRecord, action: &str, required: &str) -> Exception {
    errors::invalid(format!(
        "cluster {} is {}: it can {action} only in state {required}",
        record.id, record.state
    ))
}
