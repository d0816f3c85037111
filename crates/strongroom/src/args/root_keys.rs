//! The arguments of `strongroom root-keys`, which generates and rotates the keys that encrypt all clusters
//! and backups.

use std::path::PathBuf;

use clap::Subcommand;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom root-keys rotate                   replace root.key and maker.key with random keys
  strongroom root-keys generate --to new-keys   generate keys first, if you store them outside the data directory
  strongroom root-keys rotate --keys new-keys   then switch to those keys";

#[derive(Debug, Subcommand)]
pub(crate) enum RootKeysCommand {
    /// Replace root.key and maker.key while applications keep running
    ///
    /// The daemon keeps the old keys, encrypted with the new ones, so that existing backups stay readable. It
    /// then creates a backup. Store that backup and copies of the new keys in a safe place.
    Rotate {
        #[command(flatten)]
        home: HomeOption,
        /// Directory with the new root.key and maker.key [default: random keys]
        #[arg(long, value_name = "DIR")]
        keys: Option<PathBuf>,
        /// Rotate even though another machine has rotated to keys that are now lost
        #[arg(long)]
        force: bool,
    },
    /// Write a random root.key and maker.key to a directory
    Generate {
        /// Directory to write to; the two files must not exist yet
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
}
