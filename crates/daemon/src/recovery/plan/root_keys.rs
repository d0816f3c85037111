//! Decides which root keys the data directory has after a restore.
//!
//! The root keys encrypt all clusters and backups. A backup of this installation can only add previous keys
//! to its key ring (a *merge*). A backup of another installation replaces the keys (an *adoption*), provided
//! that no data needs the current ones.

use strongroom_daemon_control::Part;
use strongroom_daemon_home::OtherKeysError;
use strongroom_model::is_service_cluster;

use super::{KeyStep, Plan, Planner, RestorePlanError};
use crate::recovery::inputs::ExistingCluster;

impl Planner<'_> {
    /// Sets the plan's root keys, and the empty clusters that are moved away along with the current keys.
    pub(super) fn choose_root_keys(self, plan: &mut Plan) -> Result<(), RestorePlanError> {
        if self.archive.has_own_keys {
            plan.keys = self.keep_or_merge(plan)?;
            return Ok(());
        }

        // The backup has other root keys. A restore of a single cluster adopts them only if that affects
        // nothing else. Otherwise the current keys stay, and the cluster is re-encrypted under them.
        let displaced = self.displaced_by_adoption(plan);
        let affects_nothing_else = displaced.as_ref().is_ok_and(Vec::is_empty);
        if plan.is_single && !affects_nothing_else {
            return Ok(());
        }

        plan.displaced = displaced?;
        plan.keys = KeyStep::Adopt;
        Ok(())
    }

    /// Decides whether the installation adds previous root keys from one of its own backups to its key ring.
    fn keep_or_merge(self, plan: &Plan) -> Result<KeyStep, RestorePlanError> {
        let home = self.home;
        if !home.keys.has_unknown_previous_keys {
            return Ok(KeyStep::Keep);
        }

        // A merge can require a restart of the daemon. Skip it when restoring one cluster, so that the other
        // clusters aren't interrupted.
        if plan.is_single && (home.uses_etcd || home.served().next().is_some()) {
            return Ok(KeyStep::Keep);
        }

        // With etcd, the ring's first key must not change, because the names of all records depend on it.
        if home.keys.merge_changes_first_key && home.uses_etcd {
            return Err(RestorePlanError::OtherKeysInEtcd);
        }
        Ok(KeyStep::Merge { changes_first: home.keys.merge_changes_first_key })
    }

    /// Checks that nothing of value needs the current root keys. Returns the empty clusters that would be
    /// moved away along with those keys.
    fn displaced_by_adoption(self, plan: &Plan) -> Result<Vec<String>, RestorePlanError> {
        let home = self.home;
        if home.uses_etcd {
            return Err(RestorePlanError::OtherKeysInEtcd);
        }

        if let Some(source) = &home.keys.conflicting_source {
            return Err(RestorePlanError::FixedKeys(OtherKeysError::External(source.clone()).to_string()));
        }

        if let Some(api) = home.apis.keys().find(|api| !plan.apis.contains(api)) {
            return Err(RestorePlanError::OtherData(format!("data in {}", api.title())));
        }

        let mut displaced = Vec::new();
        for (name, cluster) in home.clusters.iter().filter(|(name, _)| plan.step(name).is_none()) {
            let part = Part::Cluster(name.clone());
            let ExistingCluster::Served(served) = cluster else {
                return Err(RestorePlanError::OtherData(part.to_string()));
            };
            if served.object_count > 0 || plan.kept.contains(&part) {
                return Err(RestorePlanError::OtherData(format!(
                    "a cluster {name} that is encrypted with a different root key"
                )));
            }
            displaced.push(name.clone());
        }

        if !self.request.replace
            && let Some(name) = displaced.iter().find(|name| !is_service_cluster(name))
        {
            return Err(RestorePlanError::NeedsReplace(name.clone()));
        }

        if let Some(backup) = home.backups.iter().find(|info| info.has_data()) {
            return Err(RestorePlanError::OtherData(backup.id.clone()));
        }
        Ok(displaced)
    }
}
