//! Decides what a restored cluster replaces, and which serial number, nodes and label it receives.
//!
//! A cluster that is restored *in place* keeps its serial number, by which applications know it. Otherwise
//! it's a *clone*, with a new serial number.

use strongroom_cluster::RestoreOptions;
use strongroom_daemon_control::ClusterSelection;
use strongroom_model::{is_managed_cluster, is_service_cluster};

use super::{Occupant, Planner, RestorePlanError};
use crate::recovery::inputs::{BackedUpCluster, DataState, ExistingCluster, HomeState};

impl Planner<'_> {
    /// Returns what a cluster replaces when it's restored under its own name. Returns `None` if the
    /// installation already has a working copy, so that the cluster isn't restored.
    pub(super) fn occupant_of_own_name(
        self,
        cluster: &BackedUpCluster,
    ) -> Result<Option<Occupant>, RestorePlanError> {
        let name = &cluster.name;
        let Some(ExistingCluster::Served(served)) = self.home.clusters.get(name) else {
            let has_other_source = false;
            return self.occupant_of(name, cluster, has_other_source).map(Some);
        };

        // Keep the same cluster or a clone of it. The exception is an empty one that the user wants to
        // replace with a backup that has objects.
        let gains_objects = served.object_count == 0 && cluster.object_count > 0;
        let replaces_empty = gains_objects && self.request.replace;
        if served.lineage.is_related(&cluster.lineage) && !replaces_empty {
            return Ok(None);
        }

        if served.object_count > 0 {
            return Err(RestorePlanError::OtherData(format!("a cluster {name} with objects")));
        }

        // KMS and Private CA create their clusters themselves, so an empty one is replaced without
        // `--replace`.
        if !self.request.replace && !is_service_cluster(name) {
            return Err(RestorePlanError::NeedsReplace(name.clone()));
        }

        if served.is_shared {
            return Err(RestorePlanError::InEtcd(name.clone()));
        }
        Ok(Some(Occupant::Empty))
    }

    /// Fails if a working cluster has the name, unless that cluster is empty and the user has passed
    /// `--replace`.
    pub(super) fn check_replaceable(self, name: &str) -> Result<(), RestorePlanError> {
        let Some(ExistingCluster::Served(served)) = self.home.clusters.get(name) else { return Ok(()) };

        if !self.request.replace {
            return Err(RestorePlanError::Exists);
        }
        if served.is_shared {
            return Err(RestorePlanError::InEtcd(name.to_owned()));
        }
        if served.object_count > 0 {
            return Err(RestorePlanError::HasObjects { name: name.to_owned(), objects: served.object_count });
        }
        Ok(())
    }

    /// Returns what a cluster replaces when it's restored as `name`. The caller must have checked that a
    /// served cluster with that name may be replaced. `has_other_source` is true if the user has explicitly
    /// chosen to restore a cluster with a different name.
    pub(super) fn occupant_of(
        self,
        name: &str,
        cluster: &BackedUpCluster,
        has_other_source: bool,
    ) -> Result<Occupant, RestorePlanError> {
        match self.home.clusters.get(name) {
            None => return Ok(Occupant::Nothing),
            Some(ExistingCluster::Served(_)) => return Ok(Occupant::Empty),
            Some(ExistingCluster::Unavailable(problem)) => self.check_not_intact(problem)?,
        }

        if has_other_source {
            return Ok(Occupant::Namesake);
        }

        let Some(here) = conflicting_serial(self.home, name, cluster) else { return Ok(Occupant::Damaged) };
        if self.may_replace_unavailable() {
            return Ok(Occupant::Namesake);
        }

        let in_backup = cluster.lineage.serial.clone();
        Err(RestorePlanError::Namesake { name: name.to_owned(), here: here.to_owned(), in_backup })
    }

    /// Fails if unavailable data can be recovered without any loss, unless the user has agreed to replace it.
    pub(super) fn check_not_intact(self, problem: &DataState) -> Result<(), RestorePlanError> {
        match problem {
            DataState::Intact { advice } if !self.may_replace_unavailable() => {
                Err(RestorePlanError::Intact(advice.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Returns the options that restore a cluster as `name` with its previous nodes. The restore is in place
    /// if `name` is the cluster's own name, and no other cluster has its serial number.
    pub(super) fn own_options(self, cluster: &BackedUpCluster, name: &str) -> RestoreOptions {
        let inventory = &self.home.inventory;
        let mut others = inventory.clusters.keys().filter(|other| *other != name);
        let is_serial_taken = others.any(|other| inventory.serial(other) == Some(&cluster.lineage.serial));
        let has_own_name = cluster.name == name || cluster.name.is_empty();

        RestoreOptions {
            is_in_place: has_own_name && !is_serial_taken,
            next_node: cluster.next_node,
            is_hidden: cluster.is_hidden && has_own_name,
            ..RestoreOptions::new(name, previous_nodes(self.home, name, cluster).to_vec())
        }
    }

    /// Returns the options that restore the one cluster that the user has named.
    pub(super) fn named_options(
        self,
        cluster: &BackedUpCluster,
        selection: &ClusterSelection,
    ) -> RestoreOptions {
        let own = self.own_options(cluster, &selection.name);
        let label = self.new_label(cluster, selection, own.is_in_place);
        if keeps_nodes(&own, selection.nodes) {
            return RestoreOptions { label, ..own };
        }

        RestoreOptions { label, nodes: (0..selection.nodes).collect(), next_node: 0, ..own }
    }

    /// Returns the token's new label, or `None` if the token keeps the label from the backup.
    fn new_label(
        self,
        cluster: &BackedUpCluster,
        selection: &ClusterSelection,
        is_in_place: bool,
    ) -> Option<String> {
        if selection.label.is_some() || is_in_place {
            return selection.label.clone();
        }

        // If a working token already has the backup's label, use the clone's name as its label. Otherwise
        // applications that select a token by label would find two.
        let is_taken =
            self.home.served().any(|(name, served)| name != selection.name && served.label == cluster.label);
        if is_taken { Some(selection.name.clone()) } else { None }
    }

    /// Returns whether the user has agreed to replace unavailable data, in this request or in an interrupted
    /// restore.
    fn may_replace_unavailable(self) -> bool {
        self.request.replace || self.home.interrupted.is_some()
    }
}

/// Returns the nodes that a cluster had most recently. The installation's own list of clusters (the
/// inventory) is preferred, because it can be newer than the archive.
pub(super) fn previous_nodes<'a>(home: &'a HomeState, name: &str, cluster: &'a BackedUpCluster) -> &'a [u16] {
    if let Some(listed) = home.inventory.clusters.get(name)
        && !listed.nodes.is_empty()
        && conflicting_serial(home, name, cluster).is_none()
    {
        return &listed.nodes;
    }
    &cluster.nodes
}

/// If the installation expects a different cluster than `cluster` under `name`, returns that cluster's serial
/// number.
fn conflicting_serial<'a>(home: &'a HomeState, name: &str, cluster: &BackedUpCluster) -> Option<&'a str> {
    let serial = home.inventory.serial(name)?;

    // Ignore the serial number of a cluster of the CloudHSM API. Its name identifies it, because that name is
    // an ID that is never used twice.
    if is_managed_cluster(name) || serial == cluster.lineage.serial {
        return None;
    }
    Some(serial)
}

/// Returns whether a cluster keeps its previous node numbers when the user requests `count` nodes.
fn keeps_nodes(own: &RestoreOptions, count: u16) -> bool {
    if !own.is_in_place || own.nodes.is_empty() {
        return false;
    }

    // The CloudHSM API decides on the nodes of its clusters, so the requested count doesn't apply to them.
    is_managed_cluster(&own.name) || usize::from(count) == own.nodes.len()
}
