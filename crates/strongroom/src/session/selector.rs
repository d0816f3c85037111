//! Finds the home directory and the configuration of a cluster.

use std::env;
use std::path::{Path, PathBuf};

use strongroom_client::{CLOUDHSM_CLI_FILE, ClusterConfig, Config};
use strongroom_daemon_home::{Home, default_home};
use strongroom_text::CommandTarget;

use crate::args::ClusterSelector;
use crate::error::{CliError, ErrorCode};
use crate::{client_config, cloudhsm_cli, privileges, slotless};

/// Returns the home directory and the client configuration. The directory of another configuration can also have a
/// `secrets.json`.
pub(crate) fn find(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    if cloudhsm_cli::is_invoked() {
        return of_cloudhsm_cli(selector);
    }

    let (home, mut config) = find_file(selector)?;
    if let Some(name) = &selector.cluster {
        config.clusters.extend(slotless::config(&home, name)?);
    }
    Ok((home, config))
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

fn find_file(selector: &ClusterSelector) -> Result<(Home, Config), CliError> {
    let of_home = |home: PathBuf| -> Result<(Home, Config), CliError> {
        let home = privileges::enter(home)?;
        client_config::refresh(&home, selector.cluster.as_deref())?;
        let config = load(&home.client_config())?;
        Ok((home, config))
    };
    if let Some(home) = selector.home.named() {
        return of_home(home);
    }
    if let Some(file) = env::var_os("STRONGROOM_CONFIG").filter(|file| !file.is_empty()).map(PathBuf::from) {
        let folder = file.parent().unwrap_or(Path::new(".")).to_path_buf();
        // The configuration is the caller's, and can name files that only root reads.
        privileges::leave();
        let config = load(&file)?;
        let folder = Home::new(folder);
        let has_secrets = folder.secrets().symlink_metadata().is_ok();
        return Ok((if has_secrets { privileges::enter(folder.path())? } else { folder }, config));
    }
    let home = default_home();
    if Home::new(&home).client_config().exists() || Home::new(&home).control().exists() {
        return of_home(home);
    }
    privileges::leave();
    let config = Config::load().map_err(CliError::from)?;
    Ok((privileges::enter(home)?, config))
}

pub(super) fn load(file: &Path) -> Result<Config, CliError> {
    if matches!(file.try_exists(), Ok(false)) {
        let up = CommandTarget::of_home(file.parent().unwrap_or(Path::new("/"))).command("up");
        return Err(CliError::new(
            ErrorCode::Config,
            format!("there is no {}: create a cluster with `{up}`", file.display()),
        ));
    }
    Config::from_file(file).map_err(CliError::from)
}

pub(crate) fn pick(config: Config, wanted: Option<&str>) -> Result<ClusterConfig, CliError> {
    let names: Vec<String> = config.clusters.iter().map(|cluster| cluster.name.clone()).collect();
    let mut clusters = config.clusters.into_iter();
    let picked = match wanted {
        Some(name) => clusters.find(|cluster| cluster.name == name),
        None => clusters.next(),
    };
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
        assert_eq!(pick(config(), None).unwrap().name, "a");
        assert_eq!(pick(config(), Some("b")).unwrap().name, "b");
        assert!(pick(config(), Some("c")).is_err());
    }
}
