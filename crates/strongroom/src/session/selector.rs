//! Finds the home directory and the configuration of a cluster.

use std::path::Path;

use strongroom_client::{CLOUDHSM_CLI_FILE, Caller, Choice, ClusterConfig, Config, Step};
use strongroom_daemon_home::{ClientFile, Home, InventoryFile, ListedFile, default_home};
use strongroom_text::CommandTarget;

use crate::args::ClusterSelector;
use crate::cloudhsm_cli;
use crate::config::{client_toml, lookup};
use crate::error::{CliError, ErrorCode};
use crate::system::privileges;

/// Returns the home directory and the client configuration. The directory of another configuration can also have a
/// `secrets.json`.
pub(crate) fn find(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    if cloudhsm_cli::is_invoked() {
        return of_cloudhsm_cli(selector);
    }

    // The configuration is the caller's, and can name files that only root reads.
    privileges::leave();
    let Choice { path, step } = lookup::for_keys(&selector.home)?;
    let folder = Home::of_file(&path);

    match step {
        Step::Argument | Step::HomeVariable | Step::HomeOfConfig | Step::DefaultHome => {
            let home = privileges::enter(folder.path())?;
            let config = client_toml::load(&home, selector.cluster.as_deref())?;
            let config = config.map_or_else(|| load(&home.client_config()), Ok)?;
            Ok((home, config))
        }
        Step::ConfigVariable => {
            let config = load(&path)?;
            let has_secrets = folder.secrets().symlink_metadata().is_ok();
            Ok((if has_secrets { privileges::enter(folder.path())? } else { folder }, config))
        }
        _ => {
            let config = Config::load(Caller::Module)?;
            Ok((privileges::enter(default_home())?, config))
        }
    }
}

/// The folder of AWS's files stands for the home directory. It has no daemon and no saved passwords.
fn of_cloudhsm_cli(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    let config = cloudhsm_cli::config()?;
    if config.clusters.len() > 1 && selector.cluster.is_none() {
        return Err(CliError::verbatim(
            "multiple clusters provided in configuration file. Please specify `cluster-id`",
        ));
    }
    Ok((Home::new(Path::new(CLOUDHSM_CLI_FILE).with_file_name("")), config))
}

pub(super) fn load(file: &Path) -> Result<Config, CliError> {
    if matches!(file.try_exists(), Ok(false)) {
        let home = Home::of_file(file);
        let is_lost = InventoryFile::new(&home).may_list(ListedFile::ClientConfig);
        let remedy = if is_lost { "write it again" } else { "create a cluster" };
        let up = CommandTarget::of_home(home.path()).command("up");
        return Err(CliError::new(
            ErrorCode::Config,
            format!("there is no {}: {remedy} with `{up}`", file.display()),
        ));
    }
    Config::from_file(file).map_err(CliError::from)
}

pub(crate) fn select_cluster(config: Config, wanted: Option<&str>) -> Result<ClusterConfig, CliError> {
    let names: Vec<String> = config.clusters.iter().map(|cluster| cluster.name.clone()).collect();
    let mut clusters = config.clusters.into_iter();
    let picked = match wanted {
        Some(name) => clusters.find(|cluster| cluster.name == name),
        None => clusters.next(),
    };
    if picked.as_ref().is_some_and(|cluster| cluster.name.starts_with(ClientFile::UNUSED)) {
        let message =
            "the cluster in slot 0 was deleted, or only another machine has it: name one with --cluster";
        return Err(CliError::new(ErrorCode::NoCluster, message));
    }

    picked.ok_or_else(|| {
        CliError::new(
            ErrorCode::NoCluster,
            format!(
                "the configuration has no cluster {}; it has {}",
                wanted.unwrap_or("at all"),
                names.join(", ")
            ),
        )
    })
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
