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
      probes the token; the PIN comes from STRONGROOM_PROBE_PIN or a prompt
  strongroom probe compare device.toml
      shows how it differs from the profile standard
  strongroom run --profile device.toml pytest
      runs tests with its twin

On an empty token, the probe creates and deletes thousands of objects. Any other token is only read.";

#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct Probe {
    #[command(subcommand)]
    pub(crate) command: Option<ProbeCommand>,
    /// PKCS#11 module of the device
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) module: Option<PathBuf>,
    /// Label or serial number of the token [default: the only one]
    #[arg(long, value_name = "LABEL")]
    pub(crate) token: Option<String>,
    /// File to write; an unfinished one is continued
    #[arg(long, value_name = "FILE", required = true)]
    pub(crate) output: Option<PathBuf>,
    /// Also create token objects, and delete them again
    #[arg(long)]
    pub(crate) token_objects: bool,
    /// Only read the token's description and mechanisms; needs no PIN
    #[arg(long, conflicts_with_all = ["token_objects", "allow_non_empty"])]
    pub(crate) read_only: bool,
    /// Create objects on a token that has others; a card may overwrite keys
    #[arg(long)]
    pub(crate) allow_non_empty: bool,
    /// Ask fewer questions, for slow devices
    #[arg(long)]
    pub(crate) quick: bool,
    /// Timeout of one question [default: 5m; 30s for most calls]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// String for pReserved of C_Initialize, as NSS needs it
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
    /// Begins with what only the first refuses. Each device is a file, or one of the profiles standard,
    /// cloudhsm and strict.
    Compare {
        /// File of a device
        #[arg(value_name = "FILE", value_parser = parse::<ProfileArg>)]
        first: ProfileArg,
        /// File of another device, or a profile
        #[arg(value_name = "OTHER", value_parser = parse::<ProfileArg>, default_value = "standard")]
        second: ProfileArg,
        /// Show all differences, not only the first of each kind
        #[arg(long)]
        all: bool,
    },
}
