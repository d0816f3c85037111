//! Finds the problems of the data directory's `client.toml`. A file that is missing or can't be parsed is
//! reported by `recovery/consistency/inventory.rs` instead.

use std::path::Path;

use strongroom_client::{Config, ConfigError};
use strongroom_daemon_control::{Problem, Severity};
use strongroom_daemon_home::ListedFile;

use super::neutralize_commands;
use crate::manager::ClusterManager;
use crate::manager::inventory::listed_files::read_intact;

/// Reports invalid settings in `client.toml`. If it has none, reports PKCS#11 slots that differ from those on
/// other machines.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let path = manager.home().client_config();
    match Config::from_file(&path) {
        Ok(config) => slot_conflicts(manager, config, &path),
        Err(error @ ConfigError::Invalid { .. })
            if read_intact(ListedFile::ClientConfig, &path).is_some() =>
        {
            let text = "Applications can't use the client configuration";
            vec![Problem::of_daemon(Severity::Warning, text, neutralize_commands(&error.to_string()))]
        }
        Err(_) => Vec::new(),
    }
}

/// Returns a problem for each cluster in etcd that has a different slot on another machine. A cluster's slot
/// is its position in `client.toml`.
fn slot_conflicts(manager: &ClusterManager, config: Config, path: &Path) -> Vec<Problem> {
    let Some(stores) = manager.stores() else { return Vec::new() };
    let order = Vec::from_iter(config.clusters.into_iter().map(|cluster| cluster.name));

    // The layout in etcd lists the slots of all machines. Update a copy of it with the file's current order,
    // because the daemon may not have published a recent edit yet.
    let mut layout = stores.layout();
    manager.layout_update(&stores, &order)(&mut layout);
    let others = manager.other_machines(&stores);

    let mut problems = Vec::new();
    for (here, name) in order.iter().enumerate() {
        if let Some(recorded) = layout.other_slot(name, here, &others)
            && manager.served(name).is_some_and(|service| service.cluster().is_shared())
        {
            let text = format!("Cluster {name} has slot {here} here, but slot {recorded} on another machine");
            let hint = format!(
                "The same slot number, or a command without --cluster, can refer to different clusters on \
                 different machines. Put the tables in {} in the same order on all machines",
                path.display()
            );
            problems.push(Problem::of_daemon(Severity::Warning, text, hint));
        }
    }
    problems
}
