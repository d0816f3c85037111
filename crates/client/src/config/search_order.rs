//! The order in which each program searches for its configuration. The table in
//! `docs/reference/client-configuration.md` is generated from this file.
//!
//! A *data directory* contains all files of a daemon, including a `client.toml` for its clusters. *AWS's
//! file* is the configuration file that the corresponding program of AWS CloudHSM's client reads.
//!
//! The orders differ on purpose. If commands used the module's order, `strongroom key delete` could act on a
//! remote cluster that was configured for applications. If the module used the commands' order,
//! `strongroom up` would redirect those applications to the local cluster.

/// The kind of program that is searching for its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller<'a> {
    /// The PKCS#11 module under its own name.
    Module,
    /// The library for OpenSSL, Java or Windows.
    Library {
        /// The files that AWS's version of the library reads.
        files: &'a [&'a str],
    },
    /// The module or the command, installed under the name of one of AWS's programs. It searches none of
    /// Strongroom's directories, so it can't reach the wrong cluster by accident.
    AwsName {
        /// The file that AWS's program reads.
        file: &'a str,
        /// The command that edits `file`, for error messages.
        tool: &'static str,
    },
    /// A `strongroom` command that manages keys or users.
    KeyCommand {
        /// Whether the default data directory is in use, even if its `client.toml` is missing.
        is_default_home_used: bool,
    },
    /// A `strongroom` command that controls the daemon.
    DaemonCommand,
    /// `strongroom configure`, whose file needn't exist yet.
    Configure,
}

/// One place where the search looks. The step that succeeds also explains why a file was selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A file that the program was given explicitly, which skips the search.
    Argument,
    /// AWS's file for the caller, considered only under `strongroom run`.
    AwsFileInRun,
    /// The file that `$STRONGROOM_CONFIG` names.
    ConfigVariable,
    /// `$STRONGROOM_CONFIG`, if it names the `client.toml` of a data directory.
    HomeOfConfig,
    /// `client.toml` in `$STRONGROOM_HOME`.
    HomeVariable,
    /// The file that `$CLOUDHSM_CONFIG_FILENAME` names.
    AwsVariable,
    /// AWS's file for the caller.
    AwsFile,
    /// `client.toml` in the default data directory.
    DefaultHome,
    /// `client.toml` in the user's directories for configuration and data.
    UserDirectory,
    /// `client.toml` in the system-wide configuration directories.
    SystemDirectory,
    /// AWS's file for the PKCS#11 library.
    AwsModuleFile,
}

impl Caller<'_> {
    /// Returns the steps of the caller's search.
    #[rustfmt::skip]
    pub const fn order(self) -> &'static [Step] {
        use Step::*;
        match self {
            Self::Module => &[ConfigVariable, HomeVariable, UserDirectory, SystemDirectory, AwsModuleFile],
            Self::Library { .. } => &[
                AwsFileInRun, ConfigVariable, AwsVariable, HomeVariable, AwsFile,
                UserDirectory, SystemDirectory, AwsModuleFile,
            ],
            Self::AwsName { .. } => &[AwsFile, ConfigVariable],
            Self::KeyCommand { .. } => &[
                HomeVariable, HomeOfConfig, ConfigVariable, DefaultHome,
                UserDirectory, SystemDirectory, AwsModuleFile,
            ],
            Self::DaemonCommand => &[HomeVariable, HomeOfConfig, DefaultHome],
            Self::Configure => &[ConfigVariable, HomeVariable, UserDirectory],
        }
    }
}

impl Step {
    /// Describes where the step's file comes from, for messages.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Argument => "from an argument",
            Self::ConfigVariable | Self::HomeOfConfig => "from STRONGROOM_CONFIG",
            Self::HomeVariable => "from STRONGROOM_HOME",
            Self::AwsVariable => "from CLOUDHSM_CONFIG_FILENAME",
            Self::AwsFileInRun | Self::AwsFile | Self::AwsModuleFile => "CloudHSM's file",
            Self::DefaultHome => "in the default data directory",
            Self::UserDirectory => "the first in the user's directories",
            Self::SystemDirectory => "the first in the system's directories",
        }
    }

    /// Returns the environment variables that decide which file the step yields.
    pub const fn variables(self) -> &'static [&'static str] {
        match self {
            Self::Argument | Self::SystemDirectory => &[],
            Self::ConfigVariable | Self::HomeOfConfig => &[CONFIG_VARIABLE],
            Self::HomeVariable => &[HOME_VARIABLE],
            Self::AwsFileInRun | Self::AwsVariable | Self::AwsFile | Self::AwsModuleFile => {
                &[CLOUDHSM_VARIABLE]
            }
            Self::DefaultHome | Self::UserDirectory => &["XDG_CONFIG_HOME", "XDG_DATA_HOME", "HOME"],
        }
    }
}

/// The environment variable that names the configuration file.
pub const CONFIG_VARIABLE: &str = "STRONGROOM_CONFIG";
/// The environment variable that names the data directory.
pub const HOME_VARIABLE: &str = "STRONGROOM_HOME";
/// The environment variable that names the configuration file of AWS CloudHSM's client.
pub const CLOUDHSM_VARIABLE: &str = "CLOUDHSM_CONFIG_FILENAME";
/// The environment variable with the time at which `strongroom run` created its cluster. The time is in
/// nanoseconds, so that it can be compared with file timestamps.
pub const STARTED_VARIABLE: &str = "STRONGROOM_STARTED";

#[cfg(test)]
mod reference;
