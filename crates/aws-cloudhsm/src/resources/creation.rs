//! CreateCluster. Reading and copying the backup for a new cluster can take minutes, so other calls are
//! answered meanwhile.

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupInfo;

use super::data_plane::DataPlaneError;
use super::random_ids::{hex_id, id};
use super::records::{ClusterRecord, Kind, Owner};
use super::stored::{Resources, save_cluster};
use super::tags::checked;
use super::{ResourceManager, network};
use crate::errors;
use crate::shapes::*;

/// A cluster that can be created, and the backup that it's created from.
struct Draft {
    record: ClusterRecord,
    source: Option<BackupInfo>,
}

/// A new cluster's own copy of a backup, and the certificate of the cluster in it.
#[derive(Clone)]
struct Seed {
    image: BackupInfo,
    certificate: Option<String>,
}

impl ResourceManager {
    /// Creates a cluster without HSMs, empty or from a backup. What was checked before the backup was copied
    /// is checked again after it.
    pub(crate) fn create_cluster(
        &self,
        caller: &Caller,
        input: CreateClusterInput,
    ) -> Result<Cluster, Exception> {
        let id: ClusterId = id("cluster")?;
        let draft = self.with(caller, |resources, now| {
            let draft = self.draft(resources, now, caller, &input, &id)?;
            // Until there is a record of the cluster, nothing else says that its copy is needed.
            self.progress.lock().seeding.insert(id.as_str().to_owned());
            Ok(draft)
        })?;
        let seed = self.seed_of(&draft);
        let created = seed.clone().map_err(Exception::from).and_then(|seed| {
            self.with(caller, |resources, now| {
                let draft = self.draft(resources, now, caller, &input, &id)?;
                let certificate = seed.as_ref().and_then(|seed| seed.certificate.clone());
                let record = ClusterRecord { certificate, ..draft.record };
                let cluster = self.cluster_view(&record);
                save_cluster(resources, record).map(|()| cluster)
            })
        });
        self.progress.lock().seeding.remove(id.as_str());
        match (&created, seed) {
            (Ok(_), _) => self.plane.govern(&[id.as_str().to_owned()]),
            (Err(_), Ok(Some(seed))) => {
                self.drop_image(&seed.image.id, self.clock.now());
            }
            (Err(_), _) => {}
        }
        created
    }

    /// Checks a request, and returns the cluster that it asks for.
    fn draft(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        input: &CreateClusterInput,
        id: &ClusterId,
    ) -> Result<Draft, Exception> {
        let owner = Owner::of(caller);
        let tags = checked(input.tag_list.as_deref().unwrap_or_default())?;
        let subnets = network::zones(resources, &owner, &input.subnet_ids)?;
        let (source, source_backup, kind) = match &input.source_backup_id {
            Some(source) => {
                let (image, backup) = self.source(resources, now, caller, source)?;
                let kind = kind_from_backup(
                    &image.id,
                    image.cloudhsm_options.map(Kind::of),
                    input.hsm_type,
                    input.mode,
                )?;
                (Some(image), Some(backup), kind)
            }
            None => (None, None, new_kind(input.hsm_type, input.mode)?),
        };
        if kind.hsm == HsmType::Hsm1Medium && kind.mode == ClusterMode::NonFips {
            return Err(errors::invalid(
                "hsm1.medium has only the mode FIPS: choose that mode, or hsm2m.medium",
            ));
        }
        if kind.hsm == HsmType::Hsm1Medium && !self.config.allow_hsm1 {
            return Err(errors::invalid(
                "Provided HsmType is not supported. AWS has ended hsm1.medium: use hsm2m.medium, or set allow_hsm1 = true in \
                 the section [aws] of the daemon's configuration, or start Strongroom with STRONGROOM_ALLOW_HSM1=1",
            ));
        }
        let own = resources.clusters.values();
        let count =
            own.filter(|record| record.owner == owner && record.state != ClusterState::Deleted).count();
        if count >= self.config.clusters_per_account as usize {
            return Err(self.config.limit("clusters", self.config.clusters_per_account));
        }

        let usual = kind.options();
        let quirks = match source.as_ref().and_then(|image| image.cloudhsm_options) {
            Some(backed_up) => backed_up.moved_to(usual.hsm, usual.mode).quirks,
            None => usual.quirks.switched(&self.config.quirks),
        };

        let record = ClusterRecord {
            vpc: network::vpc(&owner),
            owner,
            id: id.clone(),
            created: now,
            kind,
            network: input.network_type.unwrap_or(NetworkType::Ipv4),
            retention: input
                .backup_retention_policy
                .as_ref()
                .map_or(RetentionDays::DEFAULT, |policy| policy.value),
            subnets,
            security_group: hex_id("sg")?,
            source_backup,
            state: ClusterState::CreateInProgress,
            until: Some(self.end_of(now)),
            hsms: Vec::new(),
            tags,
            certificate: None,
            target: None,
            rollback: None,
            quirks: Some(quirks.words().into_iter().map(str::to_owned).collect()),
        };
        Ok(Draft { record, source })
    }

    /// Copies the backup that a cluster is created from, if any.
    fn seed_of(&self, draft: &Draft) -> Result<Option<Seed>, DataPlaneError> {
        let Some(source) = &draft.source else { return Ok(None) };
        let certificate = self.plane.certificate_in(&source.id)?;
        let image = self.seed(&draft.record, source)?;
        Ok(Some(Seed { image, certificate }))
    }
}

/// Returns the kind of a new cluster. An hsm2m.medium has two modes, and AWS leaves the choice to the caller
/// (Terraform's AWS provider, "aws_cloudhsm_v2_cluster":
/// <https://github.com/hashicorp/terraform-provider-aws>, website/docs/r/cloudhsm_v2_cluster.html.markdown).
fn new_kind(hsm: HsmType, mode: Option<ClusterMode>) -> Result<Kind, Exception> {
    match (hsm, mode) {
        (_, Some(mode)) => Ok(Kind { hsm, mode }),
        (HsmType::Hsm1Medium, None) => Ok(Kind { hsm, mode: ClusterMode::Fips }),
        (HsmType::Hsm2mMedium, None) => Err(errors::invalid(
            "Mode is a required argument for this hsm type. It can't change later: set it to FIPS or NON_FIPS",
        )),
    }
}

/// Returns the kind of a cluster that is created from a backup.
fn kind_from_backup(
    backup: &str,
    of: Option<Kind>,
    hsm: HsmType,
    mode: Option<ClusterMode>,
) -> Result<Kind, Exception> {
    let Some(of) = of else {
        return Err(errors::invalid(format!(
            "the cluster of {backup} doesn't have the profile cloudhsm: restore it with `strongroom backup restore`"
        )));
    };
    if let Some(mode) = mode.filter(|mode| *mode != of.mode) {
        return Err(errors::invalid(format!(
            "the cluster of {backup} has mode {}, which can't change to {mode}: leave Mode out",
            of.mode
        )));
    }
    if of.hsm == HsmType::Hsm2mMedium && hsm == HsmType::Hsm1Medium {
        return Err(errors::invalid(format!(
            "the cluster of {backup} has {}, which can't go back to {hsm}: use HsmType {}",
            of.hsm, of.hsm
        )));
    }
    Ok(Kind { hsm, mode: of.mode })
}
