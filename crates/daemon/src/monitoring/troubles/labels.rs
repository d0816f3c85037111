//! Reports tokens that applications can't tell apart by their labels.

use std::collections::BTreeMap;

use strongroom_daemon_control::{Severity, Trouble, ambiguous_label};

use crate::manager::ClusterManager;

/// Compares the clusters that have a slot in the home directory's `client.toml`.
pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let configured: Vec<_> = manager.configured_clusters().map(|cluster| cluster.name).collect();
    let mut by_label = BTreeMap::<_, Vec<&str>>::new();
    for name in &configured {
        if let Some(service) = manager.served(name) {
            by_label.entry(service.cluster().info().label).or_default().push(name);
        }
    }

    let ambiguous = by_label.iter().filter_map(|(label, clusters)| ambiguous_label(label, clusters));
    ambiguous.map(|(problem, remedy)| Trouble::of_daemon(Severity::Warning, problem, remedy)).collect()
}
