//! The arguments of `strongroom root-keys`, which generates and rotates the keys that encrypt all clusters
//! and backups.

use std::path::PathBuf;

use clap::Subcommand;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom root-keys rotate                  replace root.key and maker.key
  strongroom root-keys generate --to new-keys  for keys that are kept elsewhere
  strongroom root-keys rotate --keys new-keys";

#[derive(Debug, Subcommand)]
pub(crate) enum RootKeysCommand {
    /// Replace root.key and maker.key while applications keep running
    ///
    /// The daemon keeps the former keys, sealed under the new ones, so old backups stay readable. Then it
    /// makes a backup. Store that backup and copies of the new keys.
    Rotate {
        #[command(flatten)]
        home: HomeOption,
        /// Directory with the new root.key and maker.key [default: random keys]
        #[arg(long, value_name = "FOLDER")]
        keys: Option<PathBuf>,
        /// Give up the keys of another machine's rotation, because they are lost
        #[arg(long)]
        force: bool,
    },
    /// Write a random root.key and maker.key to a directory
    Generate {
        /// Directory for the two files, which must not exist yet
        #[arg(long, value_name = "FOLDER")]
        to: PathBuf,
    },
}
