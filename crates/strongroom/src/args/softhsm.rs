//! The arguments of `strongroom softhsm`, which replaces SoftHSM's library with Strongroom's module.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};

pub(super) const HELP: &str = "\
Examples:
  strongroom softhsm on       run SoftHSM's programs on Strongroom
  strongroom softhsm status   show which of the two answers
  strongroom softhsm off      bring SoftHSM back

This is only for tests: whoever can read the directory of a new token has its keys, without a PIN.";

#[derive(Debug, Subcommand)]
pub(crate) enum SoftHsmCommand {
    /// Replace SoftHSM's library with Strongroom's module
    ///
    /// Scripts, softhsm2.conf and softhsm2-util stay as they are. Each token gets a daemon that starts on
    /// demand and ends by itself. The system's library needs root. Run the command again after an upgrade.
    On {
        #[command(flatten)]
        library: SoftHsmLibrary,
        /// Continue although this machine has tokens of SoftHSM
        #[arg(long)]
        force: bool,
        /// Also refuse what SoftHSM refuses, with its return codes
        ///
        /// This probes SoftHSM's library with a temporary token, which takes 10 to 30 seconds.
        #[arg(long)]
        strict: bool,
    },
    /// Restore SoftHSM's library
    ///
    /// SoftHSM can't use the tokens and keys that were created meanwhile. The command lists those tokens.
    Off(SoftHsmLibrary),
    /// Show who answers at SoftHSM's path, and the tokens
    Status(SoftHsmLibrary),
    /// Run a command of strongroom with a token's daemon
    ///
    /// This is for console, fault, trace, key, audit, status and down. SOFTHSM2_CONF says where the tokens
    /// are.
    With {
        /// Label or serial number of the token
        #[arg(value_name = "TOKEN")]
        token: String,
        /// Command and its arguments
        #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
        command: Vec<OsString>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SoftHsmLibrary {
    /// SoftHSM's library [default: each installed libsofthsm2.so]
    #[arg(long, value_name = "FILE")]
    pub(crate) path: Option<PathBuf>,
}
