//! Determines which client configuration a command uses, and warns if applications in the same environment
//! would use a different one.

use std::env;
use std::path::{Path, PathBuf};

use strongroom_client::{Caller, Choice, ClusterConfig, Config, ConfigError, HOME_VARIABLE, Resolver, Step};
use strongroom_daemon_home::{Home, InventoryFile, ListedFile};
use strongroom_os::files::canonical;
use strongroom_os::places::default_home;

use crate::args::HomeOption;
use crate::system::privileges::{as_caller, with_callers_privileges};

/// Returns the `client.toml` for the commands that control the daemon. Its directory is their data directory.
pub(crate) fn for_daemon(option: &HomeOption) -> Choice {
    resolve(Caller::DaemonCommand, option).expect("the last step accepts any default data directory")
}

/// Returns the configuration file for the commands that manage keys and users.
pub(crate) fn for_keys(option: &HomeOption) -> Result<Choice, ConfigError> {
    // A default data directory that is in use stays selected even if its `client.toml` is lost. Otherwise,
    // commands would silently switch to another cluster.
    let home = Home::new(default_home());
    let is_default_home_used = home.client_config().exists()
        || home.control().exists()
        || InventoryFile::new(&home).may_list(ListedFile::ClientConfig);

    resolve(Caller::KeyCommand { is_default_home_used }, option)
}

/// Returns the configuration file that the PKCS#11 module would read in this environment.
pub(crate) fn for_module() -> Result<Choice, ConfigError> {
    resolve(Caller::Module, &HomeOption::default())
}

/// Loads the configuration that [`for_module`] has found. This repeats the module's search instead of reading
/// `choice.path`, because the file's name doesn't always reveal its format.
pub(crate) fn load_as_module(choice: &Choice) -> Result<Config, ConfigError> {
    as_caller(&choice.path, || {
        let (_, config) = Resolver::new(Caller::Module, &|name| env::var_os(name)).load()?;
        Ok(config)
    })
}

/// Returns a warning if the PKCS#11 module wouldn't reach the cluster that commands use. `file` is the
/// commands' configuration, and `cluster` defaults to its first cluster.
pub(crate) fn mismatch_warning(file: &Path, cluster: Option<&str>) -> Option<String> {
    let module_choice = for_module().ok()?;
    if canonical_or_original(&module_choice.path) == canonical_or_original(file) {
        return None;
    }

    // Users copy the file to give an application different options. So different files cause no warning if
    // the module's file lists a node of the selected cluster.
    let module_nodes: Vec<_> =
        clusters_or_empty(load_as_module(&module_choice)).flat_map(|cluster| cluster.nodes).collect();
    let selected = clusters_or_empty(as_caller(file, || Config::from_file(file)))
        .find(|candidate| cluster.is_none_or(|name| candidate.name == name));
    if selected.is_some_and(|selected| selected.nodes.iter().any(|node| module_nodes.contains(node))) {
        return None;
    }

    let action = if module_choice.step == Step::ConfigVariable { "change or unset" } else { "set" };
    Some(format!(
        "Applications use {module_choice}, but commands use {}, so they may reach different clusters until \
         you {action} STRONGROOM_CONFIG (docs/guides/troubleshooting.md#the-wrong-cluster-responds)",
        file.display()
    ))
}

/// Runs the search for a configuration file, with `--home` in place of `STRONGROOM_HOME`.
fn resolve(caller: Caller<'_>, option: &HomeOption) -> Result<Choice, ConfigError> {
    // Clap also fills `--home` from `STRONGROOM_HOME`. So the value counts as a command-line argument only if
    // it differs from that variable.
    let argument = option.home.clone().map(|home| home.into_os_string());
    let is_from_command_line = argument.is_some() && argument != env::var_os(HOME_VARIABLE);

    with_callers_privileges(|| {
        let mut choice = Resolver::new(caller, &|name| {
            if is_from_command_line && name == HOME_VARIABLE { argument.clone() } else { env::var_os(name) }
        })
        .resolve()?;

        if is_from_command_line {
            choice.step = Step::Argument;
        }
        Ok(choice)
    })
}

fn canonical_or_original(path: &Path) -> PathBuf {
    as_caller(path, || canonical(path)).unwrap_or_else(|_| path.to_owned())
}

/// Returns the clusters of a configuration, or none if it couldn't be loaded.
fn clusters_or_empty(config: Result<Config, ConfigError>) -> impl Iterator<Item = ClusterConfig> {
    config.into_iter().flat_map(|config| config.clusters)
}
