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
    /// The provider gets the names of AWS CloudHSM's, which must not be installed. The command needs Windows,
    /// and the rights of an administrator. Run it again after an upgrade.
    Register,
    /// Unregister the provider, and delete it from System32
    ///
    /// The keys stay in their cluster. The command needs Windows, and the rights of an administrator.
    Unregister,
}
