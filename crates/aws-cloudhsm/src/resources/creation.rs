//! The operation `CreateCluster`.
//!
//! A cluster that is created from a backup gets a private copy of that backup, called its *seed*. The
//! cluster's first HSM is restored from the seed, even if the source has been deleted by then.

use std::sync::Arc;

use strongroom_aws::{Caller, Exception};
use strongroom_model::{BackupInfo, BackupOrigin};

use super::data_plane::{DataPlaneError, to_unix_seconds};
use super::policy::SharedAction;
use super::random_ids::{random_hex_id, random_id};
use super::records::{ClusterRecord, Kind, Owner};
use super::stored::{Resources, save_cluster};
use super::tags::initial_tags;
use super::{ResourceManager, network};
use crate::errors;
use crate::shapes::*;

/// A validated request: the new cluster's record, and the backup to create the cluster from.
struct ClusterPlan {
    record: ClusterRecord,
    source: Option<BackupInfo>,
}

/// A new cluster's private copy of its source backup.
struct Seed {
    archive: BackupInfo,
    /// The cluster certificate in the backup, as PEM.
    certificate: Option<String>,
}

impl ResourceManager {
    /// Creates a cluster without HSMs, either empty or from a backup.
    ///
    /// Reading and copying the backup can take minutes. The records are unlocked in the meantime, so the
    /// request is checked both before and after.
    pub(crate) fn create_cluster(
        &self,
        caller: &Caller,
        input: CreateClusterInput,
    ) -> Result<Cluster, Exception> {
        let id: ClusterId = random_id("cluster")?;
        let plan = self.with_records(caller, |resources, now| {
            let plan = self.plan_cluster(resources, now, caller, &input, &id)?;
            // A cluster from a backup gets a copy of that backup, its seed. The periodic sweep deletes seeds
            // whose cluster has no record, so protect this one until the record is saved.
            self.progress.lock().seeding.insert(id.as_str().to_owned());
            Ok(plan)
        })?;

        let seed = self.create_seed(&plan);
        let created = match &seed {
            Ok(seed) => self.save_new_cluster(caller, &input, &id, seed.as_ref()),
            Err(error) => Err(error.clone().into()),
        };
        self.progress.lock().seeding.remove(id.as_str());

        if created.is_ok() {
            // This API expires the new cluster's backups by its retention policy. Tell the data plane, which
            // stores the backups, not to expire them itself.
            self.plane.manage_retention(&[id.as_str().to_owned()]);
        } else if let Ok(Some(seed)) = seed {
            self.discard_archive(&seed.archive.id, self.clock.now());
        }
        created
    }

    /// Checks the request again, and saves the new cluster's record.
    fn save_new_cluster(
        &self,
        caller: &Caller,
        input: &CreateClusterInput,
        id: &ClusterId,
        seed: Option<&Seed>,
    ) -> Result<Cluster, Exception> {
        self.with_records(caller, |resources, now| {
            let mut record = self.plan_cluster(resources, now, caller, input, id)?.record;
            record.certificate = seed.and_then(|seed| seed.certificate.clone());

            let cluster = self.cluster_view(&record);
            save_cluster(resources, record)?;
            Ok(cluster)
        })
    }

    /// Checks a request, and builds the record of the requested cluster.
    fn plan_cluster(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        input: &CreateClusterInput,
        id: &ClusterId,
    ) -> Result<ClusterPlan, Exception> {
        let owner = Owner::from(caller);
        let tags = initial_tags(input.tag_list.as_deref().unwrap_or_default())?;
        let subnets = network::assign_zones(resources, &owner, &input.subnet_ids)?;

        let (source, source_backup, kind) = match &input.source_backup_id {
            Some(reference) => {
                let (archive, backup_id) = self.source_backup(resources, now, caller, reference)?;
                let kind = kind_from_backup(&archive, input.hsm_type, input.mode)?;
                (Some(archive), Some(backup_id), kind)
            }
            None => (None, None, kind_of_empty_cluster(input.hsm_type, input.mode)?),
        };
        self.check_kind_is_available(kind)?;

        if resources.live_clusters(&owner).count() >= self.config.clusters_per_account as usize {
            return Err(self.config.quota_error("clusters", self.config.clusters_per_account));
        }

        let record = ClusterRecord {
            vpc: network::vpc_id(&owner),
            owner,
            id: id.clone(),
            created: now,
            kind,
            network: input.network_type.unwrap_or(NetworkType::Ipv4),
            retention: input.backup_retention_policy.map_or(RetentionDays::DEFAULT, |policy| policy.value),
            subnets,
            security_group: random_hex_id("sg")?,
            source_backup,
            state: ClusterState::CreateInProgress,
            until: Some(self.transition_end(now)),
            hsms: Vec::new(),
            tags,
            certificate: None,
            target: None,
            rollback: None,
            quirks: Some(self.initial_quirks(kind, source.as_ref())),
        };
        Ok(ClusterPlan { record, source })
    }

    fn check_kind_is_available(&self, kind: Kind) -> Result<(), Exception> {
        if kind.hsm != HsmType::Hsm1Medium {
            return Ok(());
        }

        if kind.mode == ClusterMode::NonFips {
            return Err(errors::invalid(
                "hsm1.medium has only the mode FIPS: choose that mode, or hsm2m.medium",
            ));
        }
        if !self.config.allow_hsm1 {
            return Err(errors::invalid(
                "Provided HsmType is not supported. AWS has discontinued hsm1.medium: use hsm2m.medium, or \
                 set allow_hsm1 = true in the section [aws] of the daemon's configuration, or start \
                 Strongroom with STRONGROOM_ALLOW_HSM1=1",
            ));
        }
        Ok(())
    }

    /// Returns the names of a new cluster's quirks (optional imitations of CloudHSM's peculiarities). A
    /// cluster from a backup inherits the backup's quirks, and an empty cluster gets the configured quirks.
    fn initial_quirks(&self, kind: Kind, source: Option<&BackupInfo>) -> Vec<String> {
        let defaults = kind.options();
        let quirks = match source.and_then(|archive| archive.cloudhsm_options) {
            Some(backed_up) => backed_up.moved_to(defaults.hsm, defaults.mode).quirks,
            None => defaults.quirks.switched(&self.config.quirks),
        };
        quirks.words().into_iter().map(str::to_owned).collect()
    }

    /// Finds the backup that `SourceBackupId` refers to. The backup must be the caller's own, or be shared
    /// with the caller.
    fn source_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        reference: &BackupRef,
    ) -> Result<(BackupInfo, BackupId), Exception> {
        let id = reference.id().parse::<BackupId>().map_err(|error| errors::invalid(error.to_string()))?;
        let arn = reference.arn();
        if let Some(arn) = &arn
            && arn.region != caller.region.as_str()
        {
            return Err(errors::invalid(format!(
                "{reference} isn't in the region of the new cluster: call CopyBackupToRegion first, and use the copy"
            )));
        }

        let archive = match arn {
            Some(arn) if arn.account != caller.account.as_str() => {
                self.shared_backup(resources, now, caller, reference, &id)?
            }
            _ => self.own_ready_backup(resources, now, caller, &id, "be the source of a cluster")?,
        };

        // Activation creates a cluster's first user, so a backup without users predates the activation.
        if archive.users == 0 {
            return Err(errors::invalid(format!(
                "the cluster of the backup {id} was never activated: use a later backup"
            )));
        }
        Ok((archive, id))
    }

    /// Finds another account's backup from which the caller may create a cluster.
    fn shared_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        arn: &BackupRef,
        id: &BackupId,
    ) -> Result<BackupInfo, Exception> {
        let shared = self.plane.archives().into_iter().find(|archive| {
            archive.id == id.as_str()
                && resources.owner_of(archive).is_some_and(|owner| {
                    owner.backup_arn(&archive.id) == arn.as_str()
                        && self.is_shared(resources, caller, &owner, archive, now, &SharedAction::Restore)
                })
        });

        shared.map(Arc::unwrap_or_clone).ok_or_else(|| {
            errors::not_found(format!("there is no backup {arn} that is READY and shared with your account"))
        })
    }

    /// Copies the plan's source backup for the new cluster. Returns `None` for an empty cluster.
    fn create_seed(&self, plan: &ClusterPlan) -> Result<Option<Seed>, DataPlaneError> {
        let Some(source) = &plan.source else { return Ok(None) };
        let certificate = self.plane.certificate_in(&source.id)?;

        let Owner { account, region } = &plan.record.owner;
        let origin = BackupOrigin {
            account: account.as_str().to_owned(),
            region: region.as_str().to_owned(),
            source_region: region.as_str().to_owned(),
            source_cluster: source.cluster.clone(),
            copied: to_unix_seconds(plan.record.created),
            seed_of: Some(plan.record.id.as_str().to_owned()),
        };
        let archive = self.plane.copy_archive(&source.id, origin)?;
        Ok(Some(Seed { archive, certificate }))
    }
}

/// Returns the HSM type and mode of a cluster without a source backup. The type `hsm2m.medium` has two modes,
/// and AWS requires the caller to choose one (Terraform's AWS provider, "aws_cloudhsm_v2_cluster":
/// <https://github.com/hashicorp/terraform-provider-aws>, website/docs/r/cloudhsm_v2_cluster.html.markdown).
fn kind_of_empty_cluster(hsm: HsmType, mode: Option<ClusterMode>) -> Result<Kind, Exception> {
    match mode {
        Some(mode) => Ok(Kind { hsm, mode }),
        None if hsm == HsmType::Hsm1Medium => Ok(Kind { hsm, mode: ClusterMode::Fips }),
        None => Err(errors::invalid(
            "Mode is a required argument for this hsm type. It can't change later: set it to FIPS or NON_FIPS",
        )),
    }
}

/// Returns the HSM type and mode of a cluster that is created from a backup. The mode can't differ from the
/// backup's, and the HSM type can only be upgraded.
fn kind_from_backup(source: &BackupInfo, hsm: HsmType, mode: Option<ClusterMode>) -> Result<Kind, Exception> {
    let backup = &source.id;
    let Some(original) = source.cloudhsm_options.map(Kind::from) else {
        return Err(errors::invalid(format!(
            "the cluster of {backup} doesn't have the `cloudhsm` profile: restore it with `strongroom \
             backup restore`"
        )));
    };

    if let Some(mode) = mode
        && mode != original.mode
    {
        return Err(errors::invalid(format!(
            "the cluster of {backup} has mode {}, which can't change to {mode}: omit Mode",
            original.mode
        )));
    }
    if original.hsm == HsmType::Hsm2mMedium && hsm == HsmType::Hsm1Medium {
        return Err(errors::invalid(format!(
            "the cluster of {backup} has {}, which can't go back to {hsm}: use HsmType {}",
            original.hsm, original.hsm
        )));
    }

    Ok(Kind { hsm, mode: original.mode })
}
