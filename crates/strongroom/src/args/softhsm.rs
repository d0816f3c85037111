//! The arguments of `strongroom softhsm`, which replaces SoftHSM's library with Strongroom's module.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};

pub(super) const HELP: &str = "\
Examples:
  strongroom softhsm on       make programs that load SoftHSM use Strongroom
  strongroom softhsm status   show whether SoftHSM mode is on
  strongroom softhsm off      restore SoftHSM

Use SoftHSM mode only for tests: anyone who can read a new token's directory can read its keys without a
PIN.";

#[derive(Debug, Subcommand)]
pub(crate) enum SoftHsmCommand {
    /// Turn SoftHSM mode on: replace SoftHSM's library with Strongroom's module
    ///
    /// Your scripts, softhsm2.conf and softhsm2-util work unchanged. Each token has its own daemon, which
    /// starts on demand and stops automatically. Replacing the system's library needs root. Run the command
    /// again after an upgrade.
    On {
        #[command(flatten)]
        library: SoftHsmLibrary,
        /// Continue even if this machine already has SoftHSM tokens
        #[arg(long)]
        force: bool,
        /// Reject the same calls as SoftHSM, with the same return codes
        ///
        /// To learn them, the command probes SoftHSM's library with a temporary token, which takes 10 to 30
        /// seconds.
        #[arg(long)]
        strict: bool,
    },
    /// Turn SoftHSM mode off: restore SoftHSM's library
    ///
    /// SoftHSM can't use tokens and keys that were created in SoftHSM mode. The command lists the affected
    /// tokens.
    Off(SoftHsmLibrary),
    /// Show whether SoftHSM mode is on, and list the tokens
    Status(SoftHsmLibrary),
    /// Run a `strongroom` command on one token's daemon
    ///
    /// Use this to run console, fault, trace, key, audit, status or down for a token in SoftHSM mode. The
    /// command finds the tokens through SOFTHSM2_CONF.
    With {
        /// Label or serial number of the token
        #[arg(value_name = "TOKEN")]
        token: String,
        /// `strongroom` command to run, with its arguments
        #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
        command: Vec<OsString>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SoftHsmLibrary {
    /// Path of SoftHSM's library [default: every installed libsofthsm2.so]
    #[arg(long, value_name = "FILE")]
    pub(crate) path: Option<PathBuf>,
}
