//! The arguments of `strongroom ksp`, which registers the key storage provider on Windows.

use clap::Subcommand;

pub(super) const HELP: &str = "\
Examples:
  strongroom ksp register      let programs use the provider
  strongroom ksp unregister    remove it";

#[derive(Debug, Subcommand)]
pub(crate) enum KspCommand {
    /// Copy the provider to System32, and register it
    ///
    /// The provider is registered under the same names as AWS CloudHSM's provider, so you can't install both.
    /// Run the command on Windows as an administrator, and run it again after you upgrade Strongroom.
    Register,
    /// Unregister the provider, and delete it from System32
    ///
    /// The keys stay in their cluster. Run the command on Windows as an administrator.
    Unregister,
}
