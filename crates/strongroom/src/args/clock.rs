//! The arguments of `strongroom clock`, which confirms the system time after the clock has jumped.

use clap::Subcommand;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom clock confirm    confirm that the system time is right";

#[derive(Debug, Subcommand)]
pub(crate) enum ClockCommand {
    /// Confirm that the system time is right, so that scheduled deletions resume
    ///
    /// If the clock jumps ahead by more than a day, keys, CAs and backups can appear to be due for deletion
    /// too early. The daemon therefore postpones those deletions until it has run for 24 hours. This command
    /// skips the wait.
    Confirm(HomeOption),
}
