//! The options that describe a new cluster, which `up`, `run` and `explore` share.
//!
//! A profile is the set of rules that a cluster enforces. In place of a built-in profile, `--profile` accepts
//! a twin file, which describes another PKCS#11 device for the cluster to imitate.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue};
use strongroom_model::{CloudHsmOptions, Error, HsmType, Mode, Profile, QuirkSwitch, UserName};

use super::parse;
use crate::input::password::PasswordArg;

#[derive(Clone, Debug, Args)]
pub(crate) struct NewCluster {
    /// Name of the cluster
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub(crate) cluster: String,
    /// Token label that applications see, such as "My Token". The default is the cluster's name, or hsm1 with
    /// the `cloudhsm` profile
    #[arg(long, value_name = "LABEL")]
    pub(crate) token_label: Option<String>,
    /// Create the tokens, keys and certificates that this seed file (TOML) lists
    #[arg(long, value_name = "FILE", conflicts_with_all = ["uninitialized", "own_ca"])]
    pub(crate) seed: Option<PathBuf>,
    /// Number of nodes, 1 to 28 [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=28))]
    pub(crate) nodes: Option<u16>,
    /// Rules that the cluster follows: standard, cloudhsm (behave like AWS CloudHSM), strict, or a twin file
    /// from `strongroom probe` [default: standard]
    #[arg(long, value_name = "PROFILE", value_parser = parse::<ProfileArg>)]
    pub(crate) profile: Option<ProfileArg>,
    /// With a twin file: also imitate the device where it protects keys less than Strongroom does
    #[arg(long, requires = "profile")]
    pub(crate) weak_defaults: bool,
    /// HSM type to imitate: hsm1.medium or hsm2m.medium [default: hsm2m.medium]
    #[arg(long, value_name = "TYPE", value_parser = parse::<HsmType>, requires = "profile")]
    pub(crate) hsm_type: Option<HsmType>,
    /// Cluster mode: FIPS or NON_FIPS [default: FIPS]
    #[arg(long, value_name = "MODE", value_parser = parse::<Mode>, requires = "profile")]
    pub(crate) mode: Option<Mode>,
    /// Turn a quirk (a single CloudHSM behavior) on or off
    #[arg(long = "quirk", value_name = "NAME=on|off", value_parser = parse::<QuirkSwitch>, requires = "profile")]
    pub(crate) quirks: Vec<QuirkSwitch>,
    /// Password of the officer `admin`, or - to read it from standard input
    #[arg(long, value_name = "P", conflicts_with_all = ["uninitialized", "own_ca"])]
    pub(crate) officer_password: Option<PasswordArg>,
    /// Create a crypto user, who owns and uses keys. Omit the password to generate one, or pass - to read it
    /// from standard input
    #[arg(long = "crypto-user", value_name = "NAME:PASSWORD", value_parser = parse::<NewUser>, conflicts_with_all = ["uninitialized", "own_ca"])]
    pub(crate) crypto_users: Vec<NewUser>,
    /// Create an officer, who manages users, in addition to `admin`. Also generates quorum approval keys for
    /// all officers
    #[arg(long = "officer", value_name = "NAME[:PASSWORD]", value_parser = parse::<NewUser>, conflicts_with_all = ["uninitialized", "own_ca"])]
    pub(crate) officers: Vec<NewUser>,
    /// Number of officers who must approve changes to users, quorums and trust anchors
    #[arg(long, value_name = "M", conflicts_with_all = ["uninitialized", "own_ca"])]
    pub(crate) quorum: Option<u8>,
    /// Allow or forbid `user reset-password`. By default, the `cloudhsm` and `strict` profiles forbid it
    #[arg(long, value_name = "allow|forbid", hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(["allow", "forbid"]).map(|word| word == "allow"))]
    pub(crate) password_reset: Option<bool>,
    /// Load a fault plan, which says which PKCS#11 calls fail, and how
    #[arg(long, value_name = "FILE")]
    pub(crate) faults: Option<PathBuf>,
    /// Let other users and containers inject faults; over TLS they connect to PORT, by default 2222
    #[arg(long, value_name = "PORT", num_args = 0..=1, require_equals = true)]
    pub(crate) remote_faults: Option<Option<u16>>,
    /// Let remote faults also affect other clusters and the AWS APIs
    #[arg(long, requires = "remote_faults")]
    pub(crate) daemon_wide_faults: bool,
    /// Limit each node to the speed of a real HSM: hsm1.medium or hsm2m.medium
    #[arg(long, value_name = "TYPE", value_parser = parse::<HsmType>)]
    pub(crate) capacity: Option<HsmType>,
    /// Also accept clients over TLS
    #[arg(long)]
    pub(crate) listen: bool,
    /// Create no users, so that an application can call C_InitToken
    #[arg(long)]
    pub(crate) uninitialized: bool,
    /// Create no users, and wait for a cluster certificate signed by your own CA
    #[arg(long)]
    pub(crate) own_ca: bool,
}

impl NewCluster {
    /// Returns the profile of the cluster's nodes, or `None` without `--profile`. The nodes of a twin have
    /// the `standard` profile, because it's the PKCS#11 module that imitates the device.
    pub(crate) fn node_profile(&self) -> Option<Profile> {
        self.profile.as_ref().map(|profile| match profile {
            ProfileArg::BuiltIn(profile) => *profile,
            ProfileArg::Twin(_) => Profile::Standard,
        })
    }

    /// Returns the path in `--profile`, if the option names a twin file.
    pub(crate) fn twin_file(&self) -> Option<&Path> {
        if let Some(ProfileArg::Twin(path)) = &self.profile { Some(path) } else { None }
    }

    /// Returns the options of the `cloudhsm` profile for a new cluster. The HSM type determines which quirks
    /// (individual CloudHSM behaviors) are on by default.
    pub(crate) fn new_cloudhsm_options(&self) -> CloudHsmOptions {
        self.cloudhsm_options(CloudHsmOptions::of(self.hsm_type.unwrap_or_default(), Mode::default()))
    }

    /// Returns `defaults`, overridden by `--hsm-type`, `--mode` and `--quirk`.
    pub(crate) fn cloudhsm_options(&self, defaults: CloudHsmOptions) -> CloudHsmOptions {
        CloudHsmOptions {
            hsm: self.hsm_type.unwrap_or(defaults.hsm),
            mode: self.mode.unwrap_or(defaults.mode),
            quirks: defaults.quirks.switched(&self.quirks),
        }
    }
}

/// The value of `--profile`: the name of a built-in profile, or the path of a twin file.
#[derive(Clone, Debug)]
pub(crate) enum ProfileArg {
    BuiltIn(Profile),
    Twin(PathBuf),
}

impl FromStr for ProfileArg {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(profile) => Ok(Self::BuiltIn(profile)),
            Err(_) if text.contains(['/', '.']) || Path::new(text).is_file() => Ok(Self::Twin(text.into())),
            Err(error) => Err(Error { message: format!("{}, or a twin file", error.message), ..error }),
        }
    }
}

impl fmt::Display for ProfileArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BuiltIn(profile) => profile.fmt(f),
            Self::Twin(path) => path.display().fmt(f),
        }
    }
}

/// A user to create, parsed from `NAME` or `NAME:PASSWORD`.
#[derive(Clone, Debug)]
pub(crate) struct NewUser {
    pub(crate) name: UserName,
    pub(crate) password: Option<PasswordArg>,
}

impl FromStr for NewUser {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, password) = match text.split_once(':') {
            Some((name, password)) => (name, Some(PasswordArg::from(password))),
            None => (text, None),
        };
        Ok(Self { name: name.parse()?, password })
    }
}

/// Redacts the password in clap's error about an invalid `NAME:PASSWORD`, which quotes the whole value.
pub(super) fn without_password(mut error: clap::Error) -> clap::Error {
    // The trailing space keeps `--officer` from matching `--officer-password`.
    if let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg)
        && (option.starts_with("--crypto-user") || option.starts_with("--officer "))
        && let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue)
        && let Some((name, _)) = value.split_once(':')
    {
        let redacted = format!("{name}:...");
        error.insert(ContextKind::InvalidValue, ContextValue::String(redacted));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_about_a_name_has_no_password() {
        let words = ["strongroom", "up", "--crypto-user", "web app:some-secret"];
        let error = crate::args::command().try_get_matches_from(words).unwrap_err();
        let said = without_password(error).to_string();
        assert!(said.contains("web app:...") && !said.contains("some-secret"), "{said}");
    }
}
