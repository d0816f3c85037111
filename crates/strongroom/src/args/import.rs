//! The arguments of `strongroom import`, which creates clusters from SoftHSM tokens.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::HomeOption;
use crate::input::password::PasswordArg;

pub(super) const HELP: &str = "\
Examples:
  strongroom import softhsm
      import every SoftHSM token, and prompt for each token's user PIN
  strongroom import softhsm --tokendir /var/lib/softhsm/tokens --token web --pin - < pin
      import the token labeled `web`, and read its PIN from the file `pin`";

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Create a cluster from each SoftHSM 2 token
    ///
    /// Each cluster has the same label, objects and attributes as its token. The token's user PIN becomes the
    /// password of the crypto user `app`, so applications can log in as before. The PINs are saved in
    /// secrets.json in the data directory.
    ///
    /// The SoftHSM tokens aren't changed. The output lists any objects that couldn't be imported
    /// (docs/guides/softhsm.md#importing-softhsm-tokens).
    Softhsm(ImportSoftHsm),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("source").args(["tokendir", "config"]))]
pub(crate) struct ImportSoftHsm {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// SoftHSM's token directory
    #[arg(long, value_name = "DIR")]
    pub(crate) tokendir: Option<PathBuf>,
    /// SoftHSM's configuration file, to read the token directory from [default: SOFTHSM2_CONF, or SoftHSM's
    /// default]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Import only the token with this label or serial number
    #[arg(long = "token", value_name = "LABEL")]
    pub(crate) tokens: Vec<String>,
    /// Name of the new cluster, if you import a single token [default: based on its label]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// User PIN, or - to read the PINs from standard input: one line per token, in any order
    #[arg(long, value_name = "PIN")]
    pub(crate) pin: Option<PinArg>,
    /// The token's SO PIN, which then becomes the password of the officer `admin`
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
