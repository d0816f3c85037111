//! Restored copies without a slot, which only commands reach. An application that expects exactly one token
//! would fail while a copy is in `client.toml`.

use std::fs;
use std::path::PathBuf;

use strongroom_client::{ClusterConfig, Config, Endpoint};
use strongroom_daemon_home::Home;
use strongroom_os::files::PRIVATE;

use crate::error::{CliError, ErrorCode};
use crate::{daemon, files};

/// Fails if a cluster with this name would be visible in the slot of an earlier one.
pub(crate) fn check_name(home: &Home, name: &str) -> Result<(), CliError> {
    let config = Config::from_file(&home.client_config());
    if config.is_ok_and(|config| config.clusters.iter().any(|cluster| cluster.name == name)) {
        let message =
            format!("client.toml already has a slot for {name}: with --no-slot, choose another --name");
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    Ok(())
}

/// Keeps a cluster out of `client.toml`, until `up` or a change of its nodes names it.
pub(crate) fn mark(home: &Home, name: &str) -> Result<(), CliError> {
    files::replace(&marker(home, name), PRIVATE, b"")
}

/// Removes the mark of a cluster, if it has one.
pub(crate) fn unmark(home: &Home, name: &str) {
    let _ = fs::remove_file(marker(home, name));
}

pub(crate) fn is_marked(home: &Home, name: &str) -> bool {
    marker(home, name).exists()
}

/// Returns how to reach a marked cluster, if the daemon serves it.
pub(crate) fn config(home: &Home, name: &str) -> Result<Option<ClusterConfig>, CliError> {
    if !is_marked(home, name) {
        return Ok(None);
    }

    let status = daemon::running_status(home)?;
    daemon::check_served(&status, name)?;
    let Some(cluster) = status.clusters.into_iter().find(|cluster| cluster.name == name) else {
        return Ok(None);
    };

    let own = cluster.nodes.into_iter().filter(|node| node.machine.is_none());
    Ok(Some(ClusterConfig::new(name, own.map(|node| Endpoint::Unix(node.socket)).collect())))
}

fn marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.no-slot"))
}
