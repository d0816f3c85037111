//! The arguments of `strongroom probe`, which records the behavior of a PKCS#11 device in a file. With that
//! file, a cluster becomes a twin: it imitates the device.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::value_parsers::parse_duration;
use super::{ProfileArg, parse};

pub(super) const HELP: &str = "\
Examples:
  strongroom probe --module libvendor.so --token test --output device.toml
      probe the token `test`; the PIN comes from STRONGROOM_PROBE_PIN or a prompt
  strongroom probe compare device.toml
      show how the token differs from the `standard` profile
  strongroom run --profile device.toml pytest
      run tests with a cluster that imitates the token

On an empty token, the probe creates and deletes thousands of objects. If the token already contains
objects, the probe only reads its description and mechanisms, unless you pass --allow-non-empty.";

#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct Probe {
    #[command(subcommand)]
    pub(crate) command: Option<ProbeCommand>,
    /// The device's PKCS#11 module
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) module: Option<PathBuf>,
    /// Label or serial number of the token [default: the only one]
    #[arg(long, value_name = "LABEL")]
    pub(crate) token: Option<String>,
    /// Twin file to write; if it's from an interrupted probe, the probe resumes
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) output: Option<PathBuf>,
    /// Also create token objects, and delete them again
    #[arg(long)]
    pub(crate) token_objects: bool,
    /// Only read the token's description and mechanisms; needs no PIN
    #[arg(long, conflicts_with_all = ["token_objects", "allow_non_empty"])]
    pub(crate) read_only: bool,
    /// Create objects even if the token isn't empty; a smart card may overwrite existing keys
    #[arg(long)]
    pub(crate) allow_non_empty: bool,
    /// Run fewer checks, for slow devices
    #[arg(long)]
    pub(crate) quick: bool,
    /// Time limit for each check [default: 5m; 30s for most calls]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// String to pass to C_Initialize in pReserved, which NSS requires
    #[arg(long, value_name = "TEXT")]
    pub(crate) init_args: Option<String>,
    /// Don't ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProbeCommand {
    /// Show how two devices differ
    ///
    /// Each device is a twin file, or one of the profiles `standard`, `cloudhsm` and `strict`. The output
    /// starts with the calls that only the first device rejects.
    Compare {
        /// Twin file of the first device
        #[arg(value_name = "FILE", value_parser = parse::<ProfileArg>)]
        first: ProfileArg,
        /// Twin file or profile to compare it with
        #[arg(value_name = "OTHER", value_parser = parse::<ProfileArg>, default_value = "standard")]
        second: ProfileArg,
        /// Show all differences, not only the first of each kind
        #[arg(long)]
        all: bool,
    },
}
