//! Reads the module's configuration. Servers clear the environment of their workers, or run them as another
//! user. Such a worker keeps its parent's configuration, because a new search could find another cluster.

use std::ffi::OsString;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, Mutex};

use strongroom_client::process_log::variable;
use strongroom_client::{CONFIG_VARIABLE, Choice, Config, ConfigError, HOME_VARIABLE, Resolver, Step};

use crate::sync::lock;
use crate::{library_name, log, state};

/// The latest configuration of this process or an ancestor. Lock it only while holding [`state::block_forks`].
static LATEST: Mutex<Option<Arc<Loaded>>> = Mutex::new(None);

/// A configuration, and the circumstances in which it was chosen.
struct Loaded {
    config: Config,
    choice: Choice,
    process: u32,
    /// The result of [`named_by_environment`].
    environment: [Option<OsString>; 2],
    /// Those variables of the choice's step that were set.
    deciding_variables: Vec<&'static str>,
}

/// Reads the file that the application has named, or searches for one, and applies its settings for the log.
pub(crate) fn load(named: Option<&Path>) -> Result<Config, ConfigError> {
    let loaded = current(named)?;
    if let Some(logging) = &loaded.config.logging {
        log::configured(logging);
    }

    let _fork_guard = state::block_forks();
    Ok(lock(&LATEST).insert(loaded).config.clone())
}

/// Returns the configuration that `C_Initialize` would use without arguments.
pub(crate) fn preview() -> Result<Config, ConfigError> {
    Ok(current(library_name::bound_config_path().as_deref())?.config.clone())
}

fn current(named: Option<&Path>) -> Result<Arc<Loaded>, ConfigError> {
    let latest = {
        let _fork_guard = state::block_forks();
        lock(&LATEST).clone()
    };
    let latest = latest.filter(|latest| latest.named() == named);
    if let Some(latest) = latest.as_ref().filter(|latest| latest.is_out_of_workers_reach()) {
        return Ok(Arc::clone(latest));
    }

    match Loaded::read(named) {
        // Some applications clear their environment without a fork.
        Err(error @ (ConfigError::NotFound { .. } | ConfigError::NoAddress { .. })) => latest.ok_or(error),
        loaded => loaded.map(Arc::new),
    }
}

impl Loaded {
    fn read(named: Option<&Path>) -> Result<Self, ConfigError> {
        let (choice, config) = match named {
            Some(path) => (Choice { path: path.to_owned(), step: Step::Argument }, Config::from_file(path)?),
            None => Resolver::new(library_name::caller(), &variable).load()?,
        };

        let set_variables = choice.step.variables().iter().copied().filter(|name| variable(name).is_some());
        Ok(Self {
            config,
            process: std::process::id(),
            environment: named_by_environment(),
            deciding_variables: set_variables.collect(),
            choice,
        })
    }

    /// Returns the file, if the application has named it.
    fn named(&self) -> Option<&Path> {
        if self.choice.step == Step::Argument { Some(&self.choice.path) } else { None }
    }

    /// Reports whether this is a forked child that can't repeat its parent's choice, and has made no other.
    fn is_out_of_workers_reach(&self) -> bool {
        if std::process::id() == self.process {
            return false;
        }

        let environment = named_by_environment();
        let is_unset = environment == [None, None];
        if is_unset && self.deciding_variables.iter().any(|name| variable(name).is_none()) {
            return true;
        }

        let has_made_no_choice = is_unset || environment == self.environment;
        has_made_no_choice && self.files().any(is_denied)
    }

    /// Returns the configuration's file, and the certificates and keys that it names.
    fn files(&self) -> impl Iterator<Item = &Path> {
        let tls = self.config.clusters.iter().filter_map(|cluster| Some(cluster.tls.as_ref()?.files()));
        let named = tls.flat_map(|files| {
            files.own.iter().flat_map(|(certificate, key)| [certificate, key]).chain([&files.ca])
        });
        named.chain([&self.choice.path]).map(|path| path.as_path())
    }
}

/// Returns the variables with which a process chooses its cluster explicitly.
fn named_by_environment() -> [Option<OsString>; 2] {
    [CONFIG_VARIABLE, HOME_VARIABLE].map(variable)
}

fn is_denied(path: &Path) -> bool {
    File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}
