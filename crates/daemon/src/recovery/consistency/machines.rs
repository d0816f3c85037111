//! Compares this machine's clusters with those of the other machines that share its etcd.

use std::collections::BTreeSet;

use strongroom_cluster::Cluster;
use strongroom_daemon_control::{Problem, Severity};
use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::{Layout, SharedStores};
use strongroom_store::etcd::DaemonId;

use crate::manager::ClusterManager;

/// Reports clusters whose names conflict across machines, and clusters that depend on a single machine.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let Some(stores) = manager.stores() else { return Vec::new() };
    let others = manager.other_machines(&stores);
    let layout = stores.layout();

    let mut problems = Vec::new();
    for service in manager.services() {
        problems.extend(name_conflict(service.cluster(), &stores, &layout, &others));
        if !others.is_empty() {
            problems.extend(single_machine_warning(service.cluster()));
        }
    }
    problems
}

/// Warns if another machine, or etcd, has a different cluster with the same name.
fn name_conflict(
    cluster: &Cluster,
    stores: &SharedStores,
    layout: &Layout,
    others: &BTreeSet<DaemonId>,
) -> Option<Problem> {
    let name = cluster.name();
    let here = if cluster.is_shared() { "etcd" } else { "its data directory" };
    let elsewhere = match layout.with_local_cluster(name, others).first() {
        // Replace backticks, so that no part of a host name looks like a command to run.
        Some(other) => {
            format!(
                "the machine {} has a different cluster in its data directory",
                other.host.replace('`', "'")
            )
        }
        None if !cluster.is_shared() && stores.has_foreign_cluster(name) => {
            "etcd contains a different cluster".to_owned()
        }
        None => return None,
    };

    let cause = format!(
        "This machine serves the cluster in {here}, but {elsewhere}, with the same name and different keys. \
         Delete one of the two clusters. You can then restore its last backup under another name"
    );
    Some(Problem::of_daemon(Severity::Warning, Problem::name_conflict_text(name), cause))
}

/// Warns if all nodes of a cluster in etcd are on one machine, although the installation has several.
fn single_machine_warning(cluster: &Cluster) -> Option<Problem> {
    let name = cluster.name();
    // Skip the clusters of the AWS APIs, which place their nodes themselves. Also skip hidden clusters,
    // because they have no PKCS#11 slot, and so no application uses them.
    if !cluster.is_shared() || cluster.is_hidden() || AwsApi::of_cluster(name).is_some() {
        return None;
    }

    let other_machines = BTreeSet::from_iter(cluster.other_nodes().iter().map(|node| node.daemon));
    let has_local_nodes = !cluster.own_nodes().is_empty();
    let where_to_add = match other_machines.len() {
        0 if has_local_nodes => "on another machine",
        1 if !has_local_nodes => "here",
        _ => return None,
    };

    let text = format!("All nodes of cluster {name} are on one machine");
    let cause = format!(
        "If that machine fails, the cluster stops. Run `strongroom node add --cluster {name}` {where_to_add}"
    );
    Some(Problem::of_daemon(Severity::Warning, text, cause))
}
