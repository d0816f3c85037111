//! The arguments of `strongroom import`, which creates clusters from SoftHSM tokens.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::HomeOption;
use crate::input::password::PasswordArg;

pub(super) const HELP: &str = "\
Examples:
  strongroom import softhsm
      creates a cluster from each token of SoftHSM, and asks for its user PIN
  strongroom import softhsm --tokendir /var/lib/softhsm/tokens --token web --pin - < pin
      imports the token with the label `web`; the file has its PIN";

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Create a cluster from each token of SoftHSM 2
    ///
    /// The clusters have the tokens' labels, objects and attributes. The crypto user `app` gets the user PIN, so that
    /// applications can log in as before. The output lists each object that couldn't be imported. The tokens of SoftHSM
    /// stay as they are. The PINs are saved in secrets.json in the data directory.
    Softhsm(ImportSoftHsm),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").args(["tokendir", "config"]))]
pub(crate) struct ImportSoftHsm {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Directory of SoftHSM's tokens
    #[arg(long, value_name = "DIR")]
    pub(crate) tokendir: Option<PathBuf>,
    /// Configuration of SoftHSM, which names that directory [default: SOFTHSM2_CONF, else the file that
    /// SoftHSM reads]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Import only the token with this label or serial number
    #[arg(long = "token", value_name = "LABEL")]
    pub(crate) tokens: Vec<String>,
    /// Name of the new cluster, for one token [default: from its label]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// User PIN; - reads a line of standard input for each token, in any order
    #[arg(long, value_name = "PIN")]
    pub(crate) pin: Option<PinArg>,
    /// SO PIN, to keep it as the password of the officer `admin`
    #[arg(long, value_name = "PIN")]
    pub(crate) so_pin: Option<PinArg>,
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=28))]
    pub(crate) nodes: u16,
}

/// The value of `--pin` or `--so-pin`, which determines where the PINs of SoftHSM's tokens come from.
#[derive(Clone, Debug)]
pub(crate) enum PinArg {
    /// The command line has a single PIN for all tokens.
    Given(PasswordArg),
    /// The value is `-`, and standard input has a line with the PIN of each token.
    Stdin,
}

impl From<&str> for PinArg {
    fn from(text: &str) -> Self {
        if text == "-" { Self::Stdin } else { Self::Given(text.into()) }
    }
}
