//! Decides what a restored cluster replaces, and which serial number, nodes and label it gets.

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
            return self.occupant_of(name, cluster, false).map(Some);
        };

        let gains_objects = served.objects == 0 && cluster.objects > 0;
        if served.lineage.is_related(&cluster.lineage) && !(gains_objects && self.request.replace) {
            return Ok(None);
        }

        if served.objects > 0 {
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
        if served.objects > 0 {
            return Err(RestorePlanError::HasObjects { name: name.to_owned(), objects: served.objects });
        }
        Ok(())
    }

    /// Returns what a cluster replaces when it's restored as `name`, which the caller has found to be
    /// replaceable. `is_chosen` is set if the user has explicitly named another cluster as the source.
    pub(super) fn occupant_of(
        self,
        name: &str,
        cluster: &BackedUpCluster,
        is_chosen: bool,
    ) -> Result<Occupant, RestorePlanError> {
        match self.home.clusters.get(name) {
            None => return Ok(Occupant::Nothing),
            Some(ExistingCluster::Served(_)) => return Ok(Occupant::Empty),
            Some(ExistingCluster::Unavailable(problem)) => self.check_not_intact(problem)?,
        }

        if is_chosen {
            return Ok(Occupant::Namesake);
        }

        let Some(here) = conflicting_serial(self.home, name, cluster) else { return Ok(Occupant::Damaged) };
        if self.insists() {
            return Ok(Occupant::Namesake);
        }

        let in_backup = cluster.lineage.serial.clone();
        Err(RestorePlanError::Namesake { name: name.to_owned(), here: here.to_owned(), in_backup })
    }

    /// Fails if an unavailable part can be recovered without any loss, unless the user insists on the
    /// restore.
    pub(super) fn check_not_intact(self, problem: &DataState) -> Result<(), RestorePlanError> {
        match problem {
            DataState::Intact(advice) if !self.insists() => Err(RestorePlanError::Intact(advice.clone())),
            _ => Ok(()),
        }
    }

    /// Returns the options that restore a cluster as `name` with its previous nodes. Under its own name, the
    /// cluster also keeps its serial number, which applications know.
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

        // If a working token has the same label, applications that select it by label would find two tokens.
        let is_taken =
            self.home.served().any(|(name, served)| name != selection.name && served.label == cluster.label);
        if is_taken { Some(selection.name.clone()) } else { None }
    }

    /// Returns whether the user has agreed to replace unavailable parts, in this request or in an interrupted
    /// restore.
    fn insists(self) -> bool {
        self.request.replace || self.home.interrupted.is_some()
    }
}

/// Returns the nodes that a cluster had most recently. The inventory is preferred, because it can be newer
/// than the archive.
pub(super) fn previous_nodes<'a>(home: &'a HomeState, name: &str, cluster: &'a BackedUpCluster) -> &'a [u16] {
    if let Some(listed) = home.inventory.clusters.get(name)
        && !listed.nodes.is_empty()
        && conflicting_serial(home, name, cluster).is_none()
    {
        return &listed.nodes;
    }
    &cluster.nodes
}

/// Returns the serial number of the inventory's cluster `name`, if that is a different cluster than
/// `cluster`.
fn conflicting_serial<'a>(home: &'a HomeState, name: &str, cluster: &BackedUpCluster) -> Option<&'a str> {
    let serial = home.inventory.serial(name)?;

    // A cluster of the CloudHSM API is identified by its name, which is an ID that is never used twice.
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
