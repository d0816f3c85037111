//! Resolves `--home` and `--cluster` to a data directory and the client configuration of a cluster.

use std::path::Path;

use strongroom_client::{CLOUDHSM_CLI_FILE, Caller, Choice, ClusterConfig, Config, Step};
use strongroom_daemon_home::{ClientFile, Home, InventoryFile, ListedFile, default_home};
use strongroom_text::CommandTarget;

use crate::args::ClusterSelector;
use crate::cloudhsm_cli;
use crate::config::{client_toml, lookup};
use crate::error::{CliError, ErrorCode};
use crate::system::privileges;

/// Returns the data directory and the configuration of the selected cluster.
pub(crate) fn find_cluster(selector: &ClusterSelector) -> Result<(Home, ClusterConfig), CliError> {
    let (home, config) = find_config(selector)?;
    Ok((home, select_cluster(config, selector.cluster.as_deref())?))
}

/// Returns the data directory and the whole client configuration.
///
/// If `STRONGROOM_CONFIG` names the file, its directory serves as the data directory, because it can have a
/// `secrets.json` too.
fn find_config(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    if cloudhsm_cli::is_invoked() {
        return find_cloudhsm_cli_config(selector);
    }

    // The search runs with the caller's own privileges instead of those of a data directory's owner, because
    // the configuration can refer to files that only root can read.
    privileges::leave();
    let Choice { path, step } = lookup::for_keys(&selector.home)?;
    let config_directory = Home::of_file(&path);

    match step {
        // The file is the `client.toml` of a data directory, whose daemon may have more clusters.
        Step::Argument | Step::HomeVariable | Step::HomeOfConfig | Step::DefaultHome => {
            let home = privileges::enter(config_directory.path())?;
            let config = match client_toml::load(&home, selector.cluster.as_deref())? {
                Some(config) => config,
                None => load_config(&home.client_config())?,
            };
            Ok((home, config))
        }
        Step::ConfigVariable => {
            let config = load_config(&path)?;
            // The command switches to the directory's owner only if there are secrets to access.
            let has_secrets = config_directory.secrets().symlink_metadata().is_ok();
            let home =
                if has_secrets { privileges::enter(config_directory.path())? } else { config_directory };
            Ok((home, config))
        }
        // The file is in one of the other places that the PKCS#11 module searches. It may have AWS's format,
        // so it's loaded as the module would load it.
        _ => {
            let config = Config::load(Caller::Module)?;
            Ok((privileges::enter(default_home())?, config))
        }
    }
}

/// Reads the configuration of cloudhsm-cli. The directory of AWS's configuration files serves as the data
/// directory, although it has no daemon and no saved passwords.
fn find_cloudhsm_cli_config(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    let config = cloudhsm_cli::config()?;
    if config.clusters.len() > 1 && selector.cluster.is_none() {
        return Err(CliError::verbatim(
            "multiple clusters provided in configuration file. Please specify `cluster-id`",
        ));
    }
    Ok((Home::new(Path::new(CLOUDHSM_CLI_FILE).with_file_name("")), config))
}

/// Reads a client configuration. If the file is missing, the error suggests `strongroom up`.
pub(super) fn load_config(file: &Path) -> Result<Config, CliError> {
    if matches!(file.try_exists(), Ok(false)) {
        let home = Home::of_file(file);
        // The inventory lists the files that a data directory must have. If it lists the missing file, that
        // file has been lost, so the advice is to write it again.
        let is_lost = InventoryFile::new(&home).may_list(ListedFile::ClientConfig);
        let action = if is_lost { "write it again" } else { "create a cluster" };
        let up = CommandTarget::of_home(home.path()).command("up");
        let message = format!("there is no {}: {action} with `{up}`", file.display());
        return Err(CliError::new(ErrorCode::Config, message));
    }

    Ok(Config::from_file(file)?)
}

/// Returns the cluster `name` of a configuration, or the first cluster if no name is given.
pub(crate) fn select_cluster(config: Config, name: Option<&str>) -> Result<ClusterConfig, CliError> {
    let mut clusters = config.clusters;
    let Some(index) = clusters.iter().position(|cluster| name.is_none_or(|name| cluster.name == name)) else {
        let available: Vec<&str> = clusters.iter().map(|cluster| cluster.name.as_str()).collect();
        let message = format!(
            "the configuration has no cluster {}; it has {}",
            name.unwrap_or("at all"),
            available.join(", ")
        );
        return Err(CliError::new(ErrorCode::NoCluster, message));
    };

    let cluster = clusters.swap_remove(index);
    // In `client.toml`, a cluster's position determines its slot number. An entry whose name starts with
    // `UNUSED` only fills a gap, so that later clusters keep their numbers. There is no cluster to connect
    // to.
    if cluster.name.starts_with(ClientFile::UNUSED) {
        let message = "the cluster in slot 0 was deleted, or runs only on another machine: select a cluster \
                       with --cluster";
        return Err(CliError::new(ErrorCode::NoCluster, message));
    }
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_cluster_is_picked_unless_one_is_named() {
        let text =
            "[[cluster]]\nname = 'a'\nnodes = ['unix:/a']\n[[cluster]]\nname = 'b'\nnodes = ['unix:/b']\n";
        let config = || Config::from_toml(text).unwrap();
        assert_eq!(select_cluster(config(), None).unwrap().name, "a");
        assert_eq!(select_cluster(config(), Some("b")).unwrap().name, "b");
        assert!(select_cluster(config(), Some("c")).is_err());
    }
}
