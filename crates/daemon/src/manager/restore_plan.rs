//! Decides which parts of an image a restore brings back. It changes nothing.
//!
//! A restore fills in what is missing or damaged, and keeps what works. So the same command serves a new
//! machine, repairs one part, and continues after a crash.

use strongroom_cluster::Backup;
use strongroom_daemon_backups::OpenedImage;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_formats::v2::ApiRecords;
use strongroom_model::is_service_cluster;

use super::restore_cluster::RestoreError;
use super::{ClusterManager, ManagerError};

const MIB: u64 = 1024 * 1024;

/// What a restore does.
#[derive(Default)]
pub(super) struct RestorePlan {
    /// Whether the home directory takes over the root keys of the backup.
    pub(super) adopts_keys: bool,
    /// Clusters without objects that aren't in the backup, and go with the former root keys.
    pub(super) displaced: Vec<String>,
    pub(super) restored: Vec<Part>,
    pub(super) kept: Vec<Part>,
}

impl ClusterManager {
    pub(super) fn plan_restore(
        &self,
        opened: &OpenedImage,
        only: Option<&Part>,
        replace: bool,
    ) -> Result<RestorePlan, ManagerError> {
        let image = &opened.image;
        let mut plan = RestorePlan { adopts_keys: !self.is_own(&opened.keys), ..RestorePlan::default() };
        let mut add =
            |part, is_needed| if is_needed { &mut plan.restored } else { &mut plan.kept }.push(part);
        for backup in &image.clusters {
            if backup.layout.name.is_empty() {
                return Err(RestoreError::NoName.into());
            }
            backup.check_layout()?;
            let part = Part::Cluster(backup.layout.name.clone());
            if is_selected(&part, only) {
                add(part, self.needs_cluster(backup, replace)?);
            }
        }
        for api in AwsApi::ALL.into_iter().filter(|api| is_selected(&Part::Api(*api), only)) {
            if let Some(records) = image.installation.api(api.name()) {
                add(Part::Api(api), self.needs_records(api, records, replace)?);
            }
        }
        if let Some(part) = only {
            let has_files = *part == Part::Files && image.installation.is_whole;
            if !has_files && plan.restored.is_empty() && plan.kept.is_empty() {
                return Err(RestoreError::NotInImage(part.to_string()).into());
            }
        }
        if plan.adopts_keys {
            self.check_adoption(&opened.keys)?;
            self.plan_adoption(&mut plan, replace)?;
        }
        if !plan.restored.is_empty() {
            self.check_space(opened.bytes, plan.restored.len() as u64)?;
        }
        Ok(plan)
    }

    fn needs_cluster(&self, backup: &Backup, replace: bool) -> Result<bool, ManagerError> {
        let name = &backup.layout.name;
        let Some(service) = self.clusters.find(name) else {
            return self.is_damaged(&Part::Cluster(name.clone()), replace).map(|_| true);
        };
        let present = service.cluster().snapshot()?;
        // A service creates its cluster by itself, so nobody misses an empty one.
        let may_replace = replace || is_service_cluster(name);
        match (present.summary().objects, present.is_related(backup)) {
            (0, true) if replace && backup.summary().objects > 0 => {}
            (_, true) => return Ok(false),
            (0, false) if may_replace => {}
            (0, false) => return Err(RestoreError::NeedsReplace(name.clone()).into()),
            (_, false) => {
                return Err(RestoreError::OtherData(format!("a cluster {name} with objects")).into());
            }
        }
        if service.cluster().is_shared() {
            return Err(RestoreError::InEtcd { name: name.clone() }.into());
        }
        Ok(true)
    }

    fn needs_records(&self, api: AwsApi, records: &ApiRecords, replace: bool) -> Result<bool, ManagerError> {
        // An API that doesn't run learns of its damage by this look.
        let has_data = self.has_api_data(api);
        Ok(self.is_damaged(&Part::Api(api), replace)? || (!has_data && !records.records.is_empty()))
    }

    /// Returns whether a part isn't served. Fails if it can come back without a loss, unless `replace` is
    /// set.
    fn is_damaged(&self, part: &Part, replace: bool) -> Result<bool, ManagerError> {
        match self.problem_of(part) {
            Some(problem) if problem.is_intact() && !replace && !self.home.restoring().exists() => {
                Err(RestoreError::Intact(problem).into())
            }
            problem => Ok(problem.is_some()),
        }
    }

    /// Checks that nothing of value needs the present root keys.
    fn plan_adoption(&self, plan: &mut RestorePlan, replace: bool) -> Result<(), RestoreError> {
        let other = |what| Err(RestoreError::OtherData(what));
        let is_restored = |part: &Part| plan.restored.contains(part);
        for part in self.clusters.problems().into_keys().map(Part::Cluster) {
            if !is_restored(&part) {
                return other(part.to_string());
            }
        }
        for api in AwsApi::ALL {
            if !is_restored(&Part::Api(api)) && self.has_api_data(api) {
                return other(format!("data in {}", api.title()));
            }
        }
        for info in self.clusters.all().iter().map(|service| service.cluster().info()) {
            let part = Part::Cluster(info.name.clone());
            if is_restored(&part) {
                continue;
            }
            if info.objects > 0 || plan.kept.contains(&part) {
                return other(format!("a cluster {} under another root key", info.name));
            }
            if !replace && !is_service_cluster(&info.name) {
                return Err(RestoreError::NeedsReplace(info.name));
            }
            plan.displaced.push(info.name);
        }
        self.backup_with_data().map_or(Ok(()), other)
    }

    /// Refuses a restore that would fill the disk halfway. A store takes up to three times the size of its
    /// records, and needs a reserve for each commit.
    fn check_space(&self, image: u64, parts: u64) -> Result<(), ManagerError> {
        let home = self.home.path();
        let free = files::free_space(home).map_err(|error| HomeError::io("stat", home, error))?;
        let needed = 3 * image + (4 * image).min(32 * MIB) + (16 + parts) * MIB;
        if free < needed {
            return Err(RestoreError::NoSpace { home: home.to_owned(), needed, free }.into());
        }
        Ok(())
    }
}

/// Returns whether a restore includes a part. An API comes with its clusters.
pub(super) fn is_selected(part: &Part, only: Option<&Part>) -> bool {
    match (part, only) {
        (Part::Cluster(name), Some(Part::Api(api))) => AwsApi::of_cluster(name) == Some(*api),
        _ => only.is_none_or(|only| only == part),
    }
}
