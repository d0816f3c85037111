//! The order in which each program searches for its configuration. The reference's table is generated from
//! this file.
//!
//! The orders differ on purpose. With the module's order, `key delete` would reach a remote cluster that was
//! configured for applications. With the commands' order, `up` would redirect those applications.

/// The program that searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller<'a> {
    /// The PKCS#11 module under its own name.
    Module,
    /// The library for OpenSSL, Java or Windows.
    Library {
        /// The files that AWS's version of the library reads.
        files: &'a [&'a str],
    },
    /// The module or the command under one of AWS's names. It searches none of Strongroom's directories, so
    /// it can't reach another cluster by accident.
    AwsName {
        /// The file that AWS's program reads.
        file: &'a str,
        /// The command that changes that file.
        tool: &'static str,
    },
    /// A command for keys or users.
    KeyCommand {
        /// Whether the default home directory has clusters, even if it has lost its `client.toml`.
        is_default_home_used: bool,
    },
    /// A command for the daemon.
    DaemonCommand,
    /// `strongroom configure`, whose file needn't exist yet.
    Configure,
}

/// A step of a search, and so the reason for its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The program has named the file itself, which skips the search.
    Argument,
    /// AWS's file, under `strongroom run` only.
    AwsFileInRun,
    /// `$STRONGROOM_CONFIG`.
    ConfigVariable,
    /// `$STRONGROOM_CONFIG`, if it names the `client.toml` of a home directory.
    HomeOfConfig,
    /// `client.toml` in `$STRONGROOM_HOME`.
    HomeVariable,
    /// `$CLOUDHSM_CONFIG_FILENAME`.
    AwsVariable,
    /// AWS's file for the caller.
    AwsFile,
    /// `client.toml` in the default home directory.
    DefaultHome,
    /// `client.toml` in the user's directories for configuration and data.
    UserDirectory,
    /// `client.toml` in the directories for all users.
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
    /// Returns where the file comes from, for messages.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Argument => "from an argument",
            Self::ConfigVariable | Self::HomeOfConfig => "from STRONGROOM_CONFIG",
            Self::HomeVariable => "from STRONGROOM_HOME",
            Self::AwsVariable => "from CLOUDHSM_CONFIG_FILENAME",
            Self::AwsFileInRun | Self::AwsFile | Self::AwsModuleFile => "CloudHSM's file",
            Self::DefaultHome => "in the default home directory",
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

/// The variable that names the configuration file.
pub const CONFIG_VARIABLE: &str = "STRONGROOM_CONFIG";
/// The variable that names the home directory.
pub const HOME_VARIABLE: &str = "STRONGROOM_HOME";
/// The variable that names the configuration file of AWS CloudHSM's client.
pub const CLOUDHSM_VARIABLE: &str = "CLOUDHSM_CONFIG_FILENAME";
/// The variable with the time at which `strongroom run` created its cluster, in the unit of a file's `Stamp`.
pub const STARTED_VARIABLE: &str = "STRONGROOM_STARTED";

#[cfg(test)]
mod reference;
