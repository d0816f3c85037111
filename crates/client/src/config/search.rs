//! Finds the configuration file, in the orders of [`Caller::order`].

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use strongroom_model::Profile;
use strongroom_os::files::stamp;
use strongroom_os::places::client::{SYSTEM_FOLDERS, user_folders};
use strongroom_os::places::default_home;

use super::file::read_aws_file;
use super::search_order::{
    CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller, HOME_VARIABLE, STARTED_VARIABLE, Step,
};
use super::{CLOUDHSM_FILE, ClusterConfig, Config, ConfigError, FILE, cloudhsm};
use crate::output::process_log::variable;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The file. If a variable has named it, it may not exist.
    pub path: PathBuf,
    /// The step that has chosen the file.
    pub step: Step,
}

/// The state of one search.
pub struct Resolver<'a> {
    caller: Caller<'a>,
    variable: &'a dyn Fn(&str) -> Option<OsString>,
    /// AWS's files that were passed over for lack of an address. Their options still apply.
    option_files: Vec<cloudhsm::File>,
}

impl Config {
    /// Searches for the caller's file, and reads it. A setuid or setgid program ignores the environment,
    /// which its caller controls.
    ///
    /// # Errors
    ///
    /// [`ConfigError`].
    pub fn load(caller: Caller<'_>) -> Result<Self, ConfigError> {
        Ok(Resolver::new(caller, &variable).load()?.1)
    }
}

impl<'a> Resolver<'a> {
    /// Prepares a search. `variable` returns environment variables.
    pub fn new(caller: Caller<'a>, variable: &'a dyn Fn(&str) -> Option<OsString>) -> Self {
        Self { caller, variable, option_files: Vec::new() }
    }

    /// Returns the file that the caller uses, and the reason.
    ///
    /// # Errors
    ///
    /// [`ConfigError`] if there is no file, or if one of AWS's files can't be read.
    pub fn resolve(&mut self) -> Result<Choice, ConfigError> {
        let mut looked = Vec::new();
        for &step in self.caller.order() {
            for path in self.candidates(step) {
                if self.is_chosen(step, &path)? {
                    return Ok(Choice { path, step });
                }
                if !looked.contains(&path) {
                    looked.push(path);
                }
            }
        }

        if matches!(self.caller, Caller::AwsName { .. }) {
            return Err(self.no_address());
        }
        Err(ConfigError::NotFound { looked })
    }

    /// Resolves the file, and reads it.
    ///
    /// # Errors
    ///
    /// [`ConfigError`].
    pub fn load(mut self) -> Result<(Choice, Config), ConfigError> {
        let choice = self.resolve()?;
        let mut config = match choice.step {
            step if is_of_aws(step) => Config::from_cloudhsm_file(&choice.path, self.tool())?,
            Step::HomeVariable if is_absent(&choice.path) => {
                return Err(ConfigError::NotFound { looked: vec![choice.path] });
            }
            _ => Config::from_file(&choice.path)?,
        };

        let is_aws_name = matches!(self.caller, Caller::AwsName { .. });
        if is_aws_name && !config.clusters.first().is_some_and(may_imitate_cloudhsm) {
            return Err(self.no_address());
        }

        // Options are for the cluster that takes the place of AWS's, and an address comes with its own.
        if !is_of_aws(choice.step) {
            cloudhsm::add_options(self.option_files, &mut config);
        }
        Ok((choice, config))
    }

    /// Returns the files that a step considers.
    fn candidates(&self, step: Step) -> Vec<PathBuf> {
        match step {
            Step::Argument => Vec::new(),
            Step::ConfigVariable | Step::HomeOfConfig => Vec::from_iter(self.path(CONFIG_VARIABLE)),
            Step::HomeVariable => Vec::from_iter(self.path(HOME_VARIABLE).map(|home| home.join(FILE))),
            Step::AwsVariable => Vec::from_iter(self.path(CLOUDHSM_VARIABLE)),
            Step::AwsFileInRun if self.run_start().is_none() => Vec::new(),
            Step::AwsFileInRun | Step::AwsFile => self.aws_files(),
            Step::AwsModuleFile => vec![self.path(CLOUDHSM_VARIABLE).unwrap_or_else(|| CLOUDHSM_FILE.into())],
            Step::DefaultHome => vec![default_home().join(FILE)],
            Step::UserDirectory => {
                user_folders(|name| self.path(name)).iter().map(|folder| folder.join(FILE)).collect()
            }
            Step::SystemDirectory => {
                SYSTEM_FOLDERS.iter().map(|folder| Path::new(folder).join(FILE)).collect()
            }
        }
    }

    /// Reports whether the search ends at a file.
    fn is_chosen(&mut self, step: Step, path: &Path) -> Result<bool, ConfigError> {
        Ok(match (step, self.caller) {
            (step, _) if is_of_aws(step) => self.has_address(step, path)?,
            (Step::HomeOfConfig, _) => path.ends_with(FILE) && path.with_file_name("lock").exists(),
            (Step::DefaultHome, Caller::KeyCommand { is_default_home_used }) => is_default_home_used,
            (Step::UserDirectory | Step::SystemDirectory, caller) => {
                caller == Caller::Configure || !is_absent(path)
            }
            _ => true,
        })
    }

    /// Reports whether one of AWS's files has an address that counts. Otherwise keeps the file's options.
    fn has_address(&mut self, step: Step, path: &Path) -> Result<bool, ConfigError> {
        let is_required = step != Step::AwsFileInRun && self.path(CLOUDHSM_VARIABLE).is_some();
        if !is_required && is_absent(path) {
            return Ok(false);
        }

        // A run can't have files of its own, because scripts change AWS's through sudo, sed or jq. So an
        // address from before the run is the machine's own, or that of an earlier run.
        let changed = stamp(path).ok().map(|stamp| stamp.changed);

        let file = match read_aws_file(path, self.tool()) {
            Ok(file) => file,
            Err(_) if self.is_before_run(changed) => return Ok(false),
            Err(error) => return Err(error),
        };
        if file.has_address() && !self.is_before_run(file.recorded_address_time().or(changed)) {
            return Ok(true);
        }

        self.option_files.push(file);
        Ok(false)
    }

    /// Returns AWS's files for the caller, unless the variable replaces them.
    fn aws_files(&self) -> Vec<PathBuf> {
        match (self.path(CLOUDHSM_VARIABLE), self.caller) {
            (Some(named), _) => vec![named],
            (None, Caller::Library { files }) => files.iter().map(PathBuf::from).collect(),
            (None, Caller::AwsName { file, .. }) => vec![file.into()],
            (None, _) => Vec::new(),
        }
    }

    /// Reports whether this process is in a run that started after `time`.
    fn is_before_run(&self, time: Option<i128>) -> bool {
        time.zip(self.run_start()).is_some_and(|(time, start)| time < start)
    }

    /// Returns the time at which the surrounding `strongroom run` started.
    fn run_start(&self) -> Option<i128> {
        self.path(CONFIG_VARIABLE)?;
        (self.variable)(STARTED_VARIABLE)?.to_str()?.parse().ok()
    }

    /// Returns the command that errors advise for AWS's files.
    const fn tool(&self) -> &'static str {
        if let Caller::AwsName { tool, .. } = self.caller { tool } else { cloudhsm::CONFIGURE }
    }

    fn no_address(&self) -> ConfigError {
        ConfigError::NoAddress { path: self.aws_files().pop().unwrap_or_default(), tool: self.tool() }
    }

    /// Returns the path in an environment variable.
    fn path(&self, name: &str) -> Option<PathBuf> {
        (self.variable)(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.path.display(), self.step.reason())
    }
}

/// Reports whether a step's files have AWS's format, whatever their names are.
const fn is_of_aws(step: Step) -> bool {
    matches!(step, Step::AwsFileInRun | Step::AwsVariable | Step::AwsFile | Step::AwsModuleFile)
}

/// Reports whether a file doesn't exist, or is in a directory that this user can't enter. A daemon that
/// changed its user often keeps the `HOME` of the old one.
fn is_absent(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| {
        matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied)
    })
}

/// Only the profile of a cluster on this machine is known without a connection.
fn may_imitate_cloudhsm(cluster: &ClusterConfig) -> bool {
    cluster.tls.is_some() || cluster.twin.is_some() || cluster.local_profile().profile == Profile::CloudHsm
}

#[cfg(test)]
mod tests;
