//! Chooses the *parts* that a restore brings back: clusters, the records of AWS APIs, and configuration
//! files.

use strongroom_daemon_control::{ClusterSelection, Part, Selection};
use strongroom_daemon_home::{AwsApi, Inventory, ListedCluster};
use strongroom_model::{is_managed_cluster, is_service_cluster};

use super::{ClusterStep, Plan, Planner, RestorePlanError, Skip};
use crate::manager::apis::ClusterRecord;
use crate::recovery::inputs::{BackedUpRecords, ExistingCluster, ExistingRecords};

impl Planner<'_> {
    /// Returns a plan with the selected parts. Its root keys and files aren't chosen yet.
    pub(super) fn select(self) -> Result<Plan, RestorePlanError> {
        match &self.request.selection {
            Selection::Everything => self.select_parts(None),
            Selection::Only(part) => self.select_parts(Some(part)),
            Selection::Cluster(selection) if is_service_cluster(&selection.name) => {
                self.select_service_cluster(selection)
            }
            Selection::Cluster(selection) => self.select_single_cluster(selection),
        }
    }

    /// Selects all parts that need a restore or, with `only`, just that part.
    fn select_parts(self, only: Option<&Part>) -> Result<Plan, RestorePlanError> {
        if self.archive.unnamed_cluster().is_some() {
            return Err(RestorePlanError::NoName);
        }
        let has_files = self.archive.is_whole && is_selected(&Part::Files, only);
        let mut plan = Plan { has_files, ..Plan::default() };

        let mut kept_apis = Vec::new();
        for &api in self.archive.apis.keys().filter(|api| is_selected(&Part::Api(**api), only)) {
            if self.needs_records(api)? {
                plan.apis.push(api);
            } else {
                kept_apis.push(Part::Api(api));
            }
        }

        let is_repair = only.is_some() || plan.apis.contains(&AwsApi::CloudHsm);
        for (index, cluster) in self.archive.clusters.iter().enumerate() {
            let part = Part::Cluster(cluster.name.clone());
            if !is_selected(&part, only) {
                continue;
            }

            if let Some(skip) = self.reason_to_skip(&cluster.name, is_repair) {
                plan.skipped.push((cluster.name.clone(), skip));
            } else if let Some(occupant) = self.occupant_of_own_name(cluster)? {
                plan.clusters.push(ClusterStep {
                    index,
                    options: self.own_options(cluster, &cluster.name),
                    occupant,
                });
            } else {
                plan.kept.push(part);
            }
        }
        plan.kept.extend(kept_apis);

        // An empty plan means that the archive doesn't contain the requested part.
        if let Some(part) = only
            && plan == Plan::default()
        {
            return Err(RestorePlanError::NotInImage(part.to_string()));
        }
        Ok(Plan { expected: self.expected_parts(only), ..plan })
    }

    /// Selects the cluster of KMS or Private CA, together with the service's records, which must match it.
    fn select_service_cluster(self, selection: &ClusterSelection) -> Result<Plan, RestorePlanError> {
        let name = &selection.name;
        if self.archive.unnamed_cluster().is_some() {
            return self.select_single_cluster(selection);
        }
        if self.archive.position(name).is_none() || has_other_source(selection) {
            return Err(not_in_archive(name));
        }

        let api = AwsApi::of_cluster(name).expect("the cluster is that of a service");
        let plan = self.select_parts(Some(&Part::Api(api)))?;
        if plan.restored().is_empty() && self.home.interrupted.is_none() {
            return Err(RestorePlanError::Exists);
        }
        Ok(plan)
    }

    /// Selects one cluster, under the name that the user has given.
    fn select_single_cluster(self, selection: &ClusterSelection) -> Result<Plan, RestorePlanError> {
        self.check_replaceable(&selection.name)?;

        let index = self.source_index(selection)?;
        let cluster = &self.archive.clusters[index];
        let occupant = self.occupant_of(&selection.name, cluster, has_other_source(selection))?;

        let step = ClusterStep { index, options: self.named_options(cluster, selection), occupant };
        Ok(Plan { is_single: true, clusters: vec![step], ..Plan::default() })
    }

    /// Returns the index of the archive's cluster that is restored as `name`. If several clusters qualify,
    /// fails rather than guessing.
    fn source_index(
        self,
        ClusterSelection { name, source, .. }: &ClusterSelection,
    ) -> Result<usize, RestorePlanError> {
        if let Some(index) = self.archive.unnamed_cluster() {
            return Ok(index);
        }

        if let Some(source) = source {
            return self.archive.position(source).ok_or_else(|| not_in_archive(source));
        }

        if let Some(index) = self.archive.position(name) {
            return Ok(index);
        }

        let mut choices: Vec<_> = self.archive.clusters.iter().map(|cluster| cluster.name.clone()).collect();
        if choices.len() > 1 {
            choices.retain(|choice| !is_service_cluster(choice));
        }
        let Some(first) = choices.first().and_then(|choice| self.archive.position(choice)) else {
            return Err(not_in_archive(name));
        };

        // Don't fall back on the archive's only cluster if a cluster with the requested name has had keys.
        // The user wants those keys back, and not the keys of another cluster.
        let has_had_keys = matches!(self.home.clusters.get(name), Some(ExistingCluster::Unavailable(_)))
            || self.archive.missing_parts.clusters.contains_key(name);
        if has_had_keys || choices.len() > 1 {
            return Err(RestorePlanError::NoSource { name: name.clone(), choices });
        }
        Ok(first)
    }

    /// Returns whether the archive's records of an API replace the existing records.
    fn needs_records(self, api: AwsApi) -> Result<bool, RestorePlanError> {
        match self.home.apis.get(&api) {
            Some(ExistingRecords::Unavailable(problem)) => self.check_not_intact(problem).map(|()| true),
            Some(ExistingRecords::WithData) => Ok(false),
            None => Ok(self.archive.apis[&api] == BackedUpRecords::WithData),
        }
    }

    /// Returns why a cluster of the CloudHSM API must not be restored from this archive. A cluster without
    /// HSMs exists only in its newest backup, which an older archive must not override.
    ///
    /// `is_repair` is true if the restore only repairs a part, as opposed to returning the cluster to the
    /// archive's point in time on purpose.
    fn reason_to_skip(self, name: &str, is_repair: bool) -> Option<Skip> {
        let existing = self.home.clusters.get(name);
        if !is_managed_cluster(name) || matches!(existing, Some(ExistingCluster::Served(_))) {
            return None;
        }

        if existing.is_none() && self.home.api_clusters.get(name) == Some(&ClusterRecord::WithoutHsms) {
            return Some(Skip::Deleted);
        }

        if is_repair && let Some(newer) = self.home.newer_backup(self.archive, |info| info.cluster == name) {
            return Some(Skip::NewerBackup(newer.id.clone()));
        }
        None
    }

    /// Returns the entries to add to the inventory, the list of what the installation must have. They include
    /// parts that aren't restored, so that their absence is reported.
    fn expected_parts(self, only: Option<&Part>) -> Inventory {
        // Add nothing if this installation created the backup. Its own inventory is more accurate, because
        // the user may have accepted the loss of the missing parts since.
        if self.home.entry_of(self.archive).is_some() {
            return Inventory::default();
        }

        if self.home.inventory.is_rebuilt && self.archive.is_whole && is_selected(&Part::Files, only) {
            return self.whole_inventory();
        }

        let mut missing_parts = self.archive.missing_parts.clone();
        missing_parts.clusters.retain(|name, _| is_selected(&Part::Cluster(name.clone()), only));
        missing_parts.apis.retain(|api| is_selected(&Part::Api(*api), only) && !self.home.uses_etcd);
        if !is_selected(&Part::Files, only) {
            missing_parts.files.clear();
            missing_parts.slots.clear();
        }
        missing_parts
    }

    /// Returns everything that the archive's installation had, to repair an inventory that was lost.
    fn whole_inventory(self) -> Inventory {
        let mut inventory = self.archive.missing_parts.clone();
        for cluster in self.archive.clusters.iter().filter(|cluster| !is_managed_cluster(&cluster.name)) {
            let serial = Some(cluster.lineage.serial.clone());
            let listed = ListedCluster { serial, nodes: cluster.nodes.clone(), ..ListedCluster::default() };
            inventory.clusters.insert(cluster.name.clone(), listed);
        }

        let with_data =
            self.archive.apis.iter().filter(|(_, records)| **records == BackedUpRecords::WithData);
        inventory.apis.extend(with_data.map(|(api, _)| *api));
        // The inventory lists only the APIs whose records are in the data directory.
        if self.home.uses_etcd {
            inventory.apis.clear();
        }
        inventory
    }
}

/// Returns whether a restore that is limited to `only` includes a part. Selecting an API includes its
/// clusters.
fn is_selected(part: &Part, only: Option<&Part>) -> bool {
    match (part, only) {
        (Part::Cluster(name), Some(Part::Api(api))) => AwsApi::of_cluster(name) == Some(*api),
        _ => only.is_none_or(|only| only == part),
    }
}

fn has_other_source(selection: &ClusterSelection) -> bool {
    selection.source.as_ref().is_some_and(|source| *source != selection.name)
}

fn not_in_archive(cluster: &str) -> RestorePlanError {
    RestorePlanError::NotInImage(Part::Cluster(cluster.to_owned()).to_string())
}
