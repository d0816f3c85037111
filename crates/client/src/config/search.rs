//! Searches for the configuration file, following the steps of [`Caller::order`].
//!
//! An *AWS file* is a configuration file of AWS CloudHSM's client. The search selects one only if it has a
//! usable HSM address. Otherwise the search continues, and the file's options apply to the cluster that is
//! found instead.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use strongroom_model::Profile;
use strongroom_os::files::stamp;
use strongroom_os::places::client::{SYSTEM_DIRECTORIES, user_directories};
use strongroom_os::places::default_home;

use super::search_order::{
    CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller, HOME_VARIABLE, STARTED_VARIABLE, Step,
};
use super::{CLOUDHSM_FILE, ClusterConfig, Config, ConfigError, FILE_NAME, cloudhsm};
use crate::output::process_log::variable;

/// The configuration file that a search has selected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The path of the file. A file that an environment variable names doesn't necessarily exist.
    pub path: PathBuf,
    /// The step of the search that selected the file.
    pub step: Step,
}

/// A search for the configuration file of one program.
pub struct Resolver<'a> {
    caller: Caller<'a>,
    /// The function that looks up environment variables.
    variable: &'a dyn Fn(&str) -> Option<OsString>,
    /// The AWS files that the search skipped because they have no usable address. Their options still apply.
    option_files: Vec<cloudhsm::File>,
}

impl Config {
    /// Finds and reads the caller's configuration file. A setuid or setgid program ignores the environment,
    /// because an unprivileged user controls it.
    ///
    /// # Errors
    ///
    /// Fails if no file is found, or if the file is unreadable or invalid.
    pub fn load(caller: Caller<'_>) -> Result<Self, ConfigError> {
        let (_, config) = Resolver::new(caller, &variable).load()?;
        Ok(config)
    }
}

impl<'a> Resolver<'a> {
    /// Prepares a search. The function `variable` looks up environment variables.
    pub fn new(caller: Caller<'a>, variable: &'a dyn Fn(&str) -> Option<OsString>) -> Self {
        Self { caller, variable, option_files: Vec::new() }
    }

    /// Returns the file that the caller should use, and the step that selected it.
    ///
    /// # Errors
    ///
    /// Fails if no file is found, or if an AWS configuration file can't be read.
    pub fn resolve(&mut self) -> Result<Choice, ConfigError> {
        let mut looked = Vec::new();
        for &step in self.caller.order() {
            for path in self.candidates(step) {
                if self.evaluate_candidate(step, &path)? {
                    return Ok(Choice { path, step });
                }
                if !looked.contains(&path) {
                    looked.push(path);
                }
            }
        }

        if matches!(self.caller, Caller::AwsName { .. }) {
            return Err(self.no_address_error());
        }
        Err(ConfigError::NotFound { looked })
    }

    /// Selects the file like [`Self::resolve`], and reads it.
    ///
    /// # Errors
    ///
    /// Fails if no file is found, or if the file is unreadable or invalid.
    pub fn load(mut self) -> Result<(Choice, Config), ConfigError> {
        let choice = self.resolve()?;
        let mut config = match choice.step {
            step if has_aws_format(step) => Config::from_cloudhsm_file(&choice.path, self.tool())?,
            // A data directory without a `client.toml` counts as a failed search, not as an unreadable file.
            Step::HomeVariable if is_absent(&choice.path) => {
                return Err(ConfigError::NotFound { looked: vec![choice.path] });
            }
            _ => Config::from_file(&choice.path)?,
        };

        // This program may be installed under the name of an AWS CloudHSM program. In that case, reject a
        // cluster that doesn't behave like CloudHSM.
        let is_aws_name = matches!(self.caller, Caller::AwsName { .. });
        if is_aws_name && !config.clusters.first().is_some_and(may_imitate_cloudhsm) {
            return Err(self.no_address_error());
        }

        // The search has skipped the AWS configuration files that have no usable address. Their options still
        // apply to the selected cluster, unless that cluster comes from an AWS file too.
        if !has_aws_format(choice.step) {
            cloudhsm::add_options(self.option_files, &mut config);
        }
        Ok((choice, config))
    }

    /// Returns the files that a step considers.
    fn candidates(&self, step: Step) -> Vec<PathBuf> {
        match step {
            Step::Argument => Vec::new(),
            Step::ConfigVariable | Step::HomeOfConfig => Vec::from_iter(self.path(CONFIG_VARIABLE)),
            Step::HomeVariable => Vec::from_iter(self.path(HOME_VARIABLE).map(|home| home.join(FILE_NAME))),
            Step::AwsVariable => Vec::from_iter(self.path(CLOUDHSM_VARIABLE)),
            Step::AwsFileInRun if self.run_start().is_none() => Vec::new(),
            Step::AwsFileInRun | Step::AwsFile => self.aws_files(),
            Step::AwsModuleFile => vec![self.path(CLOUDHSM_VARIABLE).unwrap_or_else(|| CLOUDHSM_FILE.into())],
            Step::DefaultHome => vec![default_home().join(FILE_NAME)],
            Step::UserDirectory => user_directories(|name| self.path(name))
                .iter()
                .map(|directory| directory.join(FILE_NAME))
                .collect(),
            Step::SystemDirectory => {
                SYSTEM_DIRECTORIES.iter().map(|directory| Path::new(directory).join(FILE_NAME)).collect()
            }
        }
    }

    /// Returns whether the search stops at this candidate. A rejected AWS file may be saved for its options.
    fn evaluate_candidate(&mut self, step: Step, path: &Path) -> Result<bool, ConfigError> {
        if has_aws_format(step) {
            return self.evaluate_aws_file(step, path);
        }

        Ok(match step {
            // A data directory is recognized by its lock file.
            Step::HomeOfConfig => path.ends_with(FILE_NAME) && path.with_file_name("lock").exists(),
            // A command that manages keys or users skips the default data directory if it isn't in use. Other
            // callers select it without any check.
            Step::DefaultHome => !matches!(self.caller, Caller::KeyCommand { is_default_home_used: false }),
            // `configure` accepts a missing file too, because it creates the file.
            Step::UserDirectory | Step::SystemDirectory => {
                self.caller == Caller::Configure || !is_absent(path)
            }
            // A file that the user has named is selected even if it's missing. The user then gets an error,
            // instead of a different cluster.
            _ => true,
        })
    }

    /// Returns whether an AWS configuration file has an address that this process should use. If the file has
    /// no such address, its options are saved in `option_files`.
    fn evaluate_aws_file(&mut self, step: Step, path: &Path) -> Result<bool, ConfigError> {
        // A missing file is an error only if `CLOUDHSM_CONFIG_FILENAME` names it. The exception is the step
        // for commands under `strongroom run`: the search continues, and can find the cluster that `run`
        // provides.
        let is_required = step != Step::AwsFileInRun && self.path(CLOUDHSM_VARIABLE).is_some();
        if !is_required && is_absent(path) {
            return Ok(false);
        }

        // Under `strongroom run`, ignore an address that was written before the run started: it belongs to
        // the machine's own setup or to an earlier run. The run can't use a private copy of AWS's files
        // instead, because scripts edit them in place with sudo, sed or jq.
        let changed_at = stamp(path).ok().map(|stamp| stamp.changed);

        let file = match cloudhsm::File::read(path, self.tool()) {
            Ok(file) => file,
            // Ignore an invalid file that was last changed before `strongroom run` started, because its
            // address wouldn't be used anyway.
            Err(_) if self.is_before_run(changed_at) => return Ok(false),
            Err(error) => return Err(error),
        };
        if file.has_address() && !self.is_before_run(file.recorded_address_time().or(changed_at)) {
            return Ok(true);
        }

        self.option_files.push(file);
        Ok(false)
    }

    /// Returns the AWS configuration files for the caller. `CLOUDHSM_CONFIG_FILENAME` overrides the defaults.
    fn aws_files(&self) -> Vec<PathBuf> {
        if let Some(path) = self.path(CLOUDHSM_VARIABLE) {
            return vec![path];
        }

        match self.caller {
            Caller::Library { files } => files.iter().map(PathBuf::from).collect(),
            Caller::AwsName { file, .. } => vec![file.into()],
            _ => Vec::new(),
        }
    }

    /// Returns whether this process is under a `strongroom run` that started after `time`. Both times are in
    /// nanoseconds, like file timestamps.
    fn is_before_run(&self, time: Option<i128>) -> bool {
        time.zip(self.run_start()).is_some_and(|(time, start)| time < start)
    }

    /// Returns the start time of the enclosing `strongroom run`, if there is one.
    fn run_start(&self) -> Option<i128> {
        // `strongroom run` sets both `CONFIG_VARIABLE` and `STARTED_VARIABLE`, so ignore the second if the
        // first is missing.
        self.path(CONFIG_VARIABLE)?;
        (self.variable)(STARTED_VARIABLE)?.to_str()?.parse().ok()
    }

    /// Returns the command that error messages suggest for editing AWS configuration files.
    const fn tool(&self) -> &'static str {
        if let Caller::AwsName { tool, .. } = self.caller { tool } else { cloudhsm::DEFAULT_TOOL }
    }

    fn no_address_error(&self) -> ConfigError {
        ConfigError::NoAddress { path: self.aws_files().pop().unwrap_or_default(), tool: self.tool() }
    }

    /// Returns the path in an environment variable, unless the variable is unset or empty.
    fn path(&self, name: &str) -> Option<PathBuf> {
        (self.variable)(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.path.display(), self.step.reason())
    }
}

/// Returns whether a step's files are in AWS CloudHSM's format, regardless of their extensions.
const fn has_aws_format(step: Step) -> bool {
    matches!(step, Step::AwsFileInRun | Step::AwsVariable | Step::AwsFile | Step::AwsModuleFile)
}

/// Returns whether a file doesn't exist, or is in a directory that this OS user can't enter. The second case
/// is common, because a server that switches to another user often keeps the previous user's `HOME`.
fn is_absent(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| {
        matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied)
    })
}

/// Returns whether a cluster might behave like CloudHSM. Only the profile of a local cluster is known without
/// connecting, so a remote cluster is accepted. So is a twin, which imitates another device.
fn may_imitate_cloudhsm(cluster: &ClusterConfig) -> bool {
    cluster.tls.is_some() || cluster.twin.is_some() || cluster.local_profile().profile == Profile::CloudHsm
}

#[cfg(test)]
mod tests;
