//! Loads the module's configuration, from a file that the application specifies or that a search finds.
//!
//! Servers often clear the environment of their forked workers, or run the workers as another user. Such a
//! worker reuses its parent's configuration, because a new search could find a different cluster.

use std::ffi::OsString;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, Mutex};

use strongroom_client::process_log::variable;
use strongroom_client::{CONFIG_VARIABLE, Choice, Config, ConfigError, HOME_VARIABLE, Resolver, Step};

use crate::sync::lock;
use crate::{library_name, log, state};

/// The configuration that this process or an ancestor loaded last. Lock it only while holding
/// [`state::block_forks`].
static LATEST: Mutex<Option<Arc<LoadedConfig>>> = Mutex::new(None);

/// A configuration, and the circumstances in which it was chosen.
struct LoadedConfig {
    config: Config,
    /// The file's path, and the step of the search that found the file.
    choice: Choice,
    /// The ID of the process that loaded the configuration.
    pid: u32,
    /// The result of [`explicit_environment`] when the configuration was loaded.
    environment: [Option<OsString>; 2],
    /// The environment variables that led the search to this file.
    deciding_variables: Vec<&'static str>,
}

/// Loads the configuration from `explicit_path` or searches for it, and applies its log settings.
pub(crate) fn load(explicit_path: Option<&Path>) -> Result<Config, ConfigError> {
    let loaded = resolve(explicit_path)?;
    if let Some(logging) = &loaded.config.logging {
        log::configured(logging);
    }

    let _fork_guard = state::block_forks();
    Ok(lock(&LATEST).insert(loaded).config.clone())
}

/// Returns the configuration that `C_Initialize` would use without arguments. Unlike [`load`], this neither
/// applies the log settings nor stores the configuration in [`LATEST`].
pub(crate) fn preview() -> Result<Config, ConfigError> {
    Ok(resolve(library_name::bound_config_path().as_deref())?.config.clone())
}

/// Reads the configuration, or reuses the latest one if this process can no longer find or read it.
fn resolve(explicit_path: Option<&Path>) -> Result<Arc<LoadedConfig>, ConfigError> {
    let latest = {
        let _fork_guard = state::block_forks();
        lock(&LATEST).clone()
    };
    let latest = latest.filter(|latest| latest.explicit_path() == explicit_path);
    if let Some(latest) = &latest
        && latest.must_be_inherited()
    {
        return Ok(Arc::clone(latest));
    }

    match LoadedConfig::read(explicit_path) {
        // Some applications clear their environment without forking, so the search no longer finds the file.
        // Fall back to the configuration that this process loaded before.
        Err(error @ (ConfigError::NotFound { .. } | ConfigError::NoAddress { .. })) => latest.ok_or(error),
        loaded => loaded.map(Arc::new),
    }
}

impl LoadedConfig {
    fn read(explicit_path: Option<&Path>) -> Result<Self, ConfigError> {
        let (choice, config) = match explicit_path {
            Some(path) => (Choice { path: path.to_owned(), step: Step::Argument }, Config::from_file(path)?),
            None => Resolver::new(library_name::caller(), &variable).load()?,
        };

        let set_variables = choice.step.variables().iter().copied().filter(|name| variable(name).is_some());
        Ok(Self {
            config,
            pid: std::process::id(),
            environment: explicit_environment(),
            deciding_variables: set_variables.collect(),
            choice,
        })
    }

    /// Returns the configuration's path if the application named the file, and `None` if a search found it.
    fn explicit_path(&self) -> Option<&Path> {
        if self.choice.step == Step::Argument { Some(&self.choice.path) } else { None }
    }

    /// Returns whether this process is a forked child that must reuse this configuration. That is the case if
    /// the child hasn't chosen another configuration, and has lost the environment variables or the file
    /// permissions that it needs to load this one.
    fn must_be_inherited(&self) -> bool {
        if std::process::id() == self.pid {
            return false;
        }

        let environment = explicit_environment();
        let is_environment_unset = environment == [None, None];
        if is_environment_unset && self.deciding_variables.iter().any(|name| variable(name).is_none()) {
            return true;
        }

        let has_chosen_another = !is_environment_unset && environment != self.environment;
        !has_chosen_another && self.files().any(is_permission_denied)
    }

    /// Returns the paths of the configuration file, and of the certificates and keys that it refers to.
    fn files(&self) -> impl Iterator<Item = &Path> {
        let tls_files = self.config.clusters.iter().filter_map(|cluster| Some(cluster.tls.as_ref()?.files()));
        let tls_paths = tls_files.flat_map(|files| {
            files.own.iter().flat_map(|(certificate, key)| [certificate, key]).chain([&files.ca])
        });
        tls_paths.chain([&self.choice.path]).map(|path| path.as_path())
    }
}

/// Returns the values of the environment variables with which a process chooses its cluster explicitly.
fn explicit_environment() -> [Option<OsString>; 2] {
    [CONFIG_VARIABLE, HOME_VARIABLE].map(variable)
}

fn is_permission_denied(path: &Path) -> bool {
    File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}
