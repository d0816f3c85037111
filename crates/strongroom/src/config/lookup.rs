//! Which configuration commands use, and whether applications in this environment use the same.

use std::env;
use std::path::{Path, PathBuf};

use strongroom_client::{Caller, Choice, ClusterConfig, Config, ConfigError, HOME_VARIABLE, Resolver, Step};
use strongroom_daemon_home::{Home, InventoryFile, ListedFile};
use strongroom_os::files::canonical;
use strongroom_os::places::default_home;

use crate::args::HomeOption;
use crate::system::privileges::{as_caller, with_callers_rights};

/// Returns the `client.toml` of the home directory that commands for the daemon use.
pub(crate) fn for_daemon(option: &HomeOption) -> Choice {
    resolve(Caller::DaemonCommand, option).expect("the last step accepts any default home directory")
}

/// Returns the file that commands for keys and users read.
pub(crate) fn for_keys(option: &HomeOption) -> Result<Choice, ConfigError> {
    // Commands that acted on this home directory must not turn to another cluster when its file is lost.
    let home = Home::new(default_home());
    let is_default_home_used = home.client_config().exists()
        || home.control().exists()
        || InventoryFile::new(&home).may_list(ListedFile::ClientConfig);
    resolve(Caller::KeyCommand { is_default_home_used }, option)
}

/// Returns the file that the module would read in this environment.
pub(crate) fn for_module() -> Result<Choice, ConfigError> {
    resolve(Caller::Module, &HomeOption::default())
}

/// Reads the result of [`for_module`] as the module does. The file's name doesn't always show its format.
pub(crate) fn load_as_module(choice: &Choice) -> Result<Config, ConfigError> {
    as_caller(&choice.path, || Ok(Resolver::new(Caller::Module, &|name| env::var_os(name)).load()?.1))
}

/// Returns a warning if the module wouldn't find the cluster that a command finds in `file`. Without a name,
/// that is the first.
pub(crate) fn mismatch_warning(file: &Path, cluster: Option<&str>) -> Option<String> {
    let of_module = for_module().ok()?;
    if real_path(&of_module.path) == real_path(file) {
        return None;
    }

    // Users copy the file to give an application other options.
    let reached: Vec<_> = clusters_of(load_as_module(&of_module)).flat_map(|cluster| cluster.nodes).collect();
    let meant = clusters_of(as_caller(file, || Config::from_file(file)))
        .find(|meant| cluster.is_none_or(|name| meant.name == name));
    if meant.is_some_and(|meant| meant.nodes.iter().any(|node| reached.contains(node))) {
        return None;
    }

    let variable = if of_module.step == Step::ConfigVariable { "change or unset" } else { "set" };
    Some(format!(
        "Applications use {of_module}, but commands use {}, so they may reach different clusters until you \
         {variable} STRONGROOM_CONFIG",
        file.display()
    ))
}

fn resolve(caller: Caller<'_>, option: &HomeOption) -> Result<Choice, ConfigError> {
    let argument = option.home.clone().map(|home| home.into_os_string());
    let is_argument = argument.is_some() && argument != env::var_os(HOME_VARIABLE);

    with_callers_rights(|| {
        let variable = |name: &str| {
            if is_argument && name == HOME_VARIABLE { argument.clone() } else { env::var_os(name) }
        };
        let choice = Resolver::new(caller, &variable).resolve()?;
        Ok(if is_argument { Choice { step: Step::Argument, ..choice } } else { choice })
    })
}

fn real_path(path: &Path) -> PathBuf {
    as_caller(path, || canonical(path)).unwrap_or_else(|_| path.to_owned())
}

/// Returns the clusters of a file; none if it can't be used.
fn clusters_of(config: Result<Config, ConfigError>) -> impl Iterator<Item = ClusterConfig> {
    config.into_iter().flat_map(|config| config.clusters)
}
