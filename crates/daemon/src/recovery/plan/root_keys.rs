//! Decides which root keys the home directory has after a restore.

use strongroom_daemon_control::Part;
use strongroom_daemon_home::OtherKeysError;
use strongroom_model::is_service_cluster;

use super::{KeyStep, Plan, Planner, RestorePlanError};
use crate::recovery::inputs::ExistingCluster;

impl Planner<'_> {
    /// Sets the plan's root keys, and the empty clusters that are quarantined along with the current keys.
    pub(super) fn choose_root_keys(self, plan: &mut Plan) -> Result<(), RestorePlanError> {
        if self.archive.has_own_keys {
            plan.keys = self.merge(plan)?;
            return Ok(());
        }

        // A single cluster can be resealed under the current keys instead, so its restore never displaces
        // another.
        let displaced = self.displaced_by_adoption(plan);
        if plan.is_single && displaced != Ok(Vec::new()) {
            return Ok(());
        }

        plan.displaced = displaced?;
        plan.keys = KeyStep::Adopt;
        Ok(())
    }

    /// Decides whether the installation adds previous root keys from one of its own backups to its key ring.
    fn merge(self, plan: &Plan) -> Result<KeyStep, RestorePlanError> {
        let home = self.home;
        if !home.keys.has_unknown_previous_keys {
            return Ok(KeyStep::Keep);
        }

        // Restoring one cluster must not force a restart of the other clusters.
        if plan.is_single && (home.uses_etcd || home.served().next().is_some()) {
            return Ok(KeyStep::Keep);
        }

        // The names of all records in etcd depend on the first key.
        if home.keys.has_other_first_key && home.uses_etcd {
            return Err(RestorePlanError::OtherKeysInEtcd);
        }
        Ok(KeyStep::Merge { changes_first: home.keys.has_other_first_key })
    }

    /// Checks that nothing of value needs the current root keys. Returns the empty clusters that would be
    /// quarantined along with those keys.
    fn displaced_by_adoption(self, plan: &Plan) -> Result<Vec<String>, RestorePlanError> {
        let home = self.home;
        if home.uses_etcd {
            return Err(RestorePlanError::OtherKeysInEtcd);
        }

        if let Some(source) = &home.keys.fixed_source {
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
            if served.objects > 0 || plan.kept.contains(&part) {
                return Err(RestorePlanError::OtherData(format!("a cluster {name} under another root key")));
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
