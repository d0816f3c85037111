//! Decides what is wrong with the home directory's `client.toml`. A lost file is the inventory's subject.

use strongroom_client::{Config, ConfigError};
use strongroom_daemon_control::{Severity, Slot, Trouble};
use strongroom_daemon_home::ListedFile;

use super::plain;
use crate::manager::ClusterManager;
use crate::manager::listed_files::read_intact;
use crate::manager::slots::is_slot_shared;

pub(super) fn troubles(manager: &ClusterManager) -> Vec<Trouble> {
    let path = manager.home().client_config();
    let config = match Config::from_file(&path) {
        Ok(config) => config,
        Err(error @ ConfigError::Invalid { .. })
            if read_intact(ListedFile::ClientConfig, &path).is_some() =>
        {
            let text = "Applications can't use the clients' configuration";
            return vec![Trouble::of_daemon(Severity::Warning, text, plain(&error.to_string()))];
        }
        Err(_) => return Vec::new(),
    };

    let mut troubles = Vec::new();
    for (here, configured) in config.clusters.iter().enumerate() {
        let name = &configured.name;
        let Some(service) = manager.served(name) else { continue };
        let cluster = service.cluster();
        if let Some(Slot::At(recorded)) = cluster.slot()
            && recorded as usize != here
            && is_slot_shared(cluster)
        {
            let text = format!("Cluster {name} has slot {here} here, but slot {recorded} on another machine");
            let remedy = format!(
                "A slot's number, and a command without --cluster, can mean different clusters. Give the tables in {} \
                 the same order on all machines",
                path.display()
            );
            troubles.push(Trouble::of_daemon(Severity::Warning, text, remedy));
        }
    }
    troubles
}
